//! Hosts with a network of their own: namespaces on one bridge, whose links can be cut in each
//! direction. This needs root. Without root, all processes run on loopback, and no link can be cut.

use std::net::{IpAddr, Ipv4Addr};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use probity_test_support::skip;

/// A MAC address that no host has. To cut a link, its packets are sent to this address.
const NOWHERE: &str = "02:00:00:00:be:ef";

/// A small network. It is removed when this is dropped.
#[derive(Debug)]
pub struct Net {
    /// The namespace of each host, or `None` on loopback.
    names: Vec<Option<String>>,
    bridge: String,
    subnet: u8,
}

fn ip(args: &[&str]) -> bool {
    Command::new("ip")
        .args(args)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|s| s.success())
}

impl Net {
    /// Creates a network with the given number of hosts, numbered from 0. The hosts and the test
    /// process can all reach each other.
    pub fn start(hosts: usize) -> Net {
        static STARTED: AtomicU32 = AtomicU32::new(0);
        let id = (std::process::id() + STARTED.fetch_add(1, Ordering::Relaxed)) % 10_000;
        let (bridge, subnet) = (format!("pb{id}"), (id % 250) as u8);
        let mut net = Net {
            names: (0..hosts).map(|h| Some(format!("pb{id}h{h}"))).collect(),
            bridge,
            subnet,
        };
        let made = nix::unistd::geteuid().is_root()
            && ip(&["link", "add", &net.bridge, "type", "bridge"])
            && ip(&["addr", "add", &format!("{}/24", net.here()), "dev", &net.bridge])
            && ip(&["link", "set", &net.bridge, "up"])
            && (0..hosts).all(|h| net.add(h));
        if !made {
            skip("links cannot be cut, because network namespaces need root and iproute2");
            net.remove();
            net.names = vec![None; hosts];
        }
        net
    }

    fn add(&self, host: usize) -> bool {
        let Some(name) = &self.names[host] else { return false };
        let (outer, address) = (format!("{name}o"), format!("{}/24", self.address(host)));
        ip(&["netns", "add", name])
            && ip(&["link", "add", &outer, "type", "veth", "peer", "name", "eth0", "netns", name])
            && ip(&["link", "set", &outer, "master", &self.bridge, "up"])
            && ip(&["-n", name, "addr", "add", &address, "dev", "eth0"])
            && ip(&["-n", name, "link", "set", "lo", "up"])
            && ip(&["-n", name, "link", "set", "eth0", "up"])
    }

    /// Whether each host has its own network link, which a test can cut. Without root, the hosts
    /// share the loopback interface and have no such links.
    pub fn has_links(&self) -> bool {
        self.names.iter().all(Option::is_some)
    }

    pub fn address(&self, host: usize) -> IpAddr {
        self.at(1 + host as u8)
    }

    /// Returns the address of this process.
    pub fn here(&self) -> IpAddr {
        self.at(254)
    }

    fn at(&self, last: u8) -> IpAddr {
        if self.names.iter().all(Option::is_some) {
            Ipv4Addr::new(10, 231, self.subnet, last).into()
        } else {
            Ipv4Addr::LOCALHOST.into()
        }
    }

    /// Wraps a command so that it runs on `host`. The wrapper and the command have the same process
    /// id.
    pub fn on(&self, host: usize, command: Command) -> Command {
        let Some(name) = &self.names[host] else { return command };
        let mut ip = Command::new("ip");
        ip.args(["netns", "exec", name]);
        super::inside(ip, &command)
    }

    /// Cuts the link from host `from` to host `to`, or restores it if `on` is false. A cut link
    /// drops all packets without an error.
    pub fn cut(&self, from: usize, to: usize, on: bool) {
        let Some(name) = &self.names[from] else { return };
        let to = self.address(to).to_string();
        let done = if on {
            ip(&[
                "-n",
                name,
                "neigh",
                "replace",
                &to,
                "lladdr",
                NOWHERE,
                "dev",
                "eth0",
                "nud",
                "permanent",
            ])
        } else {
            ip(&["-n", name, "neigh", "del", &to, "dev", "eth0"])
        };
        assert!(done, "the link of host {from} to {to}");
    }

    fn remove(&self) {
        for name in self.names.iter().flatten() {
            ip(&["netns", "del", name]);
        }
        ip(&["link", "del", &self.bridge]);
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        if self.has_links() {
            self.remove();
        }
    }
}
