//! The cluster under test: three coordinators and two probers, each on its own host.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::harness::net::Net;
use crate::harness::small::SmallDisk;
use crate::harness::{Client, Cluster, Server};

pub(crate) const COORDINATORS: usize = 3;
pub(crate) const PROBERS: usize = 2;
pub(crate) const HOSTS: usize = COORDINATORS + PROBERS;

/// Hosts 0 to 2 are coordinators, and hosts 3 and 4 are probers.
pub(crate) struct System {
    pub(crate) net: Net,
    processes: Vec<Option<Server>>,
    started: Vec<Instant>,
    cluster: Cluster,
    pub(crate) disks: Vec<Option<SmallDisk>>,
    pub(crate) client: Client,
    /// The gRPC port and the HTTP port of each coordinator.
    pub(crate) ports: Vec<[SocketAddr; 2]>,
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
        let cluster = Cluster::builder(dir)
            .members(COORDINATORS)
            .hosts((0..COORDINATORS).map(|host| net.address(host)))
            .tls(&["--prober", "e1", "--prober", "e2"])
            .prepare();
        let ports = (0..COORDINATORS)
            .map(|i| [cluster.address(i).parse().expect("an address"), cluster.http(i)])
            .collect();
        let mut disks: Vec<_> =
            (0..COORDINATORS).map(|i| SmallDisk::mount(&cluster.data(i), "64m")).collect();
        disks.resize_with(HOSTS, || None);
        let client = cluster.client.clone();
        let mut system = System {
            net,
            processes: (0..HOSTS).map(|_| None).collect(),
            started: vec![Instant::now(); HOSTS],
            cluster,
            disks,
            client,
            ports,
        };
        (0..HOSTS).for_each(|host| system.run(host));
        system.cluster.init();
        system.client.wait_json("both probers", &["status"], |s| s["probers"]["alive"] == PROBERS);
        system
    }

    /// Starts the process of a host.
    pub(crate) fn run(&mut self, host: usize) {
        let name = name(host);
        let command = if host < COORDINATORS {
            self.cluster.coordinator_command(host)
        } else {
            self.cluster.prober_command(&name, &format!("labels: {{zone: {name}}}"))
        };
        self.started[host] = Instant::now();
        self.processes[host] = Some(self.cluster.spawn(&name, self.net.on(host, command)));
    }

    pub(crate) fn process(&mut self, host: usize) -> &mut Server {
        self.processes[host].as_mut().expect("it was started")
    }

    /// Whether the process of a host has had enough time to start.
    pub(crate) fn is_up(&self, host: usize) -> bool {
        self.started[host].elapsed() > Duration::from_secs(3)
    }
}
