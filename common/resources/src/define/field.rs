//! Mappings with known keys, and the macro that defines them.

use std::sync::Arc;

use probity_input::Node;

use super::shape::{Absent, FieldShape, ObjectShape, Shape};
use super::value::Type;
use crate::errors::ValidationErrors;
use crate::read::{At, Fields};

/// Defines the fields of a mapping, and a struct that holds their values.
///
/// ```text
/// fields! {
///     struct EdnsFields {
///         /// Maximum size of an answer over UDP, in bytes.
///         size: u32 = int(512..=65_535).or("1232"),
///         /// Ask for DNSSEC signatures in the answer (the DO bit).
///         dnssec_ok: bool = flag().or("false"),
///     }
///     rules [Rule::need(&["dnssecOk"], "size")]
/// }
/// ```
///
/// - The key is the field's name in camel case, unless `name as "key"` gives another.
/// - The doc comment is the meaning in the documentation, which adds the range and the default.
/// - A value that is absent or invalid is `None` in an `Option`, and otherwise its default or the
///   empty value. So the lowering function runs after errors too, and can find further ones.
/// - The name of a field that is read only to check it begins with `_`.
macro_rules! fields {
    ($(#[$about:meta])* $vis:vis struct $name:ident {$(
        $(#[doc = $text:literal])*
        $field:ident $(as $key:literal)?: $type:ty = $definition:expr,
    )+} $(rules [$($rule:expr),+ $(,)?])?) => {
        $(#[$about])*
        $vis struct $name {
            #[allow(dead_code, reason = "not every lowering function finds errors")]
            here: $crate::define::Here,
            $($field: $type,)+
        }

        const _: () = {
            use $crate::define::shape::ObjectShape;
            use $crate::define::{Field, Here, ValidationErrors, Object};

            struct Definitions {
                $($field: Field<$type>,)+
            }

            fn define() -> (Definitions, ObjectShape) {
                let mut shape = ObjectShape::default();
                let definitions = Definitions {$(
                    $field: Field::<$type>::from($definition).add_to(
                        &mut shape,
                        [$($key,)? stringify!($field)][0],
                        concat!($($text),*),
                    ),
                )+};
                $(shape.rules.extend([$($rule),+]);)?
                (definitions, shape)
            }

            static DEFINED: std::sync::LazyLock<(Definitions, ObjectShape)> =
                std::sync::LazyLock::new(define);

            impl Object for $name {
                fn shape() -> &'static ObjectShape {
                    &DEFINED.1
                }

                fn read(
                    fields: &mut $crate::read::Fields<'_>,
                    errors: &mut ValidationErrors,
                ) -> Self {
                    let (definitions, shape) = &*DEFINED;
                    $name {
                        $($field: definitions.$field.read(fields, errors),)+
                        here: Here::checked(fields, shape, errors),
                    }
                }
            }
        };
    };
}
pub(crate) use fields;

/// A struct that [`fields!`] defines.
pub(crate) trait Object: 'static {
    fn shape() -> &'static ObjectShape;
    /// Reads the fields and checks the rules, but does not look for unknown keys.
    fn read(fields: &mut Fields<'_>, errors: &mut ValidationErrors) -> Self;
}

/// A mapping with the fields `O`, which `lower` converts.
pub(crate) fn object<O: Object, T: 'static>(lower: fn(O, &mut ValidationErrors) -> T) -> Type<T> {
    Type::new(Shape::Object(O::shape()), move |at, errors| {
        let mut fields = at.fields(errors)?;
        let object = O::read(&mut fields, errors);
        fields.finish(errors);
        Some(lower(object, errors))
    })
}

/// Leaves the lowering of a mapping to the mapping around it.
pub(crate) fn as_written<O>(object: O, _: &mut ValidationErrors) -> O {
    object
}

/// The fields `O` as part of the mapping that is being defined.
pub(crate) fn inline<O: Object, T: 'static>(lower: fn(O, &mut ValidationErrors) -> T) -> Field<T> {
    Field::new(Part::Inline(O::shape()), move |fields, _, errors| {
        lower(O::read(fields, errors), errors)
    })
}

/// Keys that a server sets. They are skipped.
pub(crate) fn ignored(keys: &'static [&'static str]) -> Field<()> {
    Field::new(Part::Ignored(keys), move |fields, _, _| fields.ignore(keys))
}

type FieldReader<T> =
    Box<dyn Fn(&mut Fields<'_>, &'static str, &mut ValidationErrors) -> T + Send + Sync>;

/// The definition of one field of a struct.
pub(crate) struct Field<T> {
    key: &'static str,
    /// [`Field::add_to`] moves this into the shape of the mapping.
    part: Option<Part>,
    read: FieldReader<T>,
}

enum Part {
    Key(Shape, Absent),
    Inline(&'static ObjectShape),
    Ignored(&'static [&'static str]),
}

