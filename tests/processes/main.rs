//! Tests that start real `probity` processes, and use them as a user would.

mod access;
mod alerts;
mod cluster;
mod commands;
mod game_days;
#[path = "../harness/mod.rs"]
mod harness;
mod limits;
mod nemesis;
mod openapi;
mod probes;
mod server;
mod slos;
