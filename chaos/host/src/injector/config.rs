//! The configuration of the injector, `injector.yaml`. The owner of the host controls this file.
//! Clients and coordinators cannot allow anything that the file does not allow.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::unistd::User;
use probity_error::{Context, Error};
use probity_scenario::host::{Fault, Problem, Traffic};
use probity_scenario::{allows, check_allowed};

use crate::faults::unit::names_of;
use crate::injector_file::InjectorConfig;
use crate::interface::{HostFiles, Wish};
use crate::lookup::container::in_network_of;
use crate::lookup::host::listeners_on;
use crate::lookup::select::{names_with_units, processes_in, short_names};
use crate::plan::Plan;

/// The id of a user. A number needs no entry in `/etc/passwd`, which many containers lack.
fn user_id(user: &str) -> Option<u32> {
    let by_name = User::from_name(user).ok().flatten().map(|found| found.uid.as_raw());
    by_name.or_else(|| user.parse().ok())
}

impl InjectorConfig {
    /// Reads a configuration file. The error has one line per problem.
    pub fn load(path: &Path) -> Result<InjectorConfig, Error> {
        let text = probity_rpc::yaml::read(path)
            .context(format_args!("cannot read {}", path.display()))?;
        let config: InjectorConfig = probity_rpc::yaml::parse(&text)
            .map_err(|e| Error::new(format!("{}:{e}", path.display()), e))?;
        let unknown = config.users.iter().filter(|name| user_id(name).is_none());
        let wrong = config.allow.iter().filter_map(|entry| check_allowed(entry).err());
        let lines: Vec<String> = unknown
            .map(|name| format!("{}: users: this host has no user {name:?}", path.display()))
            .chain(wrong.map(|message| format!("{}: allow: {message}", path.display())))
            .collect();
        if lines.is_empty() { Ok(config) } else { Err(lines.join("\n").into()) }
    }

    /// A configuration that allows these kinds, and has the defaults of all other keys.
    pub fn allowing(allow: Vec<String>, socket: PathBuf) -> InjectorConfig {
        let defaults = probity_rpc::yaml::parse("allow: []").expect("the defaults are valid");
        InjectorConfig { allow, socket, ..defaults }
    }

    /// Refuses a file that a user other than root can change. That user could allow any fault.
    pub fn check_owner(path: &Path) -> Result<(), Error> {
        const WRITABLE_BY_OTHERS: u32 = 0o022;
        let name = path.display();
        let file = std::fs::metadata(path).context(format_args!("cannot read {name}"))?;
        if file.uid() == 0 && file.mode() & WRITABLE_BY_OTHERS == 0 {
            return Ok(());
        }
        Err(format!("only root may change {name}: run `chown root {name} && chmod go-w {name}`")
            .into())
    }

    pub(crate) fn files(&self) -> HostFiles {
        HostFiles {
            runtime_socket: self.runtime_socket.clone(),
            test_authority: self.test_authority.clone(),
        }
    }

    /// Refuses a kind that is not allowed. The error shows the setting that would allow it.
    pub(crate) fn check_kind(&self, kind: &str) -> Result<(), String> {
        if allows(&self.allow, kind) {
            return Ok(());
        }
        Err(format!(
            "the owner of this host does not allow it: to allow it, set `allow: [{kind}]` in \
             injector.yaml"
        ))
    }

    /// Whether a user may ask for faults.
    pub(crate) fn admits(&self, uid: u32) -> bool {
        uid == 0 || self.users.iter().any(|name| user_id(name) == Some(uid))
    }

    /// Checks the kind and the duration of a requested fault against this configuration.
    pub(crate) fn problems(&self, wish: &Wish) -> Vec<Problem> {
        let mut problems = Vec::new();
        if let Err(message) = self.check_kind(&wish.kind) {
            problems.push(Problem::new("", message));
        }
        if Duration::from_micros(wish.length_us) > self.max_duration.0 {
            let longest = self.max_duration.0.as_secs();
            let message = format!("faults last at most {longest} s here (maxDuration)");
            problems.push(Problem::new("for", message));
        }
        problems
    }

    /// Returns one problem for each protected process or unit that the fault would disturb.
    pub(crate) fn protected(&self, plan: &Plan) -> Vec<Problem> {
        let mut pids: Vec<i32> = plan.fault.processes().iter().map(|t| t.process.pid).collect();
        let mut names = BTreeSet::new();
        if let Fault::StopUnit { unit } = &plan.fault {
            pids.extend(processes_in(unit));
            let aliases = names_of(unit).unwrap_or_default();
            names.extend(aliases.iter().chain([unit]).flat_map(|name| short_names(name)));
        }
        if let Fault::Network { traffic: Traffic { cgroup: Some(cgroup), .. }, .. } = &plan.fault {
            pids.extend(processes_in(&cgroup.path));
        }
        if let Fault::Network { traffic, .. } = &plan.fault
            && !traffic.ports.is_empty()
        {
            match in_network_of(plan.container.as_ref(), || Ok(listeners_on(&traffic.ports))) {
                Ok(listeners) => pids.extend(listeners),
                Err(error) => return vec![Problem::new("port", error.to_string())],
            }
        }
        names.extend(pids.into_iter().flat_map(names_with_units));
        let protected = self.protected_processes.iter().filter(|name| names.contains(*name));
        let message = |name| format!("the owner of this host protects {name} (protectedProcesses)");
        protected.map(|name| Problem::new("", message(name))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(text: &str) -> InjectorConfig {
        probity_rpc::yaml::parse(text).expect("it is valid")
    }

    #[test]
    fn only_allowed_kinds_and_durations_pass() {
        let config = config("{allow: [network.*, cpu.load], maxDuration: 1m}");
        for (kind, length_us, expected) in [
            ("network.loss", 60_000_000, 0),
            ("cpu.load", 60_000_000, 0),
            ("cpu.throttle", 60_000_000, 1),
            ("network.loss", 60_000_001, 1),
            ("process.kill", 60_000_001, 2),
        ] {
            let wish = Wish { kind: kind.to_owned(), length_us, ..Wish::default() };
            let problems = config.problems(&wish);
            assert_eq!(problems.len(), expected, "{kind} for {length_us} us: {problems:?}");
        }
    }

    #[test]
    fn root_may_ask_and_others_need_the_list() {
        let config = config("{allow: [], users: [daemon, 65532]}");
        assert!(config.admits(65_532));
        assert!(config.admits(0));
        assert!(config.admits(1), "daemon is user 1 on Linux");
        assert!(!config.admits(2));
    }
}
