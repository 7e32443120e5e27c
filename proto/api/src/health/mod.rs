//! Statuses, and the evidence for them.

pub(crate) mod evidence;
pub(crate) mod looks;
pub(crate) mod packets;
pub(crate) mod runs;
pub(crate) mod status;
pub(crate) mod triggers;
