//! Game days and drills.

mod approvals;
mod demo;
mod drills;
mod fault_ends;
mod one_command;
mod other_tools;
mod unknown_pods;
