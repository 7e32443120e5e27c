//! The zone is the unit (rule R19): a check runs in each zone, and each zone has one vote.
//!
//! `record` says which zones count for a check, and `learning` follows the runs that change that.
//! `evaluation` passes the zones to the evaluator, and `voting` stores their states. `excuses`
//! knows when one zone alone raises no alert, and `view` reads all this for people.

pub(crate) mod evaluation;
pub(crate) mod excuses;
pub(crate) mod learning;
pub(crate) mod record;
pub mod view;
pub(crate) mod voting;