impl<T: 'static> Field<T> {
    fn new<R>(part: Part, read: R) -> Field<T>
    where
        R: Fn(&mut Fields<'_>, &'static str, &mut ValidationErrors) -> T + Send + Sync + 'static,
    {
        Field { key: "", part: Some(part), read: Box::new(read) }
    }

    fn of<V: 'static>(value: Type<V>, finish: fn(Option<V>) -> T) -> Field<T> {
        let Type { shape, read, absent, default, is_switch } = value;
        let is_required = matches!(absent, Absent::ValidationError);
        Field::new(Part::Key(shape, absent), move |fields, key, errors| {
            let at = if is_required {
                fields.required(key, errors)
            } else if is_switch {
                fields.switch(key, errors)
            } else {
                fields.get(key)
            };
            finish(at.and_then(|at| read(&at, errors)).or_else(|| Some(default.as_ref()?())))
        })
    }

    pub(crate) fn add_to(
        mut self,
        shape: &mut ObjectShape,
        name: &str,
        text: &'static str,
    ) -> Self {
        self.key = key_of(name);
        self.part.take().into_iter().for_each(|part| part.add_to(shape, self.key, text.trim()));
        self
    }

    pub(crate) fn read(&self, fields: &mut Fields<'_>, errors: &mut ValidationErrors) -> T {
        (self.read)(fields, self.key, errors)
    }
}

impl Part {
    fn add_to(self, object: &mut ObjectShape, key: &'static str, text: &'static str) {
        match self {
            Part::Key(shape, absent) => {
                object.fields.push(Arc::new(FieldShape { key, shape, absent, text }));
            }
            Part::Inline(inner) => {
                object.fields.extend_from_slice(&inner.fields);
                object.inline_rules.extend(inner.all_rules());
                object.ignored =
                    if inner.ignored.is_empty() { object.ignored } else { inner.ignored };
            }
            Part::Ignored(keys) => object.ignored = keys,
        }
    }
}

/// The key of a field: `_max_age` is `maxAge`. It is computed once, and never freed.
fn key_of(name: &str) -> &'static str {
    let mut words = name.trim_start_matches("r#").trim_start_matches('_').split('_');
    let mut key = words.next().unwrap_or_default().to_owned();
    for (initial, rest) in words.map(|word| word.split_at(1)) {
        key.extend([&initial.to_uppercase(), rest]);
    }
    key.leak()
}

impl<T: Default + 'static> From<Type<T>> for Field<T> {
    fn from(value: Type<T>) -> Field<T> {
        Field::of(value, Option::unwrap_or_default)
    }
}

impl<T: 'static> From<Type<T>> for Field<Option<T>> {
    fn from(value: Type<T>) -> Field<Option<T>> {
        Field::of(value, |value| value)
    }
}

/// The place of a mapping in its document, for the errors that a lowering function finds.
///
/// A `key` can be a path below the mapping, such as `tls.maxVersion`, or empty for the mapping.
pub(crate) struct Here {
    path: String,
    node: Node,
    shape: &'static ObjectShape,
    /// Whether the mapping keeps its rules. If not, a check of the same keys should stay silent.
    pub(crate) keeps_rules: bool,
}

impl Here {
    /// Checks the rules of a mapping.
    pub(crate) fn checked(
        fields: &Fields<'_>,
        shape: &'static ObjectShape,
        errors: &mut ValidationErrors,
    ) -> Here {
        let at = At { path: fields.path.clone(), node: fields.node() };
        let broken = shape.rules.iter().filter(|rule| !rule.check(&at, errors)).count();
        Here { path: at.path, node: at.node.clone(), shape, keeps_rules: broken == 0 }
    }

    pub(crate) fn at(&self) -> At<'_> {
        At { path: self.path.clone(), node: &self.node }
    }

    /// The value under a key, even if it is null.
    pub(crate) fn written(&self, key: &str) -> Option<&Node> {
        debug_assert!(self.shape.keys().contains(&key), "{key} is not a field of {}", self.path);
        self.node.get(key)
    }

    /// Whether the key has a value, valid or not.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.written(key).is_some_and(|node| !node.is_null())
    }

    pub(crate) fn reject(
        &self,
        errors: &mut ValidationErrors,
        key: &str,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) {
        let (path, place) = self.at().locate(key);
        errors.add(&path, place, message, hint);
    }

    /// Warns of each of the keys that has a value. `why` completes "has no effect".
    pub(crate) fn warn_unused(&self, errors: &mut ValidationErrors, keys: &[&str], why: &str) {
        for key in keys.iter().filter(|key| self.has(key)) {
            let (path, place) = self.at().locate(key);
            errors.warn(&path, place, &format!("has no effect {why}"), "remove it");
        }
    }
}
