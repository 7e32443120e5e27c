//! The replicated core of the coordinator: its state, its commands, and the code that applies a
//! command to the state.
//!
//! Architecture invariant: applying a command is a pure function of the state and the command (rule
//! R3). It uses no clock, no randomness, no I/O, no floats, no hash-map order, and no YAML or JSON
//! parsing. At the same log index and command version, all coordinators therefore have the same
//! state hash.
//!
//! The modules are levels, and each uses only those after it: `apply`, `desired`, `review`,
//! `resources`, `cluster`, `drills`, `fleet`, `gameday`, `alerting`, `slo`, `history`,
//! `maintenance`, `checks`, `state`. The others are helpers that do not know the state.

mod addresses;
pub mod alerting;
mod apply;
pub mod bounds;
pub mod checks;
mod cluster;
pub mod desired;
pub mod drills;
pub mod fleet;
pub mod gameday;
pub mod history;
pub mod maintenance;
mod migrations;
pub mod notes;
mod offers;
mod ranking;
mod refusal;
mod resources;
pub mod review;
mod shortening;
pub mod slo;
mod state;
mod table;
pub mod token_text;
pub mod upgrade;

pub use alerting::{annotations, news, probe_alerts};
pub use apply::deadline::next_deadline;
pub use apply::workload::is_long;
pub use apply::{apply, deadline, invariants, restore};
pub use checks::{account, assign, verdict, votes};
pub use cluster::{
    access, expiry, invitations, members, secret_uses, silent_members, state_differences, tokens,
};
pub use fleet::{blindness, placement, push, rows, runner_notes};
pub use gameday::lanes;
pub use migrations::jitter::has_older_jitter_limit;
pub use resources::windows::{Unplanned, unplanned};
pub use resources::{admission, capacity, discovery, grants, renames};
pub use state::grants::{Grants, GrantsCopy};
pub use state::guarded::Guarded;
pub use state::renaming::shown_name;
pub use state::{LoadError, Revisions, State, audit, events, invited, requests, resource_key};
pub use table::{Change, Key, Record, Table, number_key, pair_key, pair_prefix, path_key};
pub use upgrade::{COMMAND_VERSION, LAST_RELEASE_VERSION};
