//! Records for how long each check was watched, and for how long it was down.
//!
//! A result stands until the next one of its prober. At each moment, a check is down by the share
//! of its zones that fail. So neither the interval nor the number of probers changes the sums.
//!
//! Probers report at different moments, so their results first wait as streaks (`../streaks.rs`).
//! The sweep *settles* the older ones (`settle.rs`) into sums and outages (`times.rs`), which go
//! into the segments. A reader settles a copy of the rest.

mod outages;
mod results;
mod settle;
mod times;

pub use results::on_extra_run;
pub(super) use results::{on_slots, take_back};
pub(super) use settle::{read_open, take_settled};
pub use times::{DownSpan, TimeCell, Times};
pub(super) use times::{LANE, is_lane};
