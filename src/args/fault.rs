//! Arguments of `probity fault`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use probity_host_faults::{HostFiles, TEST_AUTHORITY};

#[derive(Debug, Subcommand)]
pub(crate) enum FaultCommand {
    /// Inject a fault into this host, show its effect, and undo it at its end or on Ctrl-C
    #[command(
        after_help = "Examples:\n  sudo probity fault run network.latency --delay 100ms --to \
            10.0.0.7:5432 --for 30s --watch 10.0.0.7:5432\n  sudo probity fault run network.loss \
            --percent 10% --to 10.0.0.0/8 --for 5m\n  sudo probity fault run network.partition \
            --to db.example.com --for 1m\n  sudo probity fault run process.pause \
            --process nginx --for 20s\n\n`probity fault doctor` lists all kinds of faults. \
            Exit codes: 0 the fault had an effect and is undone, 1 no effect or not undone, 2 \
            refused."
    )]
    Run(Box<FaultRunArgs>),
    /// Show what `run` would do, without touching the host
    Plan(Box<FaultRunArgs>),
    /// List the faults on this host
    List {
        #[command(flatten)]
        records: RecordsDir,
    },
    /// End faults on this host, whatever state their processes are in
    #[command(
        after_help = "Examples:\n  sudo probity fault undo 4f1c02\n  sudo probity fault undo \
            --all"
    )]
    Undo {
        /// Id of the fault, as `probity fault list` shows it
        #[arg(required_unless_present = "all", conflicts_with = "all")]
        id: Option<String>,
        /// End all faults
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        records: RecordsDir,
    },
    /// Test each kind of fault without disturbing this host, and show which kinds it supports
    Doctor {
        #[command(flatten)]
        files: HostFileArgs,
    },
    /// Hold one fault in a worker process; `probity fault run` starts this command
    #[command(hide = true)]
    Worker,
}

/// Arguments of `probity injector`.
#[derive(Debug, Args)]
pub(crate) struct InjectorArgs {
    /// Configuration file (`probity explain injector`)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Check the configuration, and exit
    #[arg(long)]
    pub(crate) check: bool,
    #[command(flatten)]
    pub(crate) records: RecordsDir,
}

#[derive(Debug, Args)]
pub(crate) struct RecordsDir {
    /// Directory with the records of active faults
    #[arg(long = "records", value_name = "DIR", hide = true,
        default_value = probity_host_faults::RECORDS)]
    pub(crate) directory: PathBuf,
}

/// Paths of files on this host. The injector takes these paths from its configuration instead.
#[derive(Debug, Args)]
pub(crate) struct HostFileArgs {
    /// Socket of the container runtime (CRI) [default: that of containerd, k3s or CRI-O]
    #[arg(long, value_name = "SOCKET")]
    runtime_socket: Option<PathBuf>,
    /// Certificate and key of an authority that clients trust, for tls.expired and tls.wrong-name
    #[arg(long, value_name = "FILE", default_value = TEST_AUTHORITY)]
    test_authority: PathBuf,
}

impl HostFileArgs {
    pub(crate) fn files(&self) -> HostFiles {
        HostFiles {
            runtime_socket: self.runtime_socket.clone(),
            test_authority: self.test_authority.clone(),
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct FaultRunArgs {
    /// Kind of fault, such as network.latency
    pub(crate) kind: String,
    /// How long the fault lasts, at most 1h
    #[arg(long = "for", value_name = "DURATION")]
    pub(crate) length: String,
    /// The weakest undo class that you accept: automatic, supervised or permanent
    #[arg(long, default_value = "supervised", value_name = "CLASS",
        value_parser = ["automatic", "supervised", "permanent"])]
    pub(crate) undo: String,
    /// Measure latency before, during and after the fault: connect to HOST:PORT, or ping HOST
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(crate) watch: Option<String>,
    /// Socket of the injector to use [default: the injector of this host, if you are not root or
    /// if the fault needs it]
    #[arg(long, value_name = "SOCKET")]
    pub(crate) injector: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) files: HostFileArgs,
    #[command(flatten)]
    pub(crate) parameters: Parameters,
    #[command(flatten)]
    pub(crate) records: RecordsDir,
}

