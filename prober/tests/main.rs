//! Tests of probes against real servers. `hostile/` is a program of its own, because it measures
//! the memory of its process.

mod blackbox;
mod common;
mod copies;
mod dns;
mod icmp;
mod knot;
mod probes;
mod talk;
