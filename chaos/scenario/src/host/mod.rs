//! The vocabulary of faults on hosts: their kinds, their parameters, and the values that describe
//! them.
//!
//! Coordinators and hosts use the same parser. A coordinator checks only the form of the values. A
//! host also gives the parser a [`Lookup`], which finds its processes, pods and addresses.

mod fault;
mod kinds;
mod label_expression;
mod objects;
mod parameters;
mod peer;
mod pod;
mod proxied;
mod proxied_parameters;

pub use fault::{Direction, DnsEffect, Effect, Fault, KillSignal, Names, Protocol, Traffic, Way};
pub use kinds::{KINDS, Kind, Parsed, Scope, kind};
pub use label_expression::Expression;
pub use objects::{Cgroup, Container, Lookup, Space, Successors, Target, Usage};
pub use parameters::{PROCESSES_MAX, Parameter, Problem};
pub use peer::{LOOPBACK, Peer, parse_peer};
pub use pod::PodSelector;
pub use proxied::{HttpEffect, HttpFault, Proxied, TlsFault};
