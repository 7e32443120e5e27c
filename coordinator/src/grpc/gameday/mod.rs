//! Handles game days, drills and halts.

mod approvals;
mod drills;
mod halt;
mod notes;
mod observed;
mod start;
