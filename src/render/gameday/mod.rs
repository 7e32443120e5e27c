//! Formats the plan, the progress and the report of a game day.

pub(crate) mod junit;
pub(crate) mod markdown;
pub(crate) mod tables;
pub(crate) mod terminal;
