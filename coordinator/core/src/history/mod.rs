//! The history of each check: outcome counts, latency, and the time spent in phases such as
//! connecting. Each zone of probers is counted separately. Buckets of 5 minutes are kept for 2
//! days. Buckets of an hour are kept for 800 days. Beside the counts stand the streaks of
//! runs (`streaks.rs`), from which the uptime (`uptime/`) and each text about a failure are read.
//! Pings also have the counts of their packets (`packets/`).
//!
//! The history of 10,000 checks takes hundreds of megabytes, so most of it lives in files. The
//! state holds only the newest buckets (`open.rs`). A periodic sweep moves them into *segments*,
//! which never change afterwards (`sweep.rs`). The state lists each segment with its hash.
//!
//! The sweep runs while a command is applied. So the log alone determines the segments, and the
//! state hash covers their content (rule R3). Each coordinator writes the segments to files, and
//! fetches missing ones from other coordinators. A late report goes into a later segment, so
//! readers add up a bucket's counts from all segments.

pub mod archive;
mod cell;
mod coding;
mod count;
pub(crate) mod identities;
mod open;
mod packets;
mod past;
mod present;
mod read;
pub(crate) mod recorded;
mod records;
mod shift;
mod streaks;
mod sweep;
mod tally;
mod tier;
mod uptime;

pub use cell::{Cell, Counts, PHASES};
pub(crate) use count::{LATE_US, on_slots, recount_as_missed};
pub(crate) use packets::accepts_packets;
pub use packets::{PACKETS_RECENT_US, PacketCell, PacketSums, packet_counters, recent_packets};
pub(crate) use past::{REACH_US, time_of};
pub use present::{
    current_zones, has_unplanned_failure, is_recent, last_bad_of_zone_us, zones_lost_while_failing,
};
pub use probity_evaluator::periods::{overlap, union};
pub use read::{Piece, Selection};
pub use recorded::{DownTimes, down_times, last_bad_us, last_run_if_good_us, works_again};
pub(crate) use sweep::advance;
pub use sweep::{hash_segment, pruned_until_us, take_sealed};
pub use tier::Tier;
pub use uptime::{DownSpan, TimeCell, Times, on_extra_run};

pub(crate) use crate::state::durations::code_of;
pub use crate::state::durations::duration_us;
