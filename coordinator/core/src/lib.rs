//! The replicated core of the coordinator: its state, its commands, and the code that applies a
//! command to the state.
//!
//! Architecture invariant: applying a command is a pure function of the state and the command (rule
//! R3). It uses no clock, no randomness, no I/O, no floats, no hash-map order, and no YAML or JSON
//! parsing. At the same log index and command version, all coordinators therefore have the same
//! state hash.

pub mod access;
pub mod account;
pub mod admission;
pub mod alerting;
pub mod annotations;
mod apply;
pub mod assign;
pub mod audit;
pub mod bounds;
pub mod capacity;
mod check_sync;
pub mod checks;
mod closing;
pub mod deadline;
pub mod desired;
mod desired_log;
mod difference;
pub mod discovery;
pub mod events;
mod facts;
pub mod fleet;
pub mod gameday;
pub mod history;
mod index;
pub mod invariants;
pub mod lanes;
pub mod maintenance;
pub mod members;
pub mod news;
pub mod placement;
mod presence;
pub mod probe_alerts;
mod prober_health;
mod ranking;
mod rebalance;
mod refusal;
pub mod requests;
mod resource_change;
mod resources;
pub mod restore;
pub mod rows;
mod shortening;
pub mod slo;
mod state;
pub mod state_differences;
mod table;
pub mod upgrade;
pub mod verdict;
pub mod votes;
mod workload;

pub use apply::apply;
pub use deadline::next_deadline;
pub use state::{LoadError, Revisions, State, resource_key};
pub use table::{Change, Key, Record, Table, number_key, pair_key, pair_prefix, path_key};
pub use upgrade::COMMAND_VERSION;
pub use workload::is_long;
