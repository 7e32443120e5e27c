//! The parts of push checks that the core cannot do: cron patterns, tokens, and forwarding.
//!
//! `web/push.rs` receives the reports of jobs, and `probity_core::push` turns them into runs.

pub(crate) mod call;
pub(crate) mod commit;
pub(crate) mod plan;
mod schedule;
pub(crate) mod tokens;

pub use schedule::resolve_all;
