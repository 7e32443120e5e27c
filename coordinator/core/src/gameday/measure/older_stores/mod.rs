//! The rules of 0.4.0, which knew one length of an outage, and ended it after two good runs.
//! They serve the game days at the end of an older log (`Rule::Proof`).

pub(in crate::gameday) mod down_time;
pub(in crate::gameday) mod streaks;
