//! A real containerd with pods, started through the same interface that the kubelet uses.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use probity_test_support::skip;

use crate::harness::{Server, wait_for};
use crate::host::{sh, wait_until};

/// The address of the host on the network of the pods.
pub(crate) const GATEWAY: &str = "10.88.0.1";
/// The option that gives each container its own process ids, as in Kubernetes. The bytes are an
/// encoded protobuf message: `NamespaceOption` of the Container Runtime Interface (CRI).
const OWN_PROCESS_IDS: [u8; 2] = [2 << 3, 1];
/// The option that puts a pod on the host's network. The bytes are an encoded protobuf message:
/// `NamespaceOption` of the Container Runtime Interface (CRI).
const HOST_NETWORK: [u8; 2] = [1 << 3, 2];

pub(crate) struct Containerd {
    server: Server,
    directory: tempfile::TempDir,
    sandboxes: Vec<String>,
}

/// A pod whose container serves HTTP.
pub(crate) struct Pod {
    pub(crate) sandbox: String,
    pub(crate) container: String,
    pub(crate) address: SocketAddr,
    config: Vec<u8>,
    attempts: u8,
}

/// Encodes a field of protobuf that holds a text or a message.
fn field(number: u32, value: impl AsRef<[u8]>) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::bytes::encode(number, &value.as_ref().to_vec(), &mut bytes);
    bytes
}

impl Containerd {
    /// Starts containerd. Returns `None` if a required package is not installed.
    pub(crate) fn start() -> Option<Containerd> {
        let missing =
            sh("for p in containerd runc busybox curl; do command -v $p >&2 || echo; done");
        if !missing.is_empty() || !Path::new("/usr/lib/cni/bridge").exists() {
            skip("needs containerd, containernetworking-plugins and busybox-static");
            return None;
        }
        let directory = tempfile::tempdir().expect("a directory");
        let mut command = Command::new("unshare");
        command.args(["--pid", "--kill-child", "--mount-proc", "sh", "-c"]);
        command.arg(include_str!("containerd.sh")).current_dir(&directory);
        let server = Server::spawn(command, &directory.path().join("log"));
        let is_ready = || {
            ["the image is imported", "ImageCreate"].iter().all(|line| server.log().contains(line))
        };
        assert!(wait_until(is_ready), "{}", server.log());
        Some(Containerd { server, directory, sandboxes: Vec::new() })
    }

    pub(crate) fn socket(&self) -> String {
        self.directory.path().join("socket").display().to_string()
    }

    /// Calls the runtime with gRPC. Returns the id in its answer, or `None` after an error.
    fn try_call(&self, method: &str, request: &[u8]) -> Option<String> {
        let file = self.directory.path().join("request");
        let length = (request.len() as u32).to_be_bytes();
        std::fs::write(&file, [&[0][..], &length, request].concat()).ok()?;
        let mut curl = Command::new("curl");
        curl.args(["--http2-prior-knowledge", "-m", "60", "-H", "content-type: application/grpc"]);
        curl.args(["--noproxy", "*", "--unix-socket", &self.socket()]);
        curl.arg("--data-binary").arg(format!("@{}", file.display()));
        curl.arg(format!("http://localhost/runtime.v1.RuntimeService/{method}"));
        prost::Message::decode(curl.output().ok()?.stdout.get(5..)?).ok()
    }

    fn call(&self, method: &str, request: &[u8]) -> String {
        self.try_call(method, request).unwrap_or_else(|| panic!("{method}: {}", self.server.log()))
    }

    fn run_sandbox(&mut self, name: &str, app: &str, options: &[u8]) -> (String, Vec<u8>) {
        let config = [
            field(1, [field(1, name), field(2, name), field(3, "shop")].concat()),
            field(6, [field(1, "app"), field(2, app)].concat()),
            field(8, field(2, field(1, options))),
        ]
        .concat();
        let sandbox = self.call("RunPodSandbox", &field(1, &config));
        self.sandboxes.push(sandbox.clone());
        (sandbox, config)
    }

    /// Starts a pod in the namespace `shop`, with the label `app`.
    pub(crate) fn run_pod(&mut self, name: &str, app: &str) -> Pod {
        // Pods get their addresses one after the other.
        let address = ([10, 88, 0, 2 + self.sandboxes.len() as u8], 80).into();
        let (sandbox, config) = self.run_sandbox(name, app, &OWN_PROCESS_IDS);
        let mut pod = Pod { sandbox, container: String::new(), address, config, attempts: 0 };
        self.start_container(&mut pod);
        pod
    }

    /// Starts a pod on the network of the host. Start this pod last: it takes no address, so
    /// `run_pod` would compute wrong addresses for later pods.
    pub(crate) fn run_pod_on_host(&mut self, name: &str, app: &str) {
        self.run_sandbox(name, app, &HOST_NETWORK);
    }

    /// Starts the container of a pod, and waits until it listens.
    pub(crate) fn start_container(&self, pod: &mut Pod) {
        pod.attempts += 1;
        let config = [
            field(1, field(1, format!("web-{}", pod.attempts))),
            field(2, field(1, "test.invalid/busybox:1")),
            ["/bin/busybox", "httpd", "-f"].map(|word| field(3, word)).concat(),
            field(15, field(2, field(3, OWN_PROCESS_IDS))),
        ]
        .concat();
        let request = [field(1, &pod.sandbox), field(2, config), field(3, &pod.config)].concat();
        pod.container = self.call("CreateContainer", &request);
        self.call("StartContainer", &field(1, &pod.container));
        let listens = format!(
            "for cgroup in $(grep -ls {} /proc/[0-9]*/cgroup); do
                 grep -hs ':0050 0*:0000 0A' ${{cgroup%cgroup}}net/tcp* || true
             done",
            pod.container
        );
        wait_for("the server", || (!sh(&listens).is_empty()).then_some(()));
    }

    pub(crate) fn stop_container(&self, pod: &Pod) {
        self.call("StopContainer", &field(1, &pod.container));
    }

    pub(crate) fn stop_pod(&self, pod: &Pod) {
        self.call("StopPodSandbox", &field(1, &pod.sandbox));
    }
}

impl Drop for Containerd {
    /// Stops the pods, which removes their cgroups.
    fn drop(&mut self) {
        for sandbox in &self.sandboxes {
            self.try_call("StopPodSandbox", &field(1, sandbox));
        }
    }
}
