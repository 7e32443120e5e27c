//! A cluster of real processes. A test can start, stop and add coordinators and probers.
//!
//! All files are in one directory: `c1.yaml`, `c1.log` and the data `c1/` for each process, the
//! certificates in `tls/`, and the coordinators' secrets in `secrets/`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::ports::free_ports;
use crate::process::{Client, Server, built_program, clean_command, wait_for, with_open_files};

/// A line for the configuration of a prober. Without it, the prober contacts the gateway and the
/// name servers of this host. In some clouds, the name server is the metadata service.
pub const NO_SELF_CHECK: &str = "selfCheck: {route: false, resolver: false}\n";

/// Describes a cluster. The default is one coordinator on loopback, in plain text.
#[derive(Debug, Default)]
#[must_use]
pub struct ClusterBuilder {
    dir: PathBuf,
    program: Option<PathBuf>,
    members: usize,
    spares: usize,
    hosts: Vec<IpAddr>,
    ports: Option<Vec<u16>>,
    certificates: Option<Vec<String>>,
    config: String,
    environment: Vec<(String, String)>,
}

impl ClusterBuilder {
    /// Sets the number of coordinators that form the cluster.
    pub fn members(self, members: usize) -> Self {
        Self { members, ..self }
    }

    /// Reserves ports and certificates for more coordinators, which the test starts later.
    pub fn spares(self, spares: usize) -> Self {
        Self { spares, ..self }
    }

    /// Runs the servers with another build of `probity`.
    pub fn program(self, program: &Path) -> Self {
        Self { program: Some(program.to_owned()), ..self }
    }

    /// Sets the address of each coordinator.
    pub fn hosts(self, hosts: impl IntoIterator<Item = IpAddr>) -> Self {
        Self { hosts: hosts.into_iter().collect(), ..self }
    }

    /// Sets [`Cluster::ports`].
    pub fn ports(self, ports: &[u16]) -> Self {
        Self { ports: Some(ports.to_vec()), ..self }
    }

    /// Uses mutual TLS, with an administrator named "me". `others` are more arguments for
    /// `probity ca init`, such as `--prober e1`. If `tls/` exists, its certificates are used.
    pub fn tls(self, others: &[&str]) -> Self {
        Self { certificates: Some(others.iter().map(|&word| word.to_owned()).collect()), ..self }
    }

    /// Adds lines to the configuration of each coordinator.
    pub fn config(mut self, lines: &str) -> Self {
        self.config.push_str(lines);
        self.config.push('\n');
        self
    }

    /// Gives all coordinators a secret.
    pub fn secret(self, name: &str, value: &str) -> Self {
        let secrets = self.dir.join("secrets");
        std::fs::create_dir_all(&secrets).expect("a directory");
        std::fs::write(secrets.join(name), value).expect("a file");
        self
    }

    /// Sets [`Cluster::environment`].
    pub fn environment(self, environment: Vec<(String, String)>) -> Self {
        Self { environment, ..self }
    }

    /// Writes the certificates and the configurations, and starts nothing.
    pub fn prepare(mut self) -> Cluster {
        let count = self.members + self.spares;
        self.hosts.resize(count, Ipv4Addr::LOCALHOST.into());
        let tls = self.certificates.as_ref().map(|_| self.dir.join("tls"));
        let tls_dir = tls.as_ref().map(|tls| tls.join("me"));
        let mut cluster = Cluster {
            dir: self.dir,
            ports: self.ports.unwrap_or_else(|| free_ports(2 * count)),
            servers: (0..count).map(|_| None).collect(),
            environment: self.environment,
            open_files_max: None,
            client: Client { server: String::new(), tls_dir },
            tls,
            program: self.program.unwrap_or_else(built_program),
            hosts: self.hosts,
            more_config: self.config,
        };
        cluster.client.server = cluster.addresses().join(",");
        if let Some(others) = self.certificates {
            cluster.create_certificates(&others);
        }
        for i in 0..self.members {
            cluster.configure(i, self.members);
        }
        cluster
    }

    /// Starts the coordinators, and forms their cluster.
    pub fn start(self) -> Cluster {
        let members = self.members;
        let mut cluster = self.prepare();
        for i in 0..members {
            cluster.run(i);
        }
        cluster.init();
        cluster
    }
}

