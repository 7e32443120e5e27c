//! Finds the processes of containers and pods, and enters their network namespaces. Every container
//! runtime puts a container's id into the names of its cgroups, so `/proc` is enough to find the
//! processes. The runtime is only asked for pods and their labels.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Error};
use std::path::Path;

use nix::sched::{CloneFlags, setns};
use probity_proto::v1::Pod;
use probity_scenario::Process;
use probity_scenario::host::{Container, PodSelector, Successors};

use super::cgroup::cgroups_of;
use super::cri::{self, RuntimePod};
use super::host::{find_process, is_alive, process_ids};

/// Whether a process belongs to the container with this id. `cgroup` is the text of the process's
/// `/proc/PID/cgroup`.
pub(crate) fn has_id(cgroup: &str, id: &str) -> bool {
    // conmon, the monitor process of CRI-O and Podman, also has the id in its cgroup, but runs
    // outside the container.
    !cgroup.contains("-conmon-")
        && cgroup.split(['/', '-', '.', ':', '\n']).any(|part| part.starts_with(id))
}

/// All processes with their cgroups, from the oldest to the newest.
struct Processes(Vec<(Process, String)>);

impl Processes {
    fn read() -> Processes {
        let mut all: Vec<Process> = process_ids().filter_map(find_process).collect();
        all.sort_by_key(|process| process.started);
        Processes(all.into_iter().map(|process| (process, cgroups_of(process.pid))).collect())
    }

    fn oldest_in(&self, ids: &[String]) -> Option<Process> {
        let is_in = |cgroup: &str| ids.iter().any(|id| cgroup.contains(id) && has_id(cgroup, id));
        self.0.iter().find(|(_, cgroup)| is_in(cgroup)).map(|(process, _)| *process)
    }
}

/// Whether a process shares its network with init or with this process.
fn uses_host_network(process: Process) -> bool {
    let namespace = |pid: &str| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
    [namespace("1"), namespace("thread-self")].contains(&namespace(&process.pid.to_string()))
}

fn check_own_network(container: Container) -> Result<Container, String> {
    if uses_host_network(container.sandbox) {
        return Err(format!(
            "{} uses the network of this host, not one of its own",
            container.name
        ));
    }
    Ok(container)
}

/// Finds a container by its id.
pub(crate) fn find_container(id: &str) -> Result<Container, String> {
    let ids = vec![id.to_owned()];
    let main = Processes::read().oldest_in(&ids);
    let main = main.ok_or_else(|| format!("no container {id} runs on this host"))?;
    let name = format!("container {id}");
    check_own_network(Container { name, sandbox: main, main, ids, successors: None })
}

/// A Kubernetes pod that is running on this host.
#[derive(Debug)]
pub(crate) struct RunningPod {
    /// The id of its sandbox.
    pub(crate) id: String,
    pub(crate) pod: Pod,
    pub(crate) container: Container,
    /// The name of each running container, by its id.
    names: BTreeMap<String, String>,
}

impl RunningPod {
    /// The pod with only one of its containers.
    fn narrow_to(&self, name: &str) -> Result<Container, String> {
        let named = self.names.iter().filter(|(_, own)| *own == name);
        let ids: Vec<String> = named.map(|(id, _)| id.clone()).collect();
        let pod = &self.container.name;
        let main = Processes::read().oldest_in(&ids).ok_or_else(|| {
            let known = Vec::from_iter(self.names.values().cloned()).join(", ");
            format!("no container {name:?} runs in {pod} (running: {known})")
        })?;
        let name = format!("container {name} of {pod}");
        Ok(Container { name, main, ids, ..self.container.clone() })
    }
}