/// The parameters of all kinds of faults. The kind decides which of them it has.
#[derive(Debug, Args)]
#[command(next_help_heading = "Parameters of the fault")]
pub(crate) struct Parameters {
    /// Peers, separated by commas: HOST, HOST:PORT, NETWORK/BITS or NETWORK/BITS:PORT
    #[arg(long, value_name = "PEERS")]
    to: Option<String>,
    /// How long packets wait
    #[arg(long, value_name = "DURATION")]
    delay: Option<String>,
    /// The delay varies by at most this much in either direction
    #[arg(long, value_name = "DURATION")]
    jitter: Option<String>,
    /// Share of the packets, or of processor time for cpu.*, such as 10%
    #[arg(long)]
    percent: Option<String>,
    /// Rate of each direction or of the disk, such as 10Mbit, or 1MiB for bytes per second
    #[arg(long)]
    rate: Option<String>,
    /// Direction of the packets: in, out or both [default: both]
    #[arg(long)]
    direction: Option<String>,
    /// Protocol of the packets: tcp, udp or any [default: any]
    #[arg(long)]
    protocol: Option<String>,
    /// Only packets that pass this interface
    #[arg(long)]
    interface: Option<String>,
    /// Only in the container with this id, as `docker ps` or `crictl ps` show it
    #[arg(long, value_name = "ID")]
    container: Option<String>,
    /// Only in this pod: labels such as app=checkout, or a name such as shop/checkout-1
    #[arg(long, value_name = "SELECTOR")]
    pod: Option<String>,
    /// When the pod is replaced, move the fault to its successor
    #[arg(long, num_args = 0, default_missing_value = "true")]
    follow: Option<String>,
    /// Names of hosts, separated by commas, such as db.example.com, *.example.com or *
    #[arg(long, value_name = "NAMES")]
    name: Option<String>,
    /// IP address that dns.answer returns for the names
    #[arg(long, value_name = "IP")]
    address: Option<String>,
    /// Bytes to use up, such as 1GiB
    #[arg(long, value_name = "BYTES")]
    size: Option<String>,
    /// Directory on the file system to fill, or path of the HTTP requests, such as /api/*
    #[arg(long)]
    path: Option<String>,
    /// Method of the HTTP requests, such as GET [default: any]
    #[arg(long)]
    method: Option<String>,
    /// Status with which requests are answered [default: 503]
    #[arg(long)]
    status: Option<String>,
    /// Body of the answers
    #[arg(long, value_name = "TEXT")]
    body: Option<String>,
    /// Header of the answers, such as 'Retry-After: 60'
    #[arg(long, value_name = "NAME: VALUE")]
    header: Option<String>,
    /// Processes to disturb: a name, PID, listening :PORT, PID file, cgroup or systemd unit. A
    /// fault on packets then disturbs only the cgroup of these processes
    #[arg(long, value_name = "NAME")]
    process: Option<String>,
    /// Name of a systemd unit, such as nginx.service
    #[arg(long)]
    unit: Option<String>,
    /// Maximum number of matching processes; with more, the fault is refused [default: 1]
    #[arg(long, value_name = "NUMBER")]
    max: Option<String>,
}

impl Parameters {
    /// Returns the given parameters by name, in the form that a scenario step uses.
    pub(crate) fn given(&self) -> BTreeMap<String, String> {
        let all = [
            ("to", &self.to),
            ("delay", &self.delay),
            ("jitter", &self.jitter),
            ("percent", &self.percent),
            ("rate", &self.rate),
            ("direction", &self.direction),
            ("protocol", &self.protocol),
            ("interface", &self.interface),
            ("container", &self.container),
            ("pod", &self.pod),
            ("follow", &self.follow),
            ("name", &self.name),
            ("address", &self.address),
            ("size", &self.size),
            ("path", &self.path),
            ("method", &self.method),
            ("status", &self.status),
            ("body", &self.body),
            ("header", &self.header),
            ("process", &self.process),
            ("unit", &self.unit),
            ("max", &self.max),
        ];
        let given = all.into_iter().filter_map(|(name, value)| Some((name, value.clone()?)));
        given.map(|(name, value)| (name.to_owned(), value)).collect()
    }
}
