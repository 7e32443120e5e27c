//! Puts load on a coordinator: clients that read, clients that watch, and connections that send
//! nothing.

use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use probity_rpc::client::Operator;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::ReadRequest;
use tokio::sync::oneshot;
use tokio::task::LocalSet;

use crate::harness::Client;

/// How many connections one burst opens to each port of a coordinator.
const IDLE_CONNECTIONS: usize = 100;
/// How many clients read without a pause.
const READERS: usize = 4;
/// How many watch requests the test opens at once to put load on the cluster. A coordinator allows
/// 32 watches per identity. This number is lower, to leave room for the watches that verify the
/// test's results.
const WATCHERS: usize = 20;
/// The API paths that clients read and watch to put load on a coordinator. Other clients keep
/// changing the receivers during the test.
const PATHS: [&str; 4] =
    ["/api/v1/status", "/api/v1/receivers", "/api/v1/probes", "/api/v1/events"];

/// Creates clients that connect to the coordinators and have all permissions.
pub(crate) struct Crowd {
    tls: TlsFiles,
    servers: Vec<String>,
}

/// A group of clients that run until this is dropped.
pub(crate) struct Burst(#[allow(dead_code, reason = "dropping it ends them")] oneshot::Sender<()>);

/// The work of one client.
pub(crate) type Task = Pin<Box<dyn Future<Output = ()>>>;

/// Runs clients on a separate thread.
pub(crate) fn run(tasks: impl FnOnce() -> Vec<Task> + Send + 'static) -> Burst {
    let (burst, dropped) = oneshot::channel();
    std::thread::spawn(move || {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let clients = LocalSet::new();
        for task in tasks() {
            clients.spawn_local(task);
        }
        let _ = runtime.block_on(clients.run_until(dropped));
    });
    Burst(burst)
}

impl Crowd {
    pub(crate) fn new(client: &Client) -> Crowd {
        probity_rpc::crypto::install();
        let tls = TlsFiles::new(client.tls_dir.clone().expect("TLS"));
        Crowd { tls, servers: client.server.split(',').map(str::to_owned).collect() }
    }

    /// Returns a client that knows every coordinator's address. The client finds the current leader
    /// by itself.
    pub(crate) fn operator(&self) -> Operator {
        Operator::new(self.servers.clone(), Some(self.tls.clone()), Duration::from_secs(1))
    }

    /// Returns one client per coordinator. Each client knows only that coordinator's address, and
    /// does not retry failed calls.
    pub(crate) fn operators_of_one(&self) -> Vec<Operator> {
        let one = |server: &String| {
            Operator::new(vec![server.clone()], Some(self.tls.clone()), Duration::ZERO)
        };
        self.servers.iter().map(one).collect()
    }

    /// Opens connections that send nothing.
    pub(crate) fn idle_connections(&self, ports: [SocketAddr; 2]) -> Burst {
        let connections = ports.into_iter().cycle().take(2 * IDLE_CONNECTIONS);
        run(move || connections.map(|port| Box::pin(keep_silent(port)) as Task).collect())
    }

    pub(crate) fn readers(&self) -> Burst {
        let readers: Vec<Operator> = (0..READERS).map(|_| self.operator()).collect();
        run(move || (0..).zip(readers).map(|(n, o)| Box::pin(read(n, o)) as Task).collect())
    }

    pub(crate) fn watchers(&self) -> Burst {
        let watchers: Vec<Operator> = (0..WATCHERS).map(|_| self.operator()).collect();
        run(move || (0..).zip(watchers).map(|(n, o)| Box::pin(watch(n, o)) as Task).collect())
    }
}

/// Holds a connection and sends nothing. Opens another one when the coordinator closes it.
async fn keep_silent(port: SocketAddr) {
    loop {
        if let Ok(stream) = tokio::net::TcpStream::connect(port).await {
            let _ = stream.readable().await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn read(first: usize, mut operator: Operator) {
    for path in PATHS.into_iter().cycle().skip(first) {
        let request = ReadRequest { path: path.to_owned(), stale: false };
        let read = operator.read(async |mut c| c.read(request.clone()).await).await;
        tokio::time::sleep(Duration::from_millis(if read.is_ok() { 1 } else { 100 })).await;
    }
}

async fn watch(n: usize, mut operator: Operator) {
    let request = ReadRequest { path: PATHS[n % PATHS.len()].to_owned(), stale: true };
    loop {
        let watch = operator.read(async |mut c| c.watch(request.clone()).await).await;
        if let Ok(mut stream) = watch {
            while let Ok(Some(_)) = stream.message().await {}
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
