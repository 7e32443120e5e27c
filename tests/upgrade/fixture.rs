//! Unpacks a fixture, and runs today's program on it at the date at which the fixture was made.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::harness::{CommandOutput, Recorder, Server, free_ports, probity, wait_for};

pub(crate) const PROBERS: [&str; 2] = ["edge-1", "edge-2"];

/// An unpacked fixture, with configurations for the data directories of one capture.
pub(crate) struct Fixture {
    dir: tempfile::TempDir,
    clock_behind_s: u64,
    grpc: String,
    pub(crate) http_port: u16,
    /// Gets the notifications of the fixture's receiver.
    pub(crate) pager: Recorder,
    /// What the release answered on the same data directories.
    pub(crate) answers: Value,
}

fn succeed(command: &mut Command) {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {output:?}");
}

pub(crate) fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(path).expect("a file of the fixture")).expect("JSON")
}

impl Fixture {
    pub(crate) fn open(commit: &str, capture: &str) -> Fixture {
        let here = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/upgrade");
        let dir = tempfile::tempdir().expect("a directory");
        let archive = here.join(format!("fixtures/{commit}.tar.xz"));
        let packed = std::fs::read(archive).expect("the fixture exists");
        let mut unpacked = Vec::new();
        lzma_rs::xz_decompress(&mut packed.as_slice(), &mut unpacked).expect("xz");
        tar::Archive::new(unpacked.as_slice()).unpack(&dir).expect("tar");
        let compile = ["-shared", "-fPIC", "-o", "clock.so"];
        succeed(
            Command::new("cc").args(compile).arg(here.join("../support/clock.c")).current_dir(&dir),
        );
        let mut recorded = read_json(&dir.path().join(capture).join("answers.json"));
        let now_s = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time").as_secs();
        let ports = free_ports(2);
        let fixture = Fixture {
            dir,
            clock_behind_s: now_s - recorded["openAt"].as_u64().expect("a time"),
            grpc: format!("127.0.0.1:{}", ports[0]),
            http_port: ports[1],
            pager: Recorder::start(),
            answers: recorded["answers"].take(),
        };
        fixture.configure(capture);
        fixture
    }

    fn configure(&self, capture: &str) {
        let write = |name: &str, text: String| std::fs::write(self.path(name), text).expect(name);
        std::fs::create_dir(self.path("secrets")).expect("a directory");
        write("secrets/pager-url", format!("http://{}/page", self.pager.address));
        write("secrets/job-token", "fedcba9876543210fedcba9876543210".to_owned());
        let mut member = json!({
            "cluster": "tour",
            "name": "c1",
            "dataDir": format!("{capture}/c1"),
            "listen": {"http": format!("127.0.0.1:{}", self.http_port), "grpc": self.grpc},
            "secretsDir": "secrets",
            "allowLoopback": true,
        });
        write("c1-plain.yaml", member.to_string());
        member["tls"] = json!({"dir": "tls/c1"});
        write("c1.yaml", member.to_string());
        // The zone of an invitation replaces the configured one.
        let invited = [("pool-1", "own"), ("pool-2", "own")];
        for (name, zone) in PROBERS.into_iter().zip(["z1", "z2"]).chain(invited) {
            let prober = json!({
                "name": name,
                "coordinators": [self.grpc],
                "labels": {"zone": zone},
                "dataDir": format!("{capture}/{name}"),
                "tls": {"dir": format!("tls/{name}")},
                "selfCheck": {"route": false, "resolver": false},
                "allowLoopback": true,
            });
            write(&format!("{name}.yaml"), prober.to_string());
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns today's program with these arguments, which are separated by spaces.
    pub(crate) fn command(&self, arguments: &str) -> Command {
        let mut command = probity(&arguments.split(' ').collect::<Vec<_>>());
        command
            .current_dir(&self.dir)
            .env("LD_PRELOAD", self.path("clock.so"))
            .env("CLOCK_BEHIND_SECONDS", self.clock_behind_s.to_string())
            .env("PROBITY_SERVER", &self.grpc);
        command
    }

    /// Runs a command with the certificate of `person`.
    pub(crate) fn run_as(&self, person: &str, arguments: &str) -> CommandOutput {
        let mut command = self.command(arguments);
        command.env("PROBITY_TLS_DIR", format!("tls/{person}"));
        command.output().expect("probity runs").into()
    }

    /// Runs a command as the admin until it prints JSON that fulfils `wanted`.
    pub(crate) fn wait_json(&self, arguments: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        let mut last = String::new();
        wait_for(arguments, || {
            let said = self.run_as("me", &format!("{arguments} -o json"));
            // The test harness shows this only if the test fails.
            if said.err != last {
                eprintln!("{arguments}: {}", said.err);
                last = said.err;
            }
            serde_json::from_str(&said.out).ok().filter(&wanted)
        })
    }

    pub(crate) fn json(&self, arguments: &str) -> Value {
        self.wait_json(arguments, |_| true)
    }

    pub(crate) fn start(&self, name: &str, arguments: &str) -> Server {
        Server::spawn(self.command(arguments), &self.path(&format!("{name}.log")))
    }

    /// Starts the only member of a cluster, and waits until it has raised the command version.
    pub(crate) fn start_single_member(&self) -> Server {
        let server = self.start("c1", "coordinator --config c1.yaml");
        let newest = Some(u64::from(probity_core::COMMAND_VERSION));
        self.wait_json("status", |status| status["cluster"]["version"].as_u64() >= newest);
        server
    }

    pub(crate) fn start_probers(&self) -> [Server; 2] {
        PROBERS.map(|name| self.start(name, &format!("prober --config {name}.yaml")))
    }
}
