//! A coordinator under mutual TLS, with people who have different roles.

use std::path::{Path, PathBuf};

use crate::common::{Client, CommandOutput, NO_SELF_CHECK, Server, free_ports, run, wait_for};

pub(crate) fn text(path: &Path) -> String {
    path.display().to_string()
}

/// A test cluster with one coordinator, which requires mutual TLS. The field `admin` runs CLI
/// commands against the cluster with the admin role.
pub(crate) struct Cluster {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) coordinator: Server,
    pub(crate) grpc: String,
    pub(crate) http: u16,
    pub(crate) admin: Client,
}

pub(crate) fn ca_init(dir: &Path, who: &[&str]) {
    let dir = text(dir);
    let said = run(&[&["ca", "init", "--dir", &dir], who].concat());
    assert_eq!(said.code, 0, "{said:?}");
}

impl Cluster {
    pub(crate) fn start() -> Cluster {
        Cluster::start_with("")
    }

    /// Starts a cluster, with the lines in `more` added to its configuration.
    pub(crate) fn start_with(more: &str) -> Cluster {
        let dir = tempfile::tempdir().expect("a directory");
        ca_init(
            &dir.path().join("tls"),
            &[
                "--coordinator",
                "c1=127.0.0.1",
                "--admin",
                "me",
                "--prober",
                "e9",
                "--client",
                "anna=operator:shop,chaos:shop",
                "--client",
                "otto=viewer:shop",
            ],
        );
        Cluster::start_in(dir, more)
    }

    /// Starts a cluster with the certificates in the folder `tls` of `dir`.
    pub(crate) fn start_in(dir: tempfile::TempDir, more: &str) -> Cluster {
        let ports = free_ports(2);
        let grpc = format!("127.0.0.1:{}", ports[1]);
        let tls = dir.path().join("tls");
        let config = format!(
            "cluster: test\nname: c1\ndataDir: {}\nlisten: {{http: \"127.0.0.1:{}\", grpc: \
             \"{grpc}\"}}\ntls: {{dir: {}}}\nhttpNames: [status.example.com]\nallowLoopback: \
             true\n{more}",
            text(&dir.path().join("c1")),
            ports[0],
            text(&tls.join("c1")),
        );
        let path = dir.path().join("c1.yaml");
        std::fs::write(&path, config).expect("a file");
        let coordinator =
            Server::start(&["coordinator", "--config", &text(&path)], &dir.path().join("c1.log"));
        let admin = Client { server: grpc.clone(), tls_dir: Some(tls.join("me")) };
        wait_for("the cluster to form", || {
            (admin.run(&["cluster", "init"]).code == 0).then_some(())
        });
        admin.wait_json("a leader", &["status"], |s| s["leader"].is_object());
        Cluster { dir, coordinator, grpc, http: ports[0], admin }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn client(&self, name: &str) -> Client {
        Client { server: self.grpc.clone(), tls_dir: Some(self.path("tls").join(name)) }
    }

    /// Creates a token and writes it to the file `name`. Returns the file's path.
    pub(crate) fn token(&self, name: &str, args: &[&str]) -> String {
        let said = self.admin.run(&[&["ca", "token"], args].concat());
        assert_eq!(said.code, 0, "{said:?}");
        let path = self.path(name);
        std::fs::write(&path, said.out).expect("a file");
        text(&path)
    }

    pub(crate) fn enrol(&self, token: &str, dir: &str) -> CommandOutput {
        run(&[
            "ca",
            "enrol",
            "--token-file",
            token,
            "--dir",
            &text(&self.path(dir)),
            "--server",
            &self.grpc,
        ])
    }

    pub(crate) fn prober(&self, name: &str, extra: &[&str]) -> Server {
        let config = format!(
            "{NO_SELF_CHECK}\
             name: {name}\ncoordinators: [\"{}\"]\ndataDir: {}\ntls: {{dir: {}}}\nallowLoopback: \
             true\n",
            self.grpc,
            text(&self.path(name)),
            text(&self.path(&format!("tls-{name}"))),
        );
        let path = self.path(&format!("{name}.yaml"));
        std::fs::write(&path, config).expect("a file");
        let path = text(&path);
        let args = [&["prober", "--config", path.as_str()], extra].concat();
        Server::start(&args, &self.path(&format!("{name}.log")))
    }

    /// Sends a GET by curl, which trusts the cluster's authority. Returns the status and the
    /// output.
    pub(crate) fn http(&self, path: &str, extra: &[&str]) -> (u32, String) {
        let ca = text(&self.path("tls/ca.crt"));
        let url = format!("https://127.0.0.1:{}{path}", self.http);
        let args =
            [&["-s", "-i", "--max-time", "20", "--cacert", ca.as_str()], extra, &[url.as_str()]]
                .concat();
        let output = std::process::Command::new("curl").args(&args).output().expect("curl runs");
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        let status = said.split_whitespace().nth(1).and_then(|s| s.parse().ok()).unwrap_or(0);
        (status, said)
    }

    /// A client without a certificate. It trusts the cluster's authority.
    pub(crate) fn client_without_certificate(&self) -> Client {
        let bare = self.path("bare");
        std::fs::create_dir(&bare).expect("a directory");
        std::fs::copy(self.path("tls/ca.crt"), bare.join("ca.crt")).expect("a copy");
        Client { server: self.grpc.clone(), tls_dir: Some(bare) }
    }

    /// Creates and returns a read-only token for the HTTP API. The parameter `of` gives the token's
    /// owner and optional roles, such as `wall=viewer:shop`. The token is also saved in the file
    /// `name`.
    pub(crate) fn read_token(&self, name: &str, of: &str) -> String {
        let path = self.token(name, &["--read", of]);
        std::fs::read_to_string(path).expect("a token").trim().to_owned()
    }
}

pub(crate) fn serial(dir: &Path) -> String {
    std::fs::read_to_string(dir.join("tls.crt")).unwrap_or_default()
}

pub(crate) fn error_line(said: &CommandOutput) -> String {
    let lines: Vec<&str> = said.err.lines().filter(|l| l.starts_with("error: ")).collect();
    assert_eq!(lines.len(), 1, "the error must have one line: {said:?}");
    lines[0].to_owned()
}
