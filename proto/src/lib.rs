//! Messages, reasons and names that all parts of Probity share.
//!
//! Architecture invariant: this crate is pure. It never reads a clock, a file or a socket, and it
//! does not use an async runtime.

/// The generated messages. `schema/` documents them.
#[allow(missing_docs, deprecated, clippy::all, rustdoc::all)]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/probity.v1.rs"));
}

pub mod alert_source;
pub mod bugs;
pub mod calendar_time;
pub mod certificates;
pub mod check;
pub mod commands;
pub mod credentials;
pub mod docs;
pub mod drill_mode;
pub mod endpoint;
pub mod expectations;
pub mod finding;
pub mod footprint;
pub mod host_scope;
pub mod http_options;
mod json_text;
pub mod key;
pub mod last_release;
pub mod lower;
pub mod mesh;
pub mod names;
pub mod packets;
pub mod path;
pub mod percent;
pub mod probe_kind;
pub mod reason;
pub mod receiver_kind;
pub mod repeats;
mod resource_kind;
pub mod run_steps;
pub mod runner;
pub mod secret_refs;
pub mod secret_uses;
pub mod severity;
pub mod shortfall;
mod sketch;
pub mod slots;
pub mod suggested;
pub mod text;
pub mod times;
pub mod units;
pub mod verdict_line;
pub mod zone;

pub use resource_kind::{API_VERSION, OPENSLO_VERSION, ResourceKind};
