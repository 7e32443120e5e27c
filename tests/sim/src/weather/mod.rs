//! The benchmark `weather`, which judges rules R17 and R18: each outage is told, and one trouble
//! wakes a person once.
//!
//! `files` gets the resources from the real `probity add`, and `script` draws the weather. The real
//! core (`cluster`, `probers`) and a model of Prometheus live through it, and fill a `log` of what
//! the receivers got. The `judge` compares that log with the weather.

mod benchmark;
mod cluster;
mod command;
mod files;
mod judge;
mod log;
mod looks;
mod probers;
mod prometheus;
mod score;
mod script;
mod server;
mod story;
mod table;

pub use benchmark::{Benchmark, Case, Monitor, Period};
pub use cluster::Pace;
pub use command::Arguments;
pub use files::Setup;
pub use score::{Score, Tally};
pub use script::{Climate, Kind};
