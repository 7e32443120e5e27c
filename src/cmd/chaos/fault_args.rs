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
            Exit codes: 0 the fault had an effect and is undone, 1 no effect or not undone, \
            2 rejected."
    )]
    Run(Box<FaultRunArgs>),
    /// Show what `run` would do, without touching the host
    Plan(Box<FaultRunArgs>),
    /// List the faults on this host
    List {
        #[command(flatten)]
        records: RecordsDir,
    },
    /// End faults on this host, even if the Probity process that runs them hangs or has died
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
    /// Show which kinds of faults this host supports. Each kind is tested with a harmless trial
    Doctor {
        #[command(flatten)]
        files: HostFileArgs,
    },
    /// Inject one fault and keep it active. `probity fault run` starts this command as a child
    /// process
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

/// Flags that locate the container runtime's socket and the test certificate authority. The
/// injector ignores these flags, and takes both paths from its own configuration.
#[derive(Debug, Args)]
pub(crate) struct HostFileArgs {
    /// Socket of the container runtime (CRI) [default: that of containerd, k3s or CRI-O]
    #[arg(long, value_name = "SOCKET")]
    runtime_socket: Option<PathBuf>,
    /// CA certificate and key that sign the bad certificates of tls.expired and tls.wrong-name.
    /// Your clients must trust this CA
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
    /// Reject faults that are harder to undo than this class. From safest to riskiest: automatic
    /// (ends even if Probity is killed), supervised (the injector undoes it), permanent (cannot be
    /// undone)
    #[arg(long, default_value = "supervised", value_name = "CLASS",
        value_parser = ["automatic", "supervised", "permanent"])]
    pub(crate) undo: String,
    /// Measure latency before, during and after the fault: connect to HOST:PORT, or ping HOST
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(crate) watch: Option<String>,
    /// Send the fault to the injector at this socket. Without this flag, this host's injector is
    /// used only if you are not root, or if the fault is `supervised` (see --undo)
    #[arg(long, value_name = "SOCKET")]
    pub(crate) injector: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) files: HostFileArgs,
    #[command(flatten)]
    pub(crate) parameters: Parameters,
    #[command(flatten)]
    pub(crate) records: RecordsDir,
}

/// The flags that set a fault's parameters, such as `--delay`. Each kind of fault accepts only some
/// of these flags.
#[derive(Debug, Args)]
#[command(next_help_heading = "Parameters of the fault")]
pub(crate) struct Parameters {
    /// Affect traffic with these peers, separated by commas: HOST, HOST:PORT, CIDR or CIDR:PORT.
    /// For dns.* faults, only the answers of these name servers
    #[arg(long, value_name = "PEERS")]
    to: Option<String>,
    /// Disturb a server on this host: its ports, separated by commas. A network.* fault then
    /// affects all its clients, or those in --to
    #[arg(long, value_name = "PORTS")]
    port: Option<String>,
    /// Ports of this host or of a peer that a network.* fault does not affect, separated by commas
    #[arg(long, value_name = "PORTS")]
    spare: Option<String>,
    /// Delay to add to packets, DNS answers or HTTP requests
    #[arg(long, value_name = "DURATION")]
    delay: Option<String>,
    /// The delay varies by at most this much in either direction
    #[arg(long, value_name = "DURATION")]
    jitter: Option<String>,
    /// Percentage of packets or HTTP requests to disturb, such as 10%. For cpu.* faults, the
    /// percentage of processor time
    #[arg(long)]
    percent: Option<String>,
    /// Bandwidth limit per second, such as 10Mbit (bits) or 1MiB (bytes). A network limit applies
    /// to each direction separately
    #[arg(long)]
    rate: Option<String>,
    /// Direction of the packets: in, out or both [default: both]
    #[arg(long)]
    direction: Option<String>,
    /// Protocol of the packets: tcp, udp or any [default: any]
    #[arg(long)]
    protocol: Option<String>,
    /// Disturb only packets that go through this network interface
    #[arg(long)]
    interface: Option<String>,
    /// Inject the fault only into the container with this id. `docker ps` and `crictl ps` show the
    /// ids. With --pod: the name of one of its containers
    #[arg(long, value_name = "ID")]
    container: Option<String>,
    /// Only in this pod: labels such as app=checkout, or a name such as shop/checkout-1
    #[arg(long, value_name = "SELECTOR")]
    pod: Option<String>,
    /// With --pod: if Kubernetes replaces the pod, move the fault to the new pod. This flag takes
    /// no value
    #[arg(long, num_args = 0, default_missing_value = "true")]
    follow: Option<String>,
    /// Host names whose lookups a dns.* fault disturbs, separated by commas. Wildcards work, as in
    /// *.example.com or *
    #[arg(long, value_name = "NAMES")]
    name: Option<String>,
    /// IP address that the fault dns.answer returns for the hosts in --name
    #[arg(long, value_name = "IP")]
    address: Option<String>,
    /// Memory or disk space to fill, such as 1GiB, or the level to fill it to, such as 90%
    #[arg(long, value_name = "BYTES")]
    size: Option<String>,
    /// For disk.fill, a directory on the file system to fill. For http.* faults, the URL path to
    /// disturb, such as /api/*
    #[arg(long)]
    path: Option<String>,
    /// Method of the HTTP requests, such as GET [default: any]
    #[arg(long)]
    method: Option<String>,
    /// HTTP status that the fault http.abort returns [default: 503]
    #[arg(long)]
    status: Option<String>,
    /// Replace the body of each HTTP response with this text, in the fault http.body
    #[arg(long, value_name = "TEXT")]
    body: Option<String>,
    /// Response header that the fault http.headers sets, such as 'Retry-After: 60'
    #[arg(long, value_name = "NAME: VALUE")]
    header: Option<String>,
    /// Processes to disturb. Give a name, PID, PID file, cgroup or systemd unit, or :PORT for the
    /// process that listens on that port. With this flag, a network fault affects only traffic of
    /// the processes' cgroup
    #[arg(long, value_name = "NAME")]
    process: Option<String>,
    /// Name of a systemd unit, such as nginx.service
    #[arg(long)]
    unit: Option<String>,
    /// Reject the fault if --process matches more than this many processes [default: 1]
    #[arg(long, value_name = "NUMBER")]
    max: Option<String>,
    /// Signal of the fault process.kill: KILL or TERM [default: KILL]
    #[arg(long)]
    signal: Option<String>,
}

impl Parameters {
    /// Returns the given parameters by name, in the form that a scenario step uses.
    pub(crate) fn given(&self) -> BTreeMap<String, String> {
        let all = [
            ("to", &self.to),
            ("port", &self.port),
            ("spare", &self.spare),
            ("signal", &self.signal),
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
