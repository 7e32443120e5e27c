//! SLOs, their reports, and maintenance windows.

pub(crate) mod reports;
pub(crate) mod sensitivity;
pub(crate) mod status;
