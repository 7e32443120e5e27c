//! Tests the evaluator with tables, and checks its properties exhaustively.
//!
//! The check has three layers, because their product would have billions of states: all short
//! histories of one prober, all reachable states of a small fleet, and the timing of one alert.

mod alerts;
mod histories;
mod model;
mod periods;
mod properties;
mod series;
