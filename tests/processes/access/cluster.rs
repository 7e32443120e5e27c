//! A coordinator under mutual TLS, with people who have different roles.

use std::path::{Path, PathBuf};

use crate::harness::{Client, Cluster, CommandOutput, Server, run};

pub(crate) fn text(path: &Path) -> String {
    path.display().to_string()
}

/// A test cluster with one coordinator, which requires mutual TLS. The field `admin` runs CLI
/// commands against the cluster with the admin role.
pub(crate) struct Secured {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) coordinator: Server,
    pub(crate) grpc: String,
    pub(crate) http: u16,
    pub(crate) admin: Client,
    pub(crate) inner: Cluster,
}

pub(crate) fn ca_init(dir: &Path, who: &[&str]) {
    let dir = text(dir);
    let said = run(&[&["ca", "init", "--dir", &dir], who].concat());
    assert_eq!(said.code, 0, "{said:?}");
}

impl Secured {
    pub(crate) fn start() -> Secured {
        Secured::start_with("")
    }

    /// Starts a cluster, with the lines in `more` added to its configuration.
    pub(crate) fn start_with(more: &str) -> Secured {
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
        Secured::start_in(dir, more)
    }

    /// Starts a cluster with the certificates in the folder `tls` of `dir`.
    pub(crate) fn start_in(dir: tempfile::TempDir, more: &str) -> Secured {
        let builder =
            Cluster::builder(dir.path()).tls(&[]).config("httpNames: [status.example.com]");
        let mut inner = builder.config(more).start();
        inner.leader();
        Secured {
            dir,
            coordinator: inner.servers[0].take().expect("it runs"),
            grpc: inner.address(0),
            http: inner.http(0).port(),
            admin: inner.client.clone(),
            inner,
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn client(&self, name: &str) -> Client {
        self.inner.client_of(name)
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
        let tls = format!("tls: {{dir: {}}}", text(&self.path(&format!("tls-{name}"))));
        let mut command = self.inner.prober_command(name, &tls);
        command.args(extra);
        self.inner.spawn(name, command)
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

    /// Creates and returns a read-only token for the HTTP API.
    pub(crate) fn read_token(&self, owner: &str, flags: &[&str]) -> String {
        let said = self.admin.run(&[&["token", "create", owner], flags].concat());
        assert_eq!(said.code, 0, "{said:?}");
        said.out.trim().to_owned()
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
