//! A cluster of three coordinators as real processes on loopback.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use probity_rpc::client::{Operator, request_id};
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::{ApplyReply, ApplyRequest, InitClusterRequest, ReadRequest, SourceFile};
use serde_json::Value;
use tempfile::TempDir;

use crate::ports::free_ports;

type Error = Box<dyn std::error::Error>;

/// The time limit for the cluster to form.
const FORM_TIMEOUT: Duration = Duration::from_secs(20);

/// A child process that is killed when this value is dropped.
#[derive(Debug)]
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[derive(Debug)]
pub(crate) struct Cluster {
    dir: TempDir,
    probity: std::path::PathBuf,
    pub(crate) members: Vec<Process>,
    pub(crate) servers: Vec<String>,
    is_secure: bool,
}

impl Cluster {
    /// Starts a cluster in plain text.
    pub(crate) async fn start(probity: &Path) -> Result<Cluster, Error> {
        Cluster::start_with(probity, false).await
    }

    /// Starts a cluster with mutual TLS.
    pub(crate) async fn start_secure(probity: &Path) -> Result<Cluster, Error> {
        Cluster::start_with(probity, true).await
    }

    async fn start_with(probity: &Path, is_secure: bool) -> Result<Cluster, Error> {
        let dir = tempfile::tempdir()?;
        if is_secure {
            let mut command = Command::new(probity);
            command.args(["ca", "init", "--admin", "me", "--dir"]).arg(dir.path().join("tls"));
            for i in 0..3 {
                command.args(["--coordinator", &format!("c{i}=127.0.0.1")]);
            }
            let said = command.output()?;
            if !said.status.success() {
                return Err(String::from_utf8_lossy(&said.stderr).into());
            }
        }
        let secrets = dir.path().join("secrets");
        std::fs::create_dir(&secrets)?;
        let ports = free_ports(6);
        let servers: Vec<String> = ports[..3].iter().map(|p| format!("127.0.0.1:{p}")).collect();
        let list: Vec<String> =
            servers.iter().enumerate().map(|(i, s)| format!("c{i}: \"{s}\"")).collect();
        for (i, server) in servers.iter().enumerate() {
            let mut text = format!(
                "cluster: bench\nname: c{i}\ndataDir: {}/c{i}\nlisten: {{http: \"127.0.0.1:{}\", \
                 grpc: \"{server}\"}}\nadvertise: \"{server}\"\ninitialMembers: \
                 {{{}}}\nallowLoopback: true\nsecretsDir: {}\n",
                dir.path().display(),
                ports[3 + i],
                list.join(", "),
                secrets.display()
            );
            if is_secure {
                text.push_str(&format!("tls: {{dir: {}/tls/c{i}}}\n", dir.path().display()));
            }
            std::fs::write(dir.path().join(format!("c{i}.yaml")), text)?;
        }
        let mut cluster =
            Cluster { dir, probity: probity.to_owned(), members: Vec::new(), servers, is_secure };
        for i in 0..3 {
            let process = cluster.spawn(i)?;
            cluster.members.push(process);
        }
        let deadline = Instant::now() + FORM_TIMEOUT;
        loop {
            let done = cluster
                .operator()
                .call(async |mut c| {
                    c.init_cluster(InitClusterRequest { request_id: "init".to_owned() }).await
                })
                .await;
            match done {
                Ok(_) => return Ok(cluster),
                Err(e) if Instant::now() > deadline => return Err(e.into()),
                Err(_) => tokio::time::sleep(Duration::from_millis(200)).await,
            }
        }
    }

    fn spawn(&self, i: usize) -> Result<Process, Error> {
        let config = self.dir.path().join(format!("c{i}.yaml"));
        let log = std::fs::File::create(self.dir.path().join(format!("c{i}.log")))?;
        let plain: &[&str] = if self.is_secure { &[] } else { &["--insecure"] };
        let child = Command::new(&self.probity)
            .arg("coordinator")
            .args(plain)
            .arg("--config")
            .arg(config)
            .env("RUST_LOG", "warn")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        Ok(Process(child))
    }

    /// Gives all members a secret.
    pub(crate) fn add_secret(&self, name: &str, value: &str) -> std::io::Result<()> {
        std::fs::write(self.dir.path().join("secrets").join(name), value)
    }

    /// A client that knows all members.
    pub(crate) fn operator(&self) -> Operator {
        Operator::new(self.servers.clone(), self.tls("me"), Duration::from_secs(10))
    }

    /// Returns the TLS files that belong to `name`, or `None` if the cluster does not use TLS. Pass
    /// a member's name, or "me" for the administrator's files.
    pub(crate) fn tls(&self, name: &str) -> Option<TlsFiles> {
        self.is_secure.then(|| TlsFiles::new(self.dir.path().join("tls").join(name)))
    }

    /// The index of the leader.
    pub(crate) async fn leader(&self) -> Result<usize, Error> {
        let mut operator = self.operator();
        let request = ReadRequest { path: "/api/v1/status".to_owned(), stale: false };
        let reply = operator.read(async |mut c| c.read(request.clone()).await).await?;
        let status: Value = serde_json::from_str(&reply.json)?;
        let address = status["leader"]["address"].as_str().unwrap_or_default();
        self.servers
            .iter()
            .position(|s| s == address)
            .ok_or_else(|| format!("the status names no known leader: {status}").into())
    }

    /// Kills a member with SIGKILL. [`Cluster::restart`] starts it again.
    pub(crate) fn kill(&mut self, i: usize) -> Result<(), Error> {
        self.members[i].0.kill()?;
        self.members[i].0.wait()?;
        Ok(())
    }

    pub(crate) fn restart(&mut self, i: usize) -> Result<(), Error> {
        self.members[i] = self.spawn(i)?;
        Ok(())
    }
}

/// Makes one change to the cluster by applying a receiver resource of about `bytes` bytes.
pub(crate) async fn change(
    operator: &mut Operator,
    name: String,
    value: u64,
    bytes: usize,
) -> Result<ApplyReply, tonic::Status> {
    let head = format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: {name}}}\nspec: {{webhook: \
         {{url: \"http://127.0.0.1:9/{value:020}"
    );
    let text = format!("{head}{}\"}}}}\n", "x".repeat(bytes.saturating_sub(head.len() + 5)));
    let request = ApplyRequest {
        request_id: request_id(),
        files: vec![SourceFile { name: "bench.yaml".to_owned(), text }],
        default_namespace: "default".to_owned(),
        ..ApplyRequest::default()
    };
    operator.call(async |mut c| c.apply(request.clone()).await).await
}
