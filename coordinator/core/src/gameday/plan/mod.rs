//! What happens before a game day starts: the preview of its plan, schedules and approvals.

pub mod launch;
pub(super) mod precision;
pub mod preview;
