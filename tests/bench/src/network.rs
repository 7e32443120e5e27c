//! Where the three members of a measured cluster run: on loopback, or far apart.
//!
//! The wide network has 250 ms, 1 % of loss and 2 Mbit/s between members, and no delay to the
//! client. strace adds 300 ms to each sync, because a preloaded library would not reach etcd.

use std::io::{BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use nix::sched::{CloneFlags, unshare};

type Error = Box<dyn std::error::Error>;

const NEEDS: &str = "the wide network needs root, /dev/net/tun, python3, iproute2 and strace";

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Kind {
    /// No delay, and the disk as it is
    Loopback,
    /// 250 ms, 1 % of loss, 2 Mbit/s and syncs of 300 ms; needs root, python3 and strace
    Wide,
}

#[derive(Debug, Clone)]
pub(crate) enum Network {
    Loopback,
    Wide {
        /// A process in the namespace of each member.
        pids: Vec<String>,
        /// Ends when its input is dropped.
        _relay: Arc<Child>,
    },
}

impl Network {
    /// For a wide network, this moves the calling thread into a new namespace.
    pub(crate) fn start(kind: Kind) -> Result<Network, Error> {
        if matches!(kind, Kind::Loopback) {
            return Ok(Network::Loopback);
        }
        Command::new("strace").arg("-V").output().map_err(|_| NEEDS)?;
        unshare(CloneFlags::CLONE_NEWNET).map_err(|_| NEEDS)?;
        let mut relay = Command::new("python3")
            .args(["-c", include_str!("wide_network.py")])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|_| NEEDS)?;
        let line =
            BufReader::new(relay.stdout.take().ok_or(NEEDS)?).lines().next().ok_or(NEEDS)??;
        let pids = line.split(' ').map(str::to_owned).collect();
        Ok(Network::Wide { pids, _relay: Arc::new(relay) })
    }

    pub(crate) fn is_wide(&self) -> bool {
        matches!(self, Network::Wide { .. })
    }

    pub(crate) fn address(&self, member: usize) -> IpAddr {
        match self {
            Network::Loopback => Ipv4Addr::LOCALHOST.into(),
            Network::Wide { .. } => Ipv4Addr::new(10, 77, 0, 1 + member as u8).into(),
        }
    }

    /// Wraps the command of a member. The wrapper and the command have the same process id.
    pub(crate) fn on(&self, member: usize, command: Command) -> Command {
        let Network::Wide { pids, .. } = self else { return command };
        let mut outer = Command::new("nsenter");
        outer.args(["-n", "-t", &pids[member], "strace", "-Df", "--seccomp-bpf", "-o/dev/null"]);
        outer.args(["--trace=fsync,fdatasync", "--inject=fsync,fdatasync:delay_exit=300ms"]);
        probity_test_support::inside(outer, &command)
    }
}
