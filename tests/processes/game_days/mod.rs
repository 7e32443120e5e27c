//! Game days and drills.

mod approvals;
mod demo;
mod drills;
mod fault_ends;
mod other_tools;
