//! Says who would be told of an alert that has not fired, for `apply`, `status`, drills and game
//! days. It asks `recipients/`, as sending does.

pub mod forwarding;
pub mod matchable;
pub mod reach;
pub(crate) mod unnotified;
