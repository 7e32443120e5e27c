//! The cluster under test: three coordinators and two probers, each on its own host.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::common::net::Net;
use crate::common::small::SmallDisk;
use crate::common::{Client, NO_SELF_CHECK, Server, free_ports, probity, wait_for};

pub(crate) const COORDINATORS: usize = 3;
pub(crate) const PROBERS: usize = 2;
pub(crate) const HOSTS: usize = COORDINATORS + PROBERS;

/// Hosts 0 to 2 are coordinators, and hosts 3 and 4 are probers.
pub(crate) struct System {
    pub(crate) net: Net,
    processes: Vec<Option<Server>>,
    started: Vec<Instant>,
    configs: Vec<PathBuf>,
    pub(crate) disks: Vec<Option<SmallDisk>>,
    pub(crate) client: Client,
    /// The gRPC port and the HTTP port of each coordinator.
    pub(crate) ports: Vec<[SocketAddr; 2]>,
}

/// Writes certificates for all processes, and one for a client with all rights.
fn certify(tls: &Path, net: &Net) {
    let (dir, mut args) = (tls.display().to_string(), Vec::new());
    args.extend(["ca", "init", "--dir", &dir, "--admin", "me"].map(str::to_owned));
    args.extend(
        (0..COORDINATORS)
            .flat_map(|i| ["--coordinator".to_owned(), format!("c{}={}", i + 1, net.address(i))]),
    );
    args.extend((0..PROBERS).flat_map(|i| ["--prober".to_owned(), format!("e{}", i + 1)]));
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let made = probity(&args).output().expect("probity runs");
    assert!(made.status.success(), "{made:?}");
}

fn name(host: usize) -> String {
    if host < COORDINATORS {
        format!("c{}", host + 1)
    } else {
        format!("e{}", host - COORDINATORS + 1)
    }
}

impl System {
    pub(crate) fn start(dir: &Path) -> System {
        let net = Net::start(HOSTS);
        let free = free_ports(2 * COORDINATORS);
        let at = |host: usize, port: u16| SocketAddr::new(net.address(host), port);
        let ports: Vec<[SocketAddr; 2]> =
            (0..COORDINATORS).map(|i| [at(i, free[2 * i]), at(i, free[2 * i + 1])]).collect();
        let tls = dir.join("tls");
        certify(&tls, &net);
        let servers: Vec<String> = ports.iter().map(|[grpc, _]| grpc.to_string()).collect();
        let members: Vec<String> =
            servers.iter().enumerate().map(|(i, s)| format!("c{}: \"{s}\"", i + 1)).collect();
        let quoted: Vec<String> = servers.iter().map(|s| format!("\"{s}\"")).collect();
        let (mut configs, mut disks) = (Vec::new(), Vec::new());
        for host in 0..HOSTS {
            let name = name(host);
            let data = dir.join(&name);
            disks.push(if host < COORDINATORS { SmallDisk::mount(&data, "64m") } else { None });
            let role = match ports.get(host) {
                Some([grpc, http]) => format!(
                    "cluster: test\nlisten: {{http: \"{http}\", grpc: \"{grpc}\"}}\nadvertise: \
                     \"{grpc}\"\ninitialMembers: {{{}}}\n",
                    members.join(", ")
                ),
                None => {
                    let list = quoted.join(", ");
                    format!("coordinators: [{list}]\nlabels: {{zone: {name}}}\n{NO_SELF_CHECK}")
                }
            };
            let text = format!(
                "{role}name: {name}\ndataDir: {}\ntls: {{dir: {}}}\nallowLoopback: true\n",
                data.display(),
                tls.join(&name).display()
            );
            let path = dir.join(format!("{name}.yaml"));
            std::fs::write(&path, text).expect("a file");
            configs.push(path);
        }
        let client = Client { server: servers.join(","), tls_dir: Some(tls.join("me")) };
        let mut system = System {
            net,
            processes: (0..HOSTS).map(|_| None).collect(),
            started: vec![Instant::now(); HOSTS],
            configs,
            disks,
            client,
            ports,
        };
        (0..HOSTS).for_each(|host| system.run(host));
        wait_for("the cluster to form", || {
            (system.client.run(&["cluster", "init"]).code == 0).then_some(())
        });
        system.client.wait_json("both probers", &["status"], |s| s["probers"]["alive"] == PROBERS);
        system
    }

    /// Starts the process of a host.
    pub(crate) fn run(&mut self, host: usize) {
        let what = if host < COORDINATORS { "coordinator" } else { "prober" };
        let config = self.configs[host].display().to_string();
        let command = self.net.on(host, probity(&[what, "--config", &config]));
        self.started[host] = Instant::now();
        self.processes[host] =
            Some(Server::spawn(command, &self.configs[host].with_extension("log")));
    }

    pub(crate) fn process(&mut self, host: usize) -> &mut Server {
        self.processes[host].as_mut().expect("it was started")
    }

    /// Whether the process of a host has had enough time to start.
    pub(crate) fn is_up(&self, host: usize) -> bool {
        self.started[host].elapsed() > Duration::from_secs(3)
    }
}
