//! The keys of `injector.yaml`. `probity explain` shows them on each operating system.

use std::path::PathBuf;

use probity_proto::docs::FieldRow;
use probity_rpc::config::{Time, file_docs};
use probity_rpc::config_object;

/// An example configuration with which the injector can start.
pub const EXAMPLE: &str = include_str!("../injector.yaml");

/// The documentation of all keys of `injector.yaml`.
pub fn docs() -> Vec<FieldRow> {
    file_docs::<InjectorConfig>("injector", "The configuration of the injector: injector.yaml.")
}

config_object! {
    /// What the owner of the host allows.
    pub struct InjectorConfig {
        /// Allowed kinds of faults, for example `[network.*, process.pause]`.
        pub allow: Vec<String>,
        /// Users who may ask for faults, besides root, by name or by number.
        pub users: Vec<String> = "[]",
        /// Maximum duration of a fault, at most 1h.
        pub max_duration: Time = "10m",
        /// Maximum number of faults that are active at the same time.
        pub max_faults: usize = "5",
        /// Peers that no fault disturbs, for example `["10.0.0.9", "db.example.com:5432"]`.
        pub protected_peers: Vec<String> = "[]",
        /// Names of processes and units that no fault disturbs.
        pub protected_processes: Vec<String> = "[]",
        /// Socket on which the injector listens.
        pub socket: PathBuf = "/run/probity/injector.sock",
        /// Socket of the container runtime (CRI), which lists the pods.
        pub runtime_socket: Option<PathBuf> => "the usual sockets",
        /// File with the certificate and key of a certificate authority. The programs on this host
        /// must trust that authority. Only the faults `tls.expired` and `tls.wrong-name` need the
        /// file.
        pub test_authority: PathBuf = "/etc/probity/test-authority.pem",
    }
}
