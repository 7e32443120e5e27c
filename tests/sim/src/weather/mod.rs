//! The benchmark `weather`, which judges rules R17 to R19: each outage is told, one trouble wakes a
//! person once, and a further place never makes it worse.
//!
//! `files` gets the resources from the real `probity add`, and `script` draws the weather. The real
//! core (`cluster`, `probers`) and a model of Prometheus live through it, and fill a `log` of what
//! the receivers got. The `judge` compares that log with the weather.

mod benchmark;
mod cluster;
mod command;
mod event;
mod files;
mod fleet;
mod judge;
mod log;
mod looks;
mod probers;
mod prometheus;
mod roster;
mod score;
mod script;
mod server;
mod sites;
mod story;
mod table;
mod zone_events;

pub use benchmark::{Benchmark, Case, Monitor, Period};
pub use cluster::Pace;
pub use command::Arguments;
pub use event::Kind;
pub use files::Setup;
pub use score::{Score, Tally};
pub use script::Climate;
