//! The rules of 0.4.0, which knew one length of an outage, and ended it after two good runs.

pub(super) mod down_time;
pub(super) mod streaks;
