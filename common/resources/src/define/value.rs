//! The type of a value: its description together with its reader.

use probity_input::tree;

use super::shape::{Absent, Shape};
use crate::errors::ValidationErrors;
use crate::read::At;

/// A reader returns `None` after it has reported an error.
type Reader<T> = Box<dyn Fn(&At<'_>, &mut ValidationErrors) -> Option<T> + Send + Sync>;

/// The values that a field accepts, and how they are read as a `T`.
pub(crate) struct Type<T> {
    pub(super) shape: Shape,
    pub(super) read: Reader<T>,
    pub(super) absent: Absent,
    /// Returns the value of [`Absent::Value`].
    pub(super) default: Option<Box<dyn Fn() -> T + Send + Sync>>,
    pub(super) is_switch: bool,
}

impl<T: 'static> Type<T> {
    pub(crate) fn new(
        shape: Shape,
        read: impl Fn(&At<'_>, &mut ValidationErrors) -> Option<T> + Send + Sync + 'static,
    ) -> Type<T> {
        let (read, absent) = (Box::new(read), Absent::Nothing);
        Type { shape, read, absent, default: None, is_switch: false }
    }

    pub(crate) fn shape(&self) -> &Shape {
        &self.shape
    }

    pub(crate) fn into_shape(self) -> Shape {
        self.shape
    }

    pub(crate) fn read(&self, at: &At<'_>, errors: &mut ValidationErrors) -> Option<T> {
        (self.read)(at, errors)
    }

    /// Checks and converts a value after it was read. Call it before `or` and its like.
    pub(crate) fn then<U: 'static>(
        self,
        convert: impl Fn(T, &At<'_>, &mut ValidationErrors) -> Option<U> + Send + Sync + 'static,
    ) -> Type<U> {
        assert!(matches!(self.absent, Absent::Nothing) && !self.is_switch, "convert it first");
        let read = self.read;
        Type::new(self.shape, move |at, errors| convert(read(at, errors)?, at, errors))
    }

    pub(crate) fn map<U: 'static>(self, convert: fn(T) -> U) -> Type<U> {
        self.then(move |value, _, _| Some(convert(value)))
    }

    /// Adds a hint to the errors of the value itself, but not to those of values inside it.
    pub(crate) fn hint(self, hint: impl Into<String>) -> Type<T> {
        let (read, hint) = (self.read, hint.into());
        let read = move |at: &At<'_>, errors: &mut ValidationErrors| {
            errors.with_hint(&at.path, &hint, |errors| read(at, errors))
        };
        Type { read: Box::new(read), ..self }
    }

    /// Reads the value only if `check` returns true. Otherwise, `check` has reported why, and the
    /// parts of the value cause no further messages.
    pub(crate) fn guard(self, check: fn(&At<'_>, &mut ValidationErrors) -> bool) -> Type<T> {
        let read = self.read;
        let read = move |at: &At<'_>, errors: &mut ValidationErrors| {
            if check(at, errors) { read(at, errors) } else { None }
        };
        Type { read: Box::new(read), ..self }
    }

    /// The key must be given.
    pub(crate) fn required(self) -> Type<T> {
        Type { absent: Absent::ValidationError, ..self }
    }

    /// An absent key means the same as this YAML.
    pub(crate) fn or(self, yaml: &'static str) -> Type<T>
    where
        T: Clone + Send + Sync,
    {
        let value = self.value_of(yaml);
        Type { absent: Absent::Value(yaml), default: Some(Box::new(move || value.clone())), ..self }
    }

    /// Describes a default that depends on other fields, or that is applied later.
    pub(crate) fn by_default(self, text: impl Into<String>) -> Type<T> {
        Type { absent: Absent::Described(text.into()), ..self }
    }

    /// Even `{}` switches something on, so a key without a value gets a warning.
    pub(crate) fn switch(self) -> Type<T> {
        Type { is_switch: true, ..self }
    }

    /// Reads YAML that is part of a definition. Panics if it is invalid; each test of the
    /// documentation evaluates all definitions.
    pub(crate) fn value_of(&self, yaml: &str) -> T {
        let documents = tree::parse(yaml, &mut tree::Remaining::default()).unwrap_or_default();
        let mut errors = ValidationErrors::default();
        let read = |node| self.read(&At { path: String::new(), node }, &mut errors);
        match documents.first().and_then(read) {
            Some(value) if errors.is_empty() => value,
            Some(_) | None => panic!("invalid default {yaml:?}: {:?}", errors.into_problems()),
        }
    }
}

impl<T: 'static> Type<Option<T>> {
    /// For a conversion that returns `None` after an error.
    pub(crate) fn flatten(self) -> Type<T> {
        self.then(|value, _, _| value)
    }
}
