//! Asks the container runtime which pods run on this host, using the Container Runtime Interface
//! (CRI). The runtime also knows the labels that each pod had at its start. For a game day, the
//! leader confirms them at the API server.
//!
//! The existing CRI crates need `protoc` to build. Probity only lists pods and containers, so this
//! module declares the gRPC messages by hand, with only the fields that Probity reads.

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hyper::http::uri::PathAndQuery;
use prost::Message;
use tonic::transport::Endpoint;

/// The usual sockets of k3s, CRI-O, containerd and cri-dockerd.
const SOCKETS: [&str; 4] = [
    "/run/k3s/containerd/containerd.sock",
    "/run/crio/crio.sock",
    "/run/containerd/containerd.sock",
    "/run/cri-dockerd.sock",
];
/// How long to wait for the container runtime. The timeout is short, because a worker may ask the
/// runtime between two lease renewals, and must not miss the second one.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The kubelet has the same limit. A list has the annotations of all pods, also of ended ones.
const ANSWER_BYTES_MAX: usize = 16 << 20;
const LIST_SANDBOXES: &str = "/runtime.v1.RuntimeService/ListPodSandbox";
const LIST_CONTAINERS: &str = "/runtime.v1.RuntimeService/ListContainers";
const SANDBOX_READY: i32 = 0;
const CONTAINER_RUNNING: i32 = 1;

#[derive(Message)]
struct Sandboxes {
    #[prost(message, repeated, tag = "1")]
    items: Vec<Sandbox>,
}

#[derive(Message)]
struct Sandbox {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(message, optional, tag = "2")]
    metadata: Option<Metadata>,
    #[prost(int32, tag = "3")]
    state: i32,
    #[prost(btree_map = "string, string", tag = "5")]
    labels: BTreeMap<String, String>,
}

#[derive(Message)]
struct Metadata {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "3")]
    namespace: String,
}

#[derive(Message)]
struct Containers {
    #[prost(message, repeated, tag = "1")]
    items: Vec<Container>,
}

#[derive(Message)]
struct Container {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(string, tag = "2")]
    sandbox_id: String,
    #[prost(message, optional, tag = "3")]
    metadata: Option<Metadata>,
    #[prost(int32, tag = "6")]
    state: i32,
}

/// A pod as the runtime describes it.
#[derive(Debug)]
pub(crate) struct RuntimePod {
    /// The id of the pod's sandbox, which holds the namespaces that the pod's containers share.
    pub(crate) id: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) labels: BTreeMap<String, String>,
    /// The id and the name of each running container.
    pub(crate) containers: BTreeMap<String, String>,
}

/// Returns the container runtime's socket. Unless `given` names one, this is the first path in
/// `SOCKETS` on which a runtime listens. Of several, one with pods is preferred: Docker's
/// containerd listens too.
pub(crate) fn find_socket(given: Option<&Path>) -> Result<PathBuf, String> {
    let usual = || {
        let mut open = Vec::from(SOCKETS.map(Path::new));
        open.retain(|path| UnixStream::connect(path).is_ok());
        if open.len() > 1 {
            open.sort_by_cached_key(|path| list_pods(path).unwrap_or_default().is_empty());
        }
        open.first().copied()
    };
    given.or_else(usual).map(Path::to_owned).ok_or_else(|| {
        "no container runtime listens on a usual socket: name it with --runtime-socket, or with \
         runtimeSocket in injector.yaml"
            .to_owned()
    })
}

/// Calls a list method of the runtime with an empty request, which asks for all items.
async fn call<T: Message + Default + 'static>(
    socket: &Path,
    method: &'static str,
) -> Result<T, Box<dyn std::error::Error>> {
    let endpoint = Endpoint::from_shared(format!("unix://{}", socket.display()))?;
    let mut client = tonic::client::Grpc::new(endpoint.connect().await?)
        .max_decoding_message_size(ANSWER_BYTES_MAX);
    client.ready().await?;
    let codec = tonic_prost::ProstCodec::<(), T>::default();
    let answer = client.unary(tonic::Request::new(()), PathAndQuery::from_static(method), codec);
    Ok(answer.await.map_err(|status| status.message().to_owned())?.into_inner())
}

fn list_both(socket: &Path) -> Result<(Sandboxes, Containers), Box<dyn std::error::Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let both =
        async { tokio::try_join!(call(socket, LIST_SANDBOXES), call(socket, LIST_CONTAINERS)) };
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, both).await? })
}

/// Lists the pods that are ready.
pub(crate) fn list_pods(socket: &Path) -> Result<Vec<RuntimePod>, String> {
    // Use a new thread: `block_on` panics if the caller's thread already runs a Tokio runtime.
    let ask = || list_both(socket).map_err(|error| error.to_string());
    let answer = std::thread::scope(|scope| scope.spawn(ask).join());
    let (sandboxes, containers) =
        answer.unwrap_or_else(|_| Err("the call has panicked".to_owned())).map_err(|why| {
            format!("cannot ask the container runtime at {}: {why}", socket.display())
        })?;
    let describe = |sandbox: Sandbox| {
        let Metadata { name, namespace } = sandbox.metadata.unwrap_or_default();
        let is_own = |c: &&Container| c.sandbox_id == sandbox.id && c.state == CONTAINER_RUNNING;
        let named = |c: &Container| {
            (c.id.clone(), c.metadata.as_ref().map(|m| m.name.clone()).unwrap_or_default())
        };
        let containers = containers.items.iter().filter(is_own).map(named).collect();
        RuntimePod { id: sandbox.id, namespace, name, labels: sandbox.labels, containers }
    };
    Ok(sandboxes.items.into_iter().filter(|s| s.state == SANDBOX_READY).map(describe).collect())
}