/// The coordinators c1, c2 and so on. Methods count them from 0.
#[derive(Debug)]
pub struct Cluster {
    /// The directory of all files.
    pub dir: PathBuf,
    /// The gRPC port of each coordinator, and then the HTTP port of each.
    pub ports: Vec<u16>,
    /// The process of each coordinator that was started.
    pub servers: Vec<Option<Server>>,
    /// Environment variables for coordinators and probers that are started from now on.
    pub environment: Vec<(String, String)>,
    /// A limit on the open files of coordinators and probers that are started from now on.
    pub open_files_max: Option<u32>,
    /// The administrator.
    pub client: Client,
    /// The directory that `probity ca init` wrote, if the cluster uses TLS.
    pub tls: Option<PathBuf>,
    program: PathBuf,
    hosts: Vec<IpAddr>,
    more_config: String,
}

impl Cluster {
    /// Begins to describe a cluster whose files are in `dir`.
    pub fn builder(dir: &Path) -> ClusterBuilder {
        ClusterBuilder { dir: dir.to_owned(), members: 1, ..ClusterBuilder::default() }
    }

    /// Starts a cluster in plain text.
    pub fn start(dir: &Path, members: usize) -> Cluster {
        Cluster::builder(dir).members(members).start()
    }

    fn create_certificates(&self, others: &[String]) {
        let tls = self.dir.join("tls");
        if tls.exists() {
            return;
        }
        let mut command = clean_command(&self.program);
        command.args(["ca", "init", "--admin", "me", "--dir"]).arg(tls).args(others);
        for (i, host) in self.hosts.iter().enumerate() {
            command.args(["--coordinator", &format!("c{}={host}", i + 1)]);
        }
        let output = command.output().expect("probity runs");
        assert!(output.status.success(), "{output:?}");
    }

    /// Repeats `cluster init` until it succeeds.
    pub fn init(&self) {
        let mut command = self.client.direct(clean_command(&self.program));
        command.args(["cluster", "init"]);
        wait_for("the cluster to form", || {
            command.output().expect("probity runs").status.success().then_some(())
        });
    }

    /// Returns the gRPC address of a coordinator.
    pub fn address(&self, i: usize) -> String {
        SocketAddr::new(self.hosts[i], self.ports[i]).to_string()
    }

    /// Returns the gRPC addresses of all coordinators.
    pub fn addresses(&self) -> Vec<String> {
        (0..self.hosts.len()).map(|i| self.address(i)).collect()
    }

    /// Returns the HTTP address of a coordinator.
    pub fn http(&self, i: usize) -> SocketAddr {
        SocketAddr::new(self.hosts[i], self.ports[self.hosts.len() + i])
    }

    /// Returns a client with the certificate of `name`.
    pub fn client_of(&self, name: &str) -> Client {
        Client { tls_dir: self.tls.as_ref().map(|tls| tls.join(name)), ..self.client.clone() }
    }

    /// Returns the path of a coordinator's configuration.
    pub fn config(&self, i: usize) -> String {
        self.dir.join(format!("c{}.yaml", i + 1)).display().to_string()
    }

    /// Writes the configuration file of coordinator `i`. The argument `first` says how many
    /// coordinators the file lists under `initialMembers`.
    pub fn configure(&self, i: usize, first: usize) {
        let grpc = self.address(i);
        let mut text = format!(
            "cluster: test\nlisten: {{http: \"{}\", grpc: \"{grpc}\"}}\nadvertise: \"{grpc}\"\n",
            self.http(i)
        );
        if first > 0 {
            let members: Vec<String> =
                (0..first).map(|m| format!("c{}: \"{}\"", m + 1, self.address(m))).collect();
            text += &format!("initialMembers: {{{}}}\n", members.join(", "));
        }
        let secrets = self.dir.join("secrets");
        if secrets.exists() {
            text += &format!("secretsDir: {}\n", secrets.display());
        }
        self.write_config(&format!("c{}", i + 1), &text, &self.more_config);
    }

    /// Writes a configuration. A key in `more` replaces the line that has the same key.
    fn write_config(&self, name: &str, of_role: &str, more: &str) {
        let data = self.dir.join(name);
        let mut usual =
            format!("name: {name}\ndataDir: {}\nallowLoopback: true\n{of_role}", data.display());
        if let Some(tls) = &self.tls {
            usual += &format!("tls: {{dir: {}}}\n", tls.join(name).display());
        }
        let keys: Vec<_> = more.lines().map(|line| line.split(':').next()).collect();
        let kept = usual.lines().filter(|line| !keys.contains(&line.split(':').next()));
        let text: String = kept.chain(more.lines()).flat_map(|line| [line, "\n"]).collect();
        std::fs::write(self.dir.join(format!("{name}.yaml")), text).expect("a file");
    }

