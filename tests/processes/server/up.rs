//! Runs `up` as the package's unit does, in a directory of its own.

use std::path::PathBuf;
use std::process::Command;

use crate::harness::{Client, Server, free_ports, probity, wait_for};

pub(super) struct Up {
    pub(super) dir: tempfile::TempDir,
    pub(super) http: u16,
    pub(super) grpc: u16,
}

impl Up {
    pub(super) fn new() -> Up {
        let (dir, ports) = (tempfile::tempdir().expect("a directory"), free_ports(2));
        let up = Up { dir, http: ports[0], grpc: ports[1] };
        std::fs::create_dir(up.path("resources")).expect("a directory");
        up.write("up.yaml", "# Only a comment.\n");
        up
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn text(&self, name: &str) -> String {
        self.path(name).display().to_string()
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).expect("a file");
    }

    pub(super) fn command(&self, more: &[&str]) -> Command {
        let mut command = probity(&["up", "--config", "up.yaml", "--data-dir", "data"]);
        command.current_dir(&self.dir).args(more).arg(format!("--grpc-port={}", self.grpc));
        if !more.contains(&"--listen") {
            command.arg(format!("--http-port={}", self.http));
        }
        command
    }

    pub(super) fn start(&self, more: &[&str]) -> Server {
        self.spawn(self.command(more))
    }

    pub(super) fn spawn(&self, mut command: Command) -> Server {
        command.args(["-f", "resources"]);
        self.write("up.log", "");
        let server = Server::spawn(command, &self.path("up.log"));
        server.wait_for_line("Ctrl-C stops");
        server
    }

    /// The owner of the host, with a certificate if there is one.
    pub(super) fn admin(&self) -> Client {
        let tls_dir = Some(self.path("data/tls/admin")).filter(|dir| dir.exists());
        Client { server: format!("127.0.0.1:{}", self.grpc), tls_dir }
    }

    /// The key of a server without a login.
    pub(super) fn admin_key(&self) -> String {
        let key = std::fs::read_to_string(self.path("data/coordinator/admin-key"));
        key.expect("the admin key").trim().to_owned()
    }

    /// A probe that is up while this server runs.
    pub(super) fn probe(&self, name: &str) -> String {
        probe(name, self.http)
    }
}

pub(super) fn probe(name: &str, port: u16) -> String {
    format!(
        "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\n\
         spec: {{interval: 1s, target: '127.0.0.1:{port}', tcp: {{}}}}\n"
    )
}

/// Runs a command that must succeed, and returns its output.
pub(super) fn succeed(client: &Client, args: &[&str]) -> String {
    let said = client.run(args);
    assert_eq!(said.code, 0, "{args:?}: {said:?}");
    said.out.trim().to_owned()
}

pub(super) fn good_runs(client: &Client, probe: &str) -> u64 {
    let read = || client.json(&["get", "probe", probe])?["status"]["runs"]["good"].as_u64();
    wait_for("good runs", || read().filter(|good| *good > 0))
}
