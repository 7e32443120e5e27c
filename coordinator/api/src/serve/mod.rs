//! Parses a request, and calls the subjects that build its response.

pub(crate) mod answer;
pub(crate) mod boxed;
#[cfg(any(test, feature = "fixed-state"))]
pub(crate) mod fixed_state;
mod hidden_positions;
mod items;
mod listing;
mod lists;
mod past;
#[cfg(test)]
mod past_tests;
pub(crate) mod request;
#[cfg(test)]
mod split_reads_tests;
