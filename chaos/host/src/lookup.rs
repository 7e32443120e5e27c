//! Finds the processes, pods, units and other objects on this host that a fault's parameters name.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;

use probity_scenario::host::{Cgroup, Container, Lookup, PodSelector, Space, Target};
use serde::{Deserialize, Serialize};

use crate::{cgroup, container, fill, resolve, select, unit};

/// The default path of the test CA's certificate and key, which some TLS faults sign with.
pub const TEST_AUTHORITY: &str = "/etc/probity/test-authority.pem";

/// Paths that only root may configure. Neither a client of the injector nor a scenario can set
/// them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct HostFiles {
    /// The socket of the container runtime. `None`: the usual sockets are tried.
    pub runtime_socket: Option<PathBuf>,
    /// The certificate and key of an authority that the programs on this host trust.
    pub test_authority: PathBuf,
}

impl Lookup for HostFiles {
    fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        resolve::addresses_of(name)
    }

    fn find_container(&self, id: &str) -> Result<Container, String> {
        container::find_container(id)
    }

    fn find_pod(&self, selector: &PodSelector) -> Result<Container, String> {
        container::find_pod(self.runtime_socket.as_deref(), selector)
    }

    fn find_processes(
        &self,
        wanted: &str,
        max: usize,
        container: Option<&Container>,
    ) -> Result<Vec<Target>, String> {
        select::select(wanted, max, container)
    }

    fn find_cgroup(&self, wanted: &str) -> Result<Cgroup, String> {
        cgroup::common_cgroup(&select::select(wanted, usize::MAX, None)?)
    }

    fn find_unit(&self, name: &str) -> Result<String, String> {
        unit::parse_unit(name)
    }

    fn available_bytes(&self, space: &Space) -> io::Result<u64> {
        fill::available_bytes(space)
    }
}
