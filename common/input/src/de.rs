//! Fills a Rust type from a file, through serde.
//!
//! The type decides what a value means: `0001` is a text for a `String`, `yes` is true for a
//! `bool`, and a single value is a list of one for a `Vec`. An error has the position of the value,
//! and its path as the author wrote it, such as `proxies[0].listen`.

use std::fmt;

use serde::de::value::StrDeserializer;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Error as _, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};

use crate::node::{Broken, Entry, Node, Place, Value};
use crate::scalar;
use crate::tree::{self, Remaining};

/// Parses a text with one document. Empty documents do not count, so a chart's template may
/// surround the document with them.
pub fn deserialize<T: DeserializeOwned>(text: &str, mut room: Remaining) -> Result<T, Broken> {
    let document = match tree::parse(text, &mut room)?.as_slice() {
        [] => Node::new(Value::Scalar(String::new(), false), (1, 1)),
        [document] => document.clone(),
        [_, second, ..] => {
            let message = "unexpected second YAML document: keep only one document";
            return Err(Broken::at(second.place(), message));
        }
    };
    T::deserialize(Reader::of(&document)).map_err(|error| {
        let message = match error.path.strip_prefix('.').unwrap_or(&error.path) {
            "" => error.message,
            path => format!("{path}: {}", error.message),
        };
        Broken::at(error.place.unwrap_or(document.place()), message)
    })
}

#[derive(Debug)]
struct Error {
    message: String,
    /// The position of the innermost key or value that the error has passed.
    place: Option<Place>,
    path: String,
}

impl Error {
    /// Notes that the error comes from the key or the value at `place`, which `step` leads to.
    fn within(mut self, step: &str, place: Place) -> Error {
        self.place.get_or_insert(place);
        self.path.insert_str(0, step);
        self
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Error {
        Error { message: message.to_string(), place: None, path: String::new() }
    }
}

#[derive(Clone, Copy)]
struct Reader<'n> {
    node: &'n Node,
    /// Whether a blank value is the empty text. It is under keys that the author chooses, such as
    /// labels. Elsewhere the author has forgotten the value.
    may_be_blank: bool,
}

impl<'n> Reader<'n> {
    fn of(node: &'n Node) -> Reader<'n> {
        Reader { node, may_be_blank: false }
    }

    fn is_null(self) -> bool {
        self.node.unquoted().and_then(scalar::typed).is_some_and(|value| value.is_null())
    }

    fn text(self, expected: &str) -> Result<&'n str, Error> {
        if self.is_null() && !(self.may_be_blank && self.node.is_blank()) {
            return Err(Error::custom(format!("has no value, expected {expected}")));
        }
        self.node.text().ok_or_else(|| self.is_not(expected))
    }

    fn entries(self, may_be_blank: bool) -> Result<Entries<'n>, Error> {
        match &*self.node.value {
            Value::Mapping(rest) => Ok(Entries { rest, may_be_blank }),
            Value::Scalar(..) if self.is_null() => Ok(Entries { rest: &[], may_be_blank }),
            Value::Scalar(..) | Value::Sequence(_) => Err(self.is_not("a mapping")),
        }
    }

    fn is_not(self, expected: &str) -> Error {
        Error::custom(format!("is {}, expected {expected}", self.node.what()))
    }
}

