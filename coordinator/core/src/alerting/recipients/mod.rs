//! Finds who gets an alert.

pub mod matchable;
pub mod onward;
pub mod reach;
pub mod routes;
pub(crate) mod unnotified;
pub mod urgent;
