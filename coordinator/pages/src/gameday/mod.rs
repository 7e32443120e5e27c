//! The pages and reports of game days and drills.

mod chart;
pub mod columns;
pub mod demo;
pub(crate) mod drills;
pub mod exploration_words;
pub(crate) mod list;
pub(crate) mod page;
pub(crate) mod start;
mod tables;
pub mod words;
