//! When a prober takes a second look at a check, and how many requests it spends on that.
//!
//! The prober makes the requests. These rules are pure, so that the benchmark `weather` runs them
//! too.

mod sampling;
mod watch;

pub use sampling::{Pace, Sampling};
pub use watch::{Address, Watch};
