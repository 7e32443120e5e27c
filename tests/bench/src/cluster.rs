//! A cluster of three coordinators as real processes.

use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use probity_rpc::client::{Operator, request_id};
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::{ApplyReply, ApplyRequest, ReadRequest, SourceFile};
use serde_json::Value;
use tempfile::TempDir;

use crate::network::Network;

type Error = Box<dyn std::error::Error>;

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
    network: Network,
    files: Box<probity_test_support::Cluster>,
    pub(crate) members: Vec<Process>,
    pub(crate) servers: Vec<String>,
}

impl Cluster {
    /// Starts a cluster in plain text.
    pub(crate) async fn start(probity: &Path) -> Result<Cluster, Error> {
        Cluster::start_with(probity, false, Network::Loopback)
    }

    /// Starts a cluster with mutual TLS.
    pub(crate) async fn start_secure(probity: &Path) -> Result<Cluster, Error> {
        Cluster::start_with(probity, true, Network::Loopback)
    }

    /// Starts a cluster on `network`. Beyond loopback it must use TLS.
    pub(crate) fn start_on(probity: &Path, network: &Network) -> Result<Cluster, Error> {
        Cluster::start_with(probity, network.is_wide(), network.clone())
    }

    fn start_with(probity: &Path, is_secure: bool, network: Network) -> Result<Cluster, Error> {
        let dir = tempfile::tempdir()?;
        std::fs::create_dir(dir.path().join("secrets"))?;
        let mut builder = probity_test_support::Cluster::builder(dir.path())
            .program(probity)
            .members(3)
            .hosts((0..3).map(|i| network.address(i)));
        if is_secure {
            builder = builder.tls(&[]);
        }
        let files = Box::new(builder.prepare());
        let mut cluster =
            Cluster { dir, network, members: Vec::new(), servers: files.addresses(), files };
        for i in 0..3 {
            let process = cluster.spawn(i)?;
            cluster.members.push(process);
        }
        cluster.files.init();
        Ok(cluster)
    }

    fn spawn(&self, i: usize) -> Result<Process, Error> {
        let log = std::fs::File::create(self.dir.path().join(format!("c{}.log", i + 1)))?;
        let child = self
            .network
            .on(i, self.files.coordinator_command(i))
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
        self.files.client_of(name).tls_dir.map(TlsFiles::new)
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
