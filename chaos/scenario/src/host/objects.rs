//! The objects on a host that a fault's parameters refer to: processes, containers, cgroups, memory
//! and disks. Only the host can find them, so the parser asks a [`Lookup`].

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::pod::PodSelector;
use crate::process::Process;

/// A process that a fault disturbs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// The process.
    pub process: Process,
    /// Its name.
    pub name: String,
}

/// The memory or disk space that a fill fault uses up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Space {
    /// The memory of the host.
    Memory,
    /// The file system that contains a directory.
    Disk {
        /// The path of the directory.
        path: PathBuf,
        /// The root directory of the container, if the fault targets one. `path` and its symbolic
        /// links are resolved inside this directory.
        root: Option<PathBuf>,
    },
}

/// A cgroup of version 2, as the packet filter identifies it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cgroup {
    /// Its path, such as `/system.slice/nginx.service`.
    pub path: String,
    /// The number of its inode.
    pub id: u64,
}

/// A container or a pod with a network of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Container {
    /// Its name for people, such as `pod shop/checkout-1`.
    pub name: String,
    /// The process that keeps its network namespace alive. In a pod, this process outlives the
    /// containers.
    pub sandbox: Process,
    /// The oldest process in the container, or in the pod's containers. A fault that consumes CPU,
    /// memory or disk space runs in the cgroups of this process.
    pub main: Process,
    /// The id of the container, or the ids of the pod's containers.
    pub ids: Vec<String>,
    /// The pods that can inherit the fault when this pod ends. `None`: the fault ends with this
    /// container or pod.
    pub successors: Option<Successors>,
}

/// Describes which new pods can inherit a fault when the disturbed pod ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Successors {
    /// A successor matches this selector.
    pub selector: PodSelector,
    /// The ids of the pods that were already running when the fault was planned. They never count
    /// as successors.
    pub neighbours: Vec<String>,
}

/// Looks up the things on a host that a fault's parameters name, such as processes, containers and
/// systemd units. An error tells the user what is wrong, and what would work.
pub trait Lookup {
    /// Finds the addresses of a name.
    fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>>;
    /// Finds a container by the beginning of its id.
    fn find_container(&self, id: &str) -> Result<Container, String>;
    /// Finds the pod that matches `selector`. Fails unless exactly one pod matches. The result's
    /// `successors` field says how to recognise a later replacement of this pod.
    /// `only` names the one container of the pod that counts.
    fn find_pod(&self, selector: &PodSelector, only: Option<&str>) -> Result<Container, String>;
    /// Finds the matching processes, on the host or in a container. Fails if more than `max` match.
    /// Without `wanted`, all processes of the container match.
    fn find_processes(
        &self,
        wanted: Option<&str>,
        max: usize,
        container: Option<&Container>,
    ) -> Result<Vec<Target>, String>;
    /// Finds the cgroup of the wanted processes.
    fn find_cgroup(&self, wanted: &str) -> Result<Cgroup, String>;
    /// Finds a running unit of systemd, and returns its whole name.
    fn find_unit(&self, name: &str) -> Result<String, String>;
    /// Measures a space. The memory of a container is that of its limit, if it has one.
    fn usage(&self, space: &Space, container: Option<&Container>) -> io::Result<Usage>;
}

/// How full a space is.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    /// What is in use, without caches that the kernel can drop.
    pub used_bytes: u64,
    /// What ordinary programs can use at most.
    pub total_bytes: u64,
}

impl Usage {
    /// What is left.
    pub fn available_bytes(self) -> u64 {
        self.total_bytes.saturating_sub(self.used_bytes)
    }
}
