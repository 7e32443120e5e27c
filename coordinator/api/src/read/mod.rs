//! What all reads share: scopes, paging, errors, and reading the state in short pieces.

pub(crate) mod archive;
pub(crate) mod convert;
pub(crate) mod error;
pub(crate) mod hidden_keys;
pub(crate) mod incremental;
pub(crate) mod item;
pub(crate) mod kind;
pub(crate) mod large_answers;
pub(crate) mod named_records;
pub mod owner_texts;
pub(crate) mod packets;
pub(crate) mod page;
pub(crate) mod problems;
pub(crate) mod read_slots;
pub(crate) mod routes;
pub(crate) mod scope;
pub(crate) mod selector;