/// Defines methods of `Deserializer` that do the same as `$same`.
macro_rules! same_as {
    ($same:ident: $($method:ident)+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.$same(visitor)
        }
    )+};
}

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match &*self.node.value {
            Value::Scalar(..) => self.node.json().deserialize_any(visitor).map_err(Error::custom),
            Value::Sequence(_) => self.deserialize_seq(visitor),
            Value::Mapping(_) => self.deserialize_map(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(scalar::boolean(self.text("true or false")?).map_err(Error::custom)?)
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let text = self.text("a whole number")?;
        let invalid = || format!("invalid number {text:?}: expected a whole number, 0 or more");
        visitor.visit_u64(scalar::whole_number(text).ok_or_else(|| Error::custom(invalid()))?)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(self.text("text")?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let items = if self.is_null() { &[] } else { self.node.items().map_err(Error::custom)? };
        let is_list = matches!(&*self.node.value, Value::Sequence(_));
        visitor.visit_seq(Items { rest: items.iter().enumerate(), is_list })
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(self.entries(true)?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_map(self.entries(false)?)
    }

    same_as!(deserialize_u64: deserialize_u8 deserialize_u16 deserialize_u32);
    same_as!(deserialize_str: deserialize_string);
    forward_to_deserialize_any! {
        i8 i16 i32 i64 f32 f64 char bytes byte_buf unit unit_struct newtype_struct tuple
        tuple_struct enum identifier ignored_any
    }
}

struct Items<'n> {
    rest: std::iter::Enumerate<std::slice::Iter<'n, Node>>,
    /// False if the author wrote a single value, whose path has no index.
    is_list: bool,
}

impl<'de> de::SeqAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let Some((index, node)) = self.rest.next() else { return Ok(None) };
        seed.deserialize(Reader::of(node)).map(Some).map_err(|error| {
            let step = if self.is_list { format!("[{index}]") } else { String::new() };
            error.within(&step, node.place())
        })
    }
}

struct Entries<'n> {
    rest: &'n [Entry],
    may_be_blank: bool,
}

impl<'de> de::MapAccess<'de> for Entries<'_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Error> {
        let Some((key, place, _)) = self.rest.first() else { return Ok(None) };
        let read = seed.deserialize(StrDeserializer::<Error>::new(key));
        read.map(Some).map_err(|error| error.within(&format!(".{key}"), *place))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        let (key, _, node) = self.rest.split_off_first().ok_or(Error::custom("no more values"))?;
        let read = seed.deserialize(Reader { node, may_be_blank: self.may_be_blank });
        read.map_err(|error| error.within(&format!(".{key}"), node.place()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct File {
        name: String,
        on: bool,
        count: u8,
        hosts: Vec<String>,
        labels: BTreeMap<String, String>,
        parts: Vec<File>,
        note: Option<String>,
    }

    fn read(text: &str) -> Result<File, String> {
        deserialize(text, Remaining::default()).map_err(|broken| broken.to_string())
    }

    #[test]
    fn the_type_decides_what_a_value_means() {
        let file = read("name: 0010\non: Yes\ncount: 0x10\nlabels: {a: 1.10, b: }\nnote: NULL");

        let labels = [("a", "1.10"), ("b", "")].map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        let name = "0010".to_owned();
        assert_eq!(file, Ok(File { name, on: true, count: 16, labels, ..File::default() }));
    }

    #[test]
    fn other_spellings_mean_the_same() {
        for (text, same) in [
            ("hosts: a", "hosts: [a]"),
            ("parts: {name: a}", "parts: [{name: a}]"),
            ("hosts:\nlabels:", "{}"),
            ("# nothing\n", "{}"),
            ("---\n# a.yaml\n---\n# b.yaml\nname: a\n---\n# c.yaml\n", "name: a"),
            ("name: a\r\nhosts:\r\n- b\r\n", "{name: a, hosts: [b]}"),
        ] {
            assert_eq!(read(text), Ok(read(same).expect("valid")), "{text}");
        }
    }

    #[test]
    fn error_has_the_place_and_the_path() {
        for (text, error) in [
            ("parts:\n- {}\n- on: 2", "3:7: parts[1].on: invalid boolean \"2\": expected true or"),
            ("parts:\n  nam: a", "2:3: parts.nam: unknown field `nam`, expected one of `name`"),
            ("name: ~", "1:7: name: has no value, expected text"),
            ("name: [a]", "1:7: name: is a list, expected text"),
            ("count: 256", "1:8: count: invalid value: integer `256`, expected u8"),
            ("labels: a", "1:9: labels: is a single value, expected a mapping"),
            ("hosts: a, b", "1:8: hosts: is a single value with a comma, expected a list"),
            ("name: a\n---\nname: b", "3:1: unexpected second YAML document"),
        ] {
            let found = read(text).expect_err(text);

            assert!(found.starts_with(error), "{text}: {found}");
        }
    }
}
