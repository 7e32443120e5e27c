//! The types of lists, of mappings whose keys the user chooses, and of values with two forms.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use probity_input::Value;
use regex::Regex;

use super::scalars::text;
use super::shape::Shape;
use super::value::Type;
use crate::errors::ValidationErrors;
use crate::read::{At, ENTRIES_MAX};

/// A list that is limited only by the size of its file.
pub(crate) fn list<T: 'static>(item: Type<T>) -> Type<Vec<T>> {
    list_of(0..=usize::MAX, "items", item)
}

/// A list with a limited number of items. Messages call the items `what`.
pub(crate) fn list_of<T: 'static>(
    count: RangeInclusive<usize>,
    what: &'static str,
    item: Type<T>,
) -> Type<Vec<T>> {
    let shape = Shape::List { item: Box::new(item.shape), count: count.clone() };
    Type::new(shape, move |at, errors| {
        if let Value::Sequence(items) = &*at.node.value
            && !count.contains(&items.len())
        {
            let message = format!("{} {what} are given", items.len());
            at.reject(errors, message, format!("expected {}", count_text(&count)));
        }
        let items = at.items(errors);
        Some(items.iter().take(*count.end()).filter_map(|at| (item.read)(at, errors)).collect())
    })
}

/// A range in words, such as `at most 20`.
pub(crate) fn count_text(count: &RangeInclusive<usize>) -> String {
    match (*count.start(), *count.end()) {
        (min, max) if min == max => format!("exactly {min}"),
        (min, usize::MAX) => format!("at least {min}"),
        (0, max) => format!("at most {max}"),
        (min, max) => format!("{min} to {max}"),
    }
}

/// The keys that a user may choose.
pub(crate) struct Keys {
    /// A regular expression, in the syntax that Rust and JSON Schema share.
    pub(crate) pattern: &'static str,
    /// What a key is, such as `header name`.
    pub(crate) what: &'static str,
    pub(crate) hint: &'static str,
}

/// A mapping whose keys the user chooses. The entries are in the order of the file.
pub(crate) fn entries<T: 'static>(
    max: usize,
    keys: Option<Keys>,
    value: Type<T>,
) -> Type<Vec<(String, T)>> {
    let pattern = keys.as_ref().map(|keys| keys.pattern);
    let shape = Shape::Map { value: Box::new(value.shape), keys: pattern, max };
    let keys = keys.map(|keys| (Regex::new(keys.pattern).expect("a valid pattern"), keys));
    Type::new(shape, move |at, errors| {
        let mut found = Vec::new();
        for (key, at) in at.entries_up_to(max, errors)? {
            if let Some((pattern, keys)) = &keys
                && !pattern.is_match(key)
            {
                at.reject(errors, format!("invalid {} {key:?}", keys.what), keys.hint);
            }
            found.extend((value.read)(&at, errors).map(|value| (key.to_owned(), value)));
        }
        Some(found)
    })
}

/// Like [`entries`], sorted by key. `get -o yaml` prints keys sorted, and applying that output must
/// change nothing.
pub(crate) fn map_of<T: 'static>(
    max: usize,
    keys: Option<Keys>,
    value: Type<T>,
) -> Type<BTreeMap<String, T>> {
    entries(max, keys, value).map(BTreeMap::from_iter)
}

/// A mapping of text to text, such as labels.
pub(crate) fn text_map() -> Type<BTreeMap<String, String>> {
    map_of(ENTRIES_MAX, None, text())
}

/// A mapping, or a single value as its short form.
pub(crate) fn either<T: 'static>(short: Type<T>, long: Type<T>) -> Type<T> {
    let Shape::Object(object) = long.shape else { panic!("the long form is a mapping") };
    let short = short.hint(format!("or write {{{}}}", object.keys().join(", ")));
    let shape = Shape::Either(Box::new(short.shape), Box::new(long.shape));
    Type::new(shape, move |at: &At<'_>, errors: &mut ValidationErrors| {
        if at.is_mapping() { (long.read)(at, errors) } else { (short.read)(at, errors) }
    })
}
