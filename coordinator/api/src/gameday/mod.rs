//! Game days, scenarios and drills.

pub(crate) mod drills;
mod exploration;
mod findings;
pub(crate) mod game_days;
pub(crate) mod scenarios;
mod spared;
