//! Makes the result and the report of a game day from the evidence that `measure` has stored.

pub(super) mod failure_words;
pub(super) mod judge;
pub(super) mod moves;
pub(super) mod own_traffic;
pub(super) mod report;
pub(super) mod version_1;
