//! The gRPC services between operators, coordinators and probers: access control, connections and
//! errors.

pub mod access;
pub mod address;
pub mod allow_file;
mod attempts;
mod certified;
mod certified_invitation;
pub mod client;
pub mod codec;
pub mod config;
mod connect;
pub mod crypto;
pub mod enrol;
mod issued_by_probity;
pub mod kept_secrets;
mod last_addresses;
pub mod last_release;
pub mod oauth;
mod permitted_uses;
pub mod pki;
pub mod prober_link;
pub mod redact;
pub mod refusal;
pub mod renewal;
pub mod secret_gate;
pub mod secrets;
mod status;
pub mod tls;
pub mod tunnel;
mod verifiers;
pub mod yaml;

pub use last_addresses::connect as connect_tcp;

/// The services and their messages, documented in `schema/api.proto`.
#[allow(missing_docs, clippy::all, rustdoc::all)]
pub mod v1 {
    tonic::include_proto!("probity.v1");
}

/// The largest gRPC message that any component of Probity accepts, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
