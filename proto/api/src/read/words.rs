//! Enums whose variants are words in the JSON.
//!
//! A newer coordinator may send a word that this release does not know. Such a word is kept in the
//! variant `Other`, so that a client can still show it.

use schemars::{Schema, json_schema};

/// Declares an enum, with the word and the documentation of each variant. The default value is an
/// empty `Other`.
macro_rules! words {
    ($(#[doc = $doc:literal])+ $name:ident {
        $($(#[doc = $meaning:literal])+ $variant:ident = $word:literal,)+
    }) => {
        $(#[doc = $doc])+
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name {
            $($(#[doc = $meaning])+ $variant,)+
            /// The word of another release.
            Other(String),
        }

        impl $name {
            /// The word in the JSON.
            pub fn as_str(&self) -> &str {
                match self {
                    $($name::$variant => $word,)+
                    $name::Other(word) => word,
                }
            }
        }

        impl From<&str> for $name {
            fn from(word: &str) -> $name {
                match word {
                    $($word => $name::$variant,)+
                    other => $name::Other(other.to_owned()),
                }
            }
        }

        impl Default for $name {
            fn default() -> $name {
                $name::Other(String::new())
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.serialize_str(self.as_str())
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<$name, D::Error> {
                Ok(String::deserialize(from)?.as_str().into())
            }
        }

        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                let meanings = [$(($word, concat!($($meaning),+))),+];
                $crate::read::words::schema(concat!($($doc),+), &meanings)
            }
        }
    };
}
pub(crate) use words;

/// The schema of an enum. Its description lists each word with its meaning.
pub(crate) fn schema(doc: &str, words: &[(&str, &str)]) -> Schema {
    let meanings: String =
        words.iter().map(|(word, meaning)| format!("\n- `{word}`:{meaning}")).collect();
    let words: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
    let description = format!("{}\n{meanings}", doc.trim());
    json_schema!({"type": "string", "enum": words, "description": description})
}