/// Lists the pods of this host, sorted by their names.
pub(crate) fn running_pods(socket: Option<&Path>) -> Result<Vec<RunningPod>, String> {
    let listed = cri::list_pods(&cri::find_socket(socket)?)?;
    let processes = Processes::read();
    let find = |RuntimePod { id, namespace, name, labels, containers: names }| {
        let containers: Vec<String> = names.keys().cloned().collect();
        let main = processes.oldest_in(&containers);
        // CRI-O can run a pod without a process for its sandbox.
        let sandbox = processes.oldest_in(std::slice::from_ref(&id)).or(main)?;
        let container = Container {
            name: format!("pod {namespace}/{name}"),
            sandbox,
            main: main.unwrap_or(sandbox),
            ids: containers,
            successors: None,
        };
        let pod = Pod {
            namespace,
            name,
            labels,
            host_network: uses_host_network(sandbox),
            ..Pod::default()
        };
        Some(RunningPod { id, pod, container, names })
    };
    let count = listed.len();
    let mut pods: Vec<RunningPod> = listed.into_iter().filter_map(find).collect();
    // A pod with its own process ids sees no pod, or only itself, whose first process has the id 1.
    if count > 0 && pods.iter().all(|pod| pod.container.sandbox.pid == 1) {
        return Err(format!(
            "the container runtime lists {count} pods, but their processes are not visible here: \
             in a pod, Probity needs `hostPID: true`"
        ));
    }
    pods.sort_by(|a, b| a.container.name.cmp(&b.container.name));
    Ok(pods)
}

/// Finds the only pod that matches, or its container with the name `only`.
pub(crate) fn find_pod(
    socket: Option<&Path>,
    selector: &PodSelector,
    only: Option<&str>,
) -> Result<Container, String> {
    let all = running_pods(socket)?;
    let matching: Vec<&RunningPod> = all.iter().filter(|p| selector.matches(&p.pod)).collect();
    match matching[..] {
        [] => Err(format!("none of the {} pods on this host matches {selector}", all.len())),
        [found] => {
            let successors = Some(Successors {
                selector: selector.for_successors(&found.pod),
                neighbours: all.iter().map(|pod| pod.id.clone()).collect(),
            });
            let container = only.map_or(Ok(found.container.clone()), |n| found.narrow_to(n))?;
            check_own_network(Container { successors, ..container })
        }
        _ => {
            let name = |found: &&RunningPod| format!("{}/{}", found.pod.namespace, found.pod.name);
            let names: Vec<String> = matching.iter().map(name).collect();
            let (number, all) = (names.len(), names.join(", "));
            Err(format!("{number} pods match: {all}. Choose one, such as {},{selector}", names[0]))
        }
    }
}

/// Runs `work` in the network namespace of a container, or of this host if `container` is `None`.
/// Sockets and threads that `work` creates stay in that namespace.
pub fn in_network_of<T: Send>(
    container: Option<&Container>,
    work: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    let enter_and_work = || {
        if let Some(container) = container {
            let namespace = File::open(format!("/proc/{}/ns/net", container.sandbox.pid));
            // If the sandbox has ended, its pid may now belong to another process.
            if !is_alive(container.sandbox) {
                return Err(Error::other(format!("{} has ended", container.name)));
            }
            setns(namespace?, CloneFlags::CLONE_NEWNET)?;
        }
        work()
    };
    let result = std::thread::scope(|scope| scope.spawn(enter_and_work).join());
    result.unwrap_or_else(|_| Err(Error::other("a thread has panicked")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cgroups_of_all_runtimes_have_the_id() {
        let id = "0123456789abcdef";
        for cgroup in [
            "0::/system.slice/docker-0123456789abcdef99.scope\n",
            "4:cpu:/docker/0123456789abcdef99\n0::/\n",
            "0::/kubepods.slice/kubepods-pod1.slice/cri-containerd-0123456789abcdef99.scope\n",
            "0::/machine.slice/libpod-0123456789abcdef99.scope/container\n",
        ] {
            assert!(has_id(cgroup, id), "{cgroup}");
        }
        assert!(!has_id("0::/docker/99900123456789abcdef\n", id), "it is only a part of the id");
        assert!(!has_id("0::/crio-conmon-0123456789abcdef99.scope\n", id), "it is the monitor");
    }
}
