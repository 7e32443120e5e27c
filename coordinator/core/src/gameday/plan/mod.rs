//! What happens before a game day starts: the preview of its plan, schedules and approvals.

mod guard_delays;
pub mod launch;
pub(super) mod precision;
pub mod preview;
