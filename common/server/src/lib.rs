//! Code that all Probity servers share. The servers are the coordinator, the prober, `probity up`
//! and `probity blackbox`.
//!
//! This crate accepts connections within limits, and checks incoming HTTP requests. It decides how
//! many file descriptors the connections may use. It writes the log and the metrics for Prometheus,
//! and decides what a panic does. It also follows the host's trusted roots.

pub mod beat;
mod coalescing_stream;
mod connection_table;
pub mod connections;
pub mod descriptors;
pub mod grpc;
mod handshakes;
pub mod host_roots;
pub mod keyed_limit;
pub mod listen;
pub mod local_user;
pub mod log;
pub mod metrics;
pub mod panics;
pub mod preflight;
pub mod private_dir;
mod server_tls;
pub mod tunnel;
mod tunnel_preface;
pub mod web;
