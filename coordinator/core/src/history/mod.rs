//! The history of checks: counts, latency and phases by zone, in buckets of 5 minutes for 2 days
//! and of an hour for 90 days.
//!
//! The history of 10,000 checks has hundreds of megabytes, so it is in files and not in the state.
//! The state has only the newest buckets of each check (`open.rs`). A sweep moves them into
//! *segments*, whose content never changes (`sweep.rs`), and lists each segment with its hash.
//!
//! Apply makes the segments, so they follow from the log alone, and the state hash covers their
//! content (rule R3). The replica writes them to files, and fetches those that it lacks from other
//! members. Late reports become a part of a later segment, and readers add the parts up.

mod cell;
mod coding;
mod count;
mod open;
mod read;
mod sweep;
mod tally;
mod tier;

pub use cell::{Cell, Counts, PHASES, duration_us};
pub(crate) use count::{on_slots, recount_as_missed};
pub use read::Selection;
pub(crate) use sweep::advance;
pub use sweep::{hash_segment, take_sealed};
pub use tier::Tier;
