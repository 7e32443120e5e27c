//! The columns that the page and the command both show in the report of a game day.

use probity_api::Responses;

use super::{exploration_words, words};

/// A header in capitals, and the plain text of its cell.
pub type Column<T> = (&'static str, fn(&T) -> String);

/// What an exploration has found about each dependency.
pub const DEPENDENCIES: &[Column<exploration_words::Row>] = &[
    ("DEPENDENCY", |row| row.dependency.clone()),
    ("CUT", |row| row.cut.clone()),
    ("SLOWED", |row| row.slowed.clone()),
    ("BACK AFTER", |row| row.back_after.clone()),
    ("WOULD PAGE", |row| row.would_page.clone()),
];

/// The response times of each probe around the faults.
pub const RESPONSES: &[Column<Responses>] = &[
    ("RESPONSE TIME", |one| one.probe.clone()),
    ("BEFORE", |one| words::response_times(one.before.as_ref())),
    ("DURING", |one| words::response_times(one.during.as_ref())),
    ("AFTER", |one| words::response_times(one.after.as_ref())),
];
