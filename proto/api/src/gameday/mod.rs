//! Game days, scenarios and drills.

pub(crate) mod drills;
pub(crate) mod exploration;
mod last_release;
pub(crate) mod plans;
pub(crate) mod results;
pub(crate) mod scenarios;
pub(crate) mod status;
mod summary;
