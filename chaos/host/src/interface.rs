//! What the users of host faults ask and learn. It is the same on each operating system.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use probity_proto::v1::UndoClass;
use probity_scenario::host::Problem;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::observation::Observation;

/// The default path of the test CA's certificate and key, which some TLS faults sign with.
pub const TEST_AUTHORITY: &str = "/etc/probity/test-authority.pem";

/// A fault ends after this time unless the parent renews its lease.
pub const LEASE: Duration = Duration::from_secs(5);

/// The usual directory of the records.
pub const RECORDS: &str = "/var/lib/probity/faults";

/// The usual socket of the injector.
pub const SOCKET: &str = "/run/probity/injector.sock";

/// A request for a fault, from a person or a scenario. It has not been checked yet.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Wish {
    /// The kind of fault, such as `network.loss`.
    pub kind: String,
    /// Its parameters, as text.
    pub parameters: BTreeMap<String, String>,
    /// How long the fault lasts.
    pub length_us: u64,
    /// The least reliable undo class that the requester accepts. For example, `supervised` also
    /// allows `automatic` faults, but not `permanent` ones.
    #[serde(serialize_with = "write_undo", deserialize_with = "read_undo")]
    pub undo: UndoClass,
    /// HOST:PORT of the coordinators and OTLP collectors that this host must still reach.
    pub coordinators: Vec<String>,
    /// NAME:PORT of those `coordinators` that the requester has replaced by their addresses.
    #[serde(default)]
    pub resolved_names: Vec<String>,
    /// Peers that no fault may disturb. Only the injector sets them.
    #[serde(skip)]
    pub protected_peers: Vec<String>,
    /// The paths of the container runtime's socket and of the CA file for TLS faults. A client does
    /// not send this field. The injector fills it in from the injector's configuration.
    #[serde(skip)]
    pub files: HostFiles,
    /// The id of the fault in its game day. Empty if a person requests the fault outside a game
    /// day.
    pub label: String,
}

fn write_undo<S: Serializer>(undo: &UndoClass, output: S) -> Result<S::Ok, S::Error> {
    (*undo as i32).serialize(output)
}

fn read_undo<'de, D: Deserializer<'de>>(input: D) -> Result<UndoClass, D::Error> {
    UndoClass::try_from(i32::deserialize(input)?).map_err(D::Error::custom)
}

/// The paths of two files that some faults need: the container runtime's socket and a test CA. Only
/// root may configure these paths. Scenarios and the injector's clients cannot set them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct HostFiles {
    /// The path of the container runtime's socket. If `None`, Probity tries the default sockets of
    /// k3s, CRI-O, containerd and cri-dockerd.
    pub runtime_socket: Option<PathBuf>,
    /// The path of a PEM file that contains a test CA's certificate and key. Some TLS faults use
    /// this CA to sign a bad certificate, such as an expired one. The programs on this host must
    /// trust the CA.
    pub test_authority: PathBuf,
}

/// The injector's answer when a client asks which faults it can request on this host.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Offer {
    /// Maps each kind of fault to the technique that injects it, such as "nftables" or "ptrace". An
    /// error says why the injector refuses that kind.
    pub mechanisms: BTreeMap<String, Result<String, String>>,
    /// The maximum duration of a fault on this host.
    pub duration_max_us: u64,
    /// The pods of the host, or why they cannot be listed.
    pub pods: Result<Vec<OfferedPod>, String>,
}

/// A Kubernetes pod on the injector's host. The injector lists these pods in its `Offer`, so that a
/// client knows which pods it could disturb.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OfferedPod {
    /// Its namespace in Kubernetes.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Whether it uses the network of the host.
    pub host_network: bool,
    /// Its IP addresses, separated by commas.
    #[serde(default)]
    pub addresses: String,
}

/// A fault that is in force. It ends at the latest when this process ends.
pub trait Running {
    /// The id of the fault on this host.
    fn id(&self) -> &str;
    /// The effect of the fault, as of the last renewal.
    fn observation(&self) -> Option<Observation>;
    /// Renews the lease. Call it at least once a second.
    fn renew(&mut self) -> Status;
    /// Ends the fault, and verifies that nothing of it is left.
    fn end(&mut self) -> io::Result<()>;
}

/// Whether a fault is still in force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    /// It is in force.
    Active,
    /// The fault has reached the end of its duration, and is undone.
    Undone,
    /// The fault has ended too early, for this reason.
    Lost(String),
}

/// Joins problems into one line. Parameters are named as in a scenario: `delay`, not `--delay`.
pub fn join_problems(problems: &[Problem]) -> String {
    let text = |problem: &Problem| problem.to_string().trim_start_matches("--").to_owned();
    problems.iter().map(text).collect::<Vec<_>>().join("; ")
}
