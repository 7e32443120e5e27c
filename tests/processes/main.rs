//! Tests that start real `probity` processes, and use them as a user would.

mod access;
mod alerts;
mod cluster;
mod commands;
#[path = "../common/mod.rs"]
mod common;
mod game_days;
mod limits;
mod nemesis;
mod probes;
mod server;
mod slos;
mod surface;