    fn command(&self, role: &str, name: &str) -> Command {
        let mut command = clean_command(&self.program);
        command.args([role, "--config"]).arg(self.dir.join(format!("{name}.yaml")));
        if self.tls.is_none() {
            command.arg("--insecure");
        }
        command.envs(self.environment.iter().cloned());
        match self.open_files_max {
            Some(max) => with_open_files(max, &command),
            None => command,
        }
    }

    /// Returns the command that runs a coordinator.
    pub fn coordinator_command(&self, i: usize) -> Command {
        self.command("coordinator", &format!("c{}", i + 1))
    }

    /// Configures a prober with these additional lines, and returns the command that runs it.
    pub fn prober_command(&self, name: &str, more: &str) -> Command {
        let of_role = format!("coordinators: {:?}\n{NO_SELF_CHECK}", self.addresses());
        self.write_config(name, &of_role, more);
        self.command("prober", name)
    }

    /// Runs a command, and appends its output to the log of `name`.
    pub fn spawn(&self, name: &str, command: Command) -> Server {
        Server::spawn(command, &self.dir.join(format!("{name}.log")))
    }

    /// Starts a prober, with these additional lines in its configuration.
    pub fn prober(&self, name: &str, more: &str) -> Server {
        self.spawn(name, self.prober_command(name, more))
    }

    /// Starts a prober that has ended, with the same configuration.
    pub fn restart_prober(&self, name: &str) -> Server {
        self.spawn(name, self.command("prober", name))
    }

    /// Returns the data directory of a coordinator.
    pub fn data(&self, i: usize) -> PathBuf {
        self.dir.join(format!("c{}", i + 1))
    }

    /// Starts a coordinator.
    pub fn run(&mut self, i: usize) {
        self.servers[i] = Some(self.spawn(&format!("c{}", i + 1), self.coordinator_command(i)));
    }

    /// Returns the process of a coordinator.
    pub fn server(&mut self, i: usize) -> &mut Server {
        self.servers[i].as_mut().expect("it was started")
    }

    /// Waits for a leader, and returns its number.
    pub fn leader(&self) -> usize {
        let status =
            self.client.wait_json("a leader", &["status"], |s| s["leader"]["name"].is_string());
        index(status["leader"]["name"].as_str().expect("a name"))
    }

    /// Commits one change to the cluster's state. The change is `probity halt`, which ends all
    /// faults and blocks new ones. That command can succeed before its change is committed, so this
    /// function repeats the command until it reports a commit.
    pub fn write(&self, reason: &str) {
        wait_for("a halt that is committed", || {
            let said = self.client.run(&["halt", "--reason", reason]);
            assert_eq!(said.code, 0, "{said:?}");
            said.out.contains("halt: committed").then_some(())
        });
    }

    /// Waits until the cluster has exactly the `wanted` members, and each of them is a voter that
    /// lags by fewer than 10 log entries.
    pub fn wait_for_members(&self, wanted: &[&str]) -> Value {
        self.client.wait_json(&format!("members {wanted:?}"), &["cluster", "status"], |m| {
            let items = m["items"].as_array().cloned().unwrap_or_default();
            let mut names: Vec<String> = items
                .iter()
                .filter_map(|m| m["metadata"]["name"].as_str().map(str::to_owned))
                .collect();
            names.sort();
            names == wanted
                && items.iter().all(|m| {
                    m["status"]["votes"] == true && m["status"]["lagEntries"].as_u64() < Some(10)
                })
        })
    }

    /// Checks that the running members have the same state hash at the same index.
    pub fn assert_equal(&self, members: &[usize]) {
        wait_for("equal states", || {
            let mut seen = std::collections::BTreeSet::new();
            for i in members {
                let one = Client { server: self.address(*i), tls_dir: self.client.tls_dir.clone() };
                let status = one.json(&["status", "--stale"])?;
                seen.insert((
                    status["stateHashIndex"].as_u64()?,
                    status["stateHash"].as_str()?.to_owned(),
                ));
            }
            (seen.len() == 1).then_some(())
        });
    }
}

fn index(name: &str) -> usize {
    name.trim_start_matches('c').parse::<usize>().expect("c1, c2, ...") - 1
}
