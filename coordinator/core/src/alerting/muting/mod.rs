//! Reasons to delay the messages about an alert: silences, maintenance, the hours of routes,
//! announced stops and game days.

pub(crate) mod after_maintenance;
pub mod dependents;
pub mod holds;
pub mod hours;
pub(crate) mod outlasting;
pub mod silences;
pub mod stop;
