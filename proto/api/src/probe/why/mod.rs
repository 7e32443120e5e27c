//! Explains why a user was paged, or why not: from the runs, through the threshold and the alert,
//! to the notification.
//!
//! A [`Why`] collects these steps from the objects of the read API, and decides nothing itself.
//! [`Why::rows`] puts them into words, so that the command line and the web pages say the same.

mod alert;
mod block;
mod moments;
mod rows;
mod status;
#[cfg(test)]
mod tests;

pub use alert::AlertStep;
pub use block::{CheckStep, Why};
pub use rows::{Row, Strip, Topic};
