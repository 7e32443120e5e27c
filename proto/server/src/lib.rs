//! The parts that all servers of Probity share: coordinators, probers, `up` and `blackbox`.
//!
//! They accept connections within limits, serve HTTP with the same checks, divide the open files of
//! the process, and end the process if anything in it panics.

mod coalescing_stream;
mod connection_table;
pub mod connections;
pub mod descriptors;
pub mod grpc;
mod handshakes;
pub mod listen;
pub mod panics;
pub mod private_dir;
pub mod web;
