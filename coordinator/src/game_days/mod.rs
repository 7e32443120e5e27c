//! Prepares game days: makes their plans, and proposes those that a schedule starts. The core runs
//! them.

pub(crate) mod planning;
#[cfg(test)]
mod planning_tests;
pub mod schedules;
pub(crate) mod turns;
