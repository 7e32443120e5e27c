//! Tests that start real `probity` processes, and use them as a user would.

mod access;
mod acknowledgements;
mod annotations;
mod back_pressure;
mod bad_input;
mod cluster;
mod commands;
#[path = "../common/mod.rs"]
mod common;
mod connections;
mod demo;
mod discovery;
mod failing_disk;
mod fault_ends;
mod forming;
mod forward;
mod full_disk;
mod heartbeat;
mod large_messages;
mod maintenance;
mod membership;
mod names;
mod nemesis;
mod pages;
mod panics;
mod probe;
mod probe_alerts;
mod prober_http;
mod proxy_limits;
mod reach;
mod reads;
mod receivers;
mod renewal;
mod secrets;
mod tracing;
mod watches;
