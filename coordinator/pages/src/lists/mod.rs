//! The lists of zones, SLOs, incidents, game days and drills.
//!
//! Like the overview, each list begins with a one-sentence summary, and shows the items with
//! problems first. Its filter is part of the URL.

mod drills;
mod game_days;
mod incidents;
mod slos;
pub(crate) mod table;
mod zones;

pub use drills::drills;
pub use game_days::gamedays;
pub use incidents::incidents;
pub use slos::slos;
pub use zones::{confined_advice, zones, zones_sentence};
