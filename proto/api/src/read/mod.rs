//! What all responses share: objects, pages of a list, times and words.

pub mod csv;
pub(crate) mod objects;
pub(crate) mod records;
pub(crate) mod span;
pub(crate) mod time;
pub(crate) mod words;
