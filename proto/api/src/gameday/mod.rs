//! Game days, scenarios and drills.

pub(crate) mod drills;
pub(crate) mod exploration;
pub(crate) mod plans;
pub(crate) mod results;
pub(crate) mod scenarios;
pub(crate) mod status;
mod summary;
