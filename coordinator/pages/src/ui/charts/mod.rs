//! Shared building blocks for charts. All time charts on a web page use the same time axis.
//!
//! Shapes stretch with the width of the page, because their positions are percentages. Text and
//! strokes keep their size. So one drawing serves a phone, a wall display and the report file.

mod axis;
mod labels;
mod plot;
mod tally;

pub use axis::start_of_data;
pub(crate) use axis::{Axis, lane, seconds};
pub(crate) use labels::{Label, labels};
pub(crate) use plot::{Plot, Shown, bar, pc, readout, round_top, strip};
pub(crate) use tally::{Level, Tally};
