//! A cluster of coordinators without probers. A test can start, stop and add members.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{Client, Server, free_ports, probity, run, wait_for, with_open_files};

/// Coordinators c1, c2, ... on loopback, in plain text or under mutual TLS.
#[derive(Debug)]
pub struct Group {
    pub dir: PathBuf,
    pub ports: Vec<u16>,
    pub servers: Vec<Option<Server>>,
    /// Environment variables for coordinators that are started from now on.
    pub environment: Vec<(String, String)>,
    /// A limit on the open files of each coordinator, if there is one.
    pub open_files_max: Option<u32>,
    pub client: Client,
    /// The directory that `probity ca init` wrote, if the group uses TLS.
    pub tls: Option<PathBuf>,
}

impl Group {
    /// Starts a cluster of coordinators. The argument `first` says how many coordinators start now.
    /// The argument `room` says how many get ports, so that a test can start more later.
    pub fn start(dir: &Path, room: usize, first: usize) -> Group {
        Group::start_with(dir, room, first, None, Vec::new())
    }

    /// Starts a cluster of coordinators with the given environment variables. The argument
    /// `members` is the size of the cluster.
    pub fn start_in(dir: &Path, members: usize, environment: Vec<(String, String)>) -> Group {
        Group::start_with(dir, members, members, None, environment)
    }

    /// Starts a cluster that uses mutual TLS. The group's client connects as an administrator named
    /// "me".
    ///
    /// - `room`: how many coordinators get ports and a certificate
    /// - `first`: how many of those coordinators start now
    /// - `who`: extra arguments for `probity ca init`, such as `--prober e1`, to create more
    ///   certificates
    pub fn start_secure(dir: &Path, room: usize, first: usize, who: &[&str]) -> Group {
        let tls = dir.join("tls");
        let at = tls.display().to_string();
        let coordinators: Vec<String> = (1..=room).map(|i| format!("c{i}=127.0.0.1")).collect();
        let coordinators: Vec<&str> =
            coordinators.iter().flat_map(|c| ["--coordinator", c.as_str()]).collect();
        let said =
            run(&[&["ca", "init", "--dir", &at, "--admin", "me"], coordinators.as_slice(), who]
                .concat());
        assert_eq!(said.code, 0, "{said:?}");
        Group::start_with(dir, room, first, Some(tls), Vec::new())
    }

    fn start_with(
        dir: &Path,
        room: usize,
        first: usize,
        tls: Option<PathBuf>,
        environment: Vec<(String, String)>,
    ) -> Group {
        let mut group = Group::prepare(dir, room, tls, environment);
        for i in 0..first {
            group.configure(i, first);
            group.run(i);
        }
        group.init();
        group
    }

    /// Creates a group and reserves ports for its coordinators, but does not start them. `room` is
    /// the number of coordinators that the group can hold.
    pub fn prepare(
        dir: &Path,
        room: usize,
        tls: Option<PathBuf>,
        environment: Vec<(String, String)>,
    ) -> Group {
        let ports = free_ports(2 * room);
        let server =
            (0..room).map(|i| format!("127.0.0.1:{}", ports[i])).collect::<Vec<_>>().join(",");
        let client = Client { server, tls_dir: tls.as_ref().map(|tls| tls.join("me")) };
        Group {
            dir: dir.to_owned(),
            ports,
            servers: (0..room).map(|_| None).collect(),
            environment,
            open_files_max: None,
            client,
            tls,
        }
    }

    /// Repeats `cluster init` until it succeeds.
    pub fn init(&self) {
        wait_for("the cluster to form", || {
            (self.client.run(&["cluster", "init"]).code == 0).then_some(())
        });
    }

    pub fn address(&self, i: usize) -> String {
        format!("127.0.0.1:{}", self.ports[i])
    }

    pub fn config(&self, i: usize) -> String {
        self.dir.join(format!("c{}.yaml", i + 1)).display().to_string()
    }

    /// Writes the configuration file of coordinator `i`. The argument `first` says how many
    /// coordinators the file lists under `initialMembers`.
    pub fn configure(&self, i: usize, first: usize) {
        let members: Vec<String> =
            (0..first).map(|m| format!("c{}: \"{}\"", m + 1, self.address(m))).collect();
        let initial = if first == 0 {
            String::new()
        } else {
            format!("initialMembers: {{{}}}\n", members.join(", "))
        };
        let (data, http, grpc) = (
            self.data(i).display().to_string(),
            self.ports[self.servers.len() + i],
            self.address(i),
        );
        let listen = format!("{{http: \"127.0.0.1:{http}\", grpc: \"{grpc}\"}}");
        let tls = self
            .tls
            .as_ref()
            .map(|tls| format!("tls: {{dir: {}/c{}}}\n", tls.display(), i + 1))
            .unwrap_or_default();
        let text = format!(
            "cluster: test\nname: c{}\ndataDir: {data}\nlisten: {listen}\nadvertise: \
             \"{grpc}\"\n{initial}{tls}allowLoopback: true\n",
            i + 1
        );
        std::fs::write(self.config(i), text).expect("a file");
    }

    pub fn data(&self, i: usize) -> PathBuf {
        self.dir.join(format!("c{}", i + 1))
    }

    pub fn run(&mut self, i: usize) {
        let log = self.dir.join(format!("c{}.log", i + 1));
        let config = self.config(i);
        let plain: &[&str] = if self.tls.is_none() { &["--insecure"] } else { &[] };
        let mut command = probity(&[&["coordinator", "--config", &config], plain].concat());
        command.envs(self.environment.iter().cloned());
        if let Some(max) = self.open_files_max {
            command = with_open_files(max, &command);
        }
        self.servers[i] = Some(Server::spawn(command, &log));
    }

    pub fn server(&mut self, i: usize) -> &mut Server {
        self.servers[i].as_mut().expect("it was started")
    }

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

pub fn index(name: &str) -> usize {
    name.trim_start_matches('c').parse::<usize>().expect("c1, c2, ...") - 1
}
