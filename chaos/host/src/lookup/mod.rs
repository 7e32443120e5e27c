//! Finds the processes, pods, units and other objects on this host that a fault's parameters name.

pub(crate) mod cgroup;
pub(crate) mod cgroup_files;
pub(crate) mod container;
pub(crate) mod cri;
pub(crate) mod host;
pub(crate) mod process_view;
pub(crate) mod resolve;
pub(crate) mod select;
pub(crate) mod server_names;
pub(crate) mod small_file;

use std::io;
use std::net::IpAddr;

use probity_scenario::host::{Cgroup, Container, Lookup, PodSelector, Space, Target, Usage};

use crate::faults::{fill, unit};
use crate::interface::HostFiles;

impl Lookup for HostFiles {
    fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        resolve::addresses_of(name)
    }

    fn find_container(&self, id: &str) -> Result<Container, String> {
        container::find_container(id)
    }

    fn find_pod(&self, selector: &PodSelector, only: Option<&str>) -> Result<Container, String> {
        container::find_pod(self.runtime_socket.as_deref(), selector, only)
    }

    fn find_processes(
        &self,
        wanted: Option<&str>,
        max: usize,
        container: Option<&Container>,
    ) -> Result<Vec<Target>, String> {
        select::select(wanted, max, container)
    }

    fn find_cgroup(&self, wanted: &str) -> Result<Cgroup, String> {
        cgroup::common_cgroup(&select::select(Some(wanted), usize::MAX, None)?)
    }

    fn find_unit(&self, name: &str) -> Result<String, String> {
        unit::parse_unit(name)
    }

    fn usage(&self, space: &Space, container: Option<&Container>) -> io::Result<Usage> {
        if *space == Space::Memory
            && let Some(container) = container
            && let Some(usage) =
                cgroup_files::Mounts::read().memory_usage(&cgroup::cgroups_of(container.main.pid))
        {
            return Ok(usage);
        }
        fill::usage(space)
    }
}
