//! Moves a game day through its phases and steps, from its start until its removal.

pub(super) mod closing_checks;
pub(super) mod engine;
pub(super) mod external_answers;
pub(super) mod failure_ticket;
pub(super) mod helper_steps;
pub(super) mod overlap;
pub(super) mod people;
pub(super) mod readiness;
pub(super) mod retention;
pub(crate) mod sick_probers;
pub(super) mod steps;
pub mod turns;
