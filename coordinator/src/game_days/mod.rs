//! Prepares game days: makes their plans, and proposes those that a schedule starts. The core runs
//! them.

#[cfg(test)]
mod choice_tests;
pub(crate) mod planning;
#[cfg(test)]
mod planning_tests;
pub mod schedules;
pub(crate) mod turns;
