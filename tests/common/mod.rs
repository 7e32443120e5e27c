//! Test helpers that start real processes on free ports, and operate those processes as a user
//! would. A process is always stopped by its process id.

#![allow(dead_code, unreachable_pub, reason = "each test file uses its share of it")]

pub mod cgroup;
pub mod collector;
pub mod crowd;
pub mod group;
pub mod net;
pub mod ports;
pub mod small;
pub mod smtp;
pub mod strict;

use std::io::Read;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

pub use ports::free_ports;

/// How long a test waits for an event before it fails. The limit is generous, because no test
/// measures speed.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A line for the configuration of a prober. Without it, the prober contacts the gateway and the
/// name servers of this host. In some clouds, the name server is the metadata service.
pub const NO_SELF_CHECK: &str = "selfCheck: {route: false, resolver: false}\n";

/// Waits until no other test that keeps the processors busy is running. Such a test holds the
/// result until it ends. Tests that mostly wait run beside it.
pub fn take_processors() -> MutexGuard<'static, ()> {
    static PROCESSORS: Mutex<()> = Mutex::new(());
    PROCESSORS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the `probity` command without the settings of the caller's environment.
pub fn probity(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_probity"));
    for name in [
        "PROBITY_SERVER",
        "PROBITY_TLS_DIR",
        "PROBITY_NAMESPACE",
        "PROBITY_CONTEXT",
        "PROBITY_TOKEN",
        "OTEL_EXPORTER_OTLP_ENDPOINT",
        "RUST_LOG",
    ] {
        command.env_remove(name);
    }
    command.env("XDG_CONFIG_HOME", "/nowhere");
    command.args(args).stdin(Stdio::null());
    command
}

/// Returns a command in which `outer`, such as `ip netns exec HOST`, runs `inner`. The command
/// keeps the environment of `inner`.
pub fn inside(mut outer: Command, inner: &Command) -> Command {
    outer.arg(inner.get_program()).args(inner.get_args()).stdin(Stdio::null());
    for (key, value) in inner.get_envs() {
        match value {
            Some(value) => outer.env(key, value),
            None => outer.env_remove(key),
        };
    }
    outer
}

/// Wraps the command in a shell that limits its open files. The shell uses `exec`, so the command
/// runs with the process id of the shell.
pub fn with_open_files(max: u32, command: &Command) -> Command {
    let mut shell = Command::new("sh");
    let soft = max / 2;
    shell.args(["-c", &format!("ulimit -Sn {soft} && ulimit -Hn {max} && exec \"$@\""), "sh"]);
    inside(shell, command)
}

/// The output and the exit code of a finished command.
#[derive(Debug)]
pub struct CommandOutput {
    pub code: i32,
    pub out: String,
    pub err: String,
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> CommandOutput {
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("UTF-8");
        CommandOutput {
            code: output.status.code().unwrap_or(-1),
            out: text(output.stdout),
            err: text(output.stderr),
        }
    }
}

/// Runs a command and waits for its end.
pub fn run(args: &[&str]) -> CommandOutput {
    probity(args).output().expect("probity runs").into()
}

/// A server process. It is killed when this is dropped.
#[derive(Debug)]
pub struct Server {
    child: Child,
    /// The file that receives the server's standard output and standard error.
    log: PathBuf,
}

impl Server {
    pub fn start(args: &[&str], log: &Path) -> Server {
        Server::start_with(args, &[], log)
    }

    /// Starts a server with additional environment variables.
    pub fn start_with(args: &[&str], environment: &[(String, String)], log: &Path) -> Server {
        let mut command = probity(args);
        command.envs(environment.iter().cloned());
        Server::spawn(command, log)
    }

    pub fn spawn(mut command: Command, log: &Path) -> Server {
        let file =
            std::fs::OpenOptions::new().create(true).append(true).open(log).expect("a log file");
        let child = command
            .stdout(file.try_clone().expect("a second handle"))
            .stderr(file)
            .spawn()
            .expect("probity starts");
        Server { child, log: log.to_owned() }
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id() as i32), signal).expect("the signal is sent");
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the memory that the process uses (VmRSS), in KiB.
    pub fn memory_kib(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id()))
            .unwrap_or_default();
        let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:")).unwrap_or_default();
        line.split_whitespace().next().and_then(|n| n.parse().ok()).unwrap_or(0)
    }

    /// Kills the process, as in a crash.
    pub fn kill9(&mut self) {
        self.signal(Signal::SIGKILL);
        self.child.wait().expect("it ended");
    }

    /// Returns the exit code if the process has ended.
    pub fn ended(&mut self) -> Option<i32> {
        self.child.try_wait().expect("its state").map(|status| status.code().unwrap_or(-1))
    }

    /// Asks the process to end, waits, and returns its exit code.
    pub fn stop(&mut self) -> i32 {
        self.stop_by(Signal::SIGTERM)
    }

    /// Sends `signal` once, waits for the process to end, and returns its exit code. A second
    /// signal would end the process immediately.
    pub fn stop_by(&mut self, signal: Signal) -> i32 {
        self.signal(signal);
        let ended = wait_for("the server to end", || self.child.try_wait().expect("its state"));
        ended.code().unwrap_or(-1)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The log is deleted with the test's directory, and often has the cause of a failure.
        if std::thread::panicking()
            && let Ok(Some(status)) = self.child.try_wait()
        {
            eprintln!("a server had ended with {status}:\n{}", self.log());
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Polls until `look` returns a value. The test fails if that never happens.
pub fn wait_for<T>(what: &str, look: impl FnMut() -> Option<T>) -> T {
    poll(look).unwrap_or_else(|| panic!("waited in vain for {what}"))
}

fn poll<T>(mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let found = look();
        if found.is_some() || Instant::now() >= deadline {
            return found;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Runs `probity` commands against a cluster, with its server address and TLS files.
#[derive(Debug, Clone)]
pub struct Client {
    pub server: String,
    pub tls_dir: Option<PathBuf>,
}

impl Client {
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = probity(args);
        command.env("PROBITY_SERVER", &self.server);
        if let Some(dir) = &self.tls_dir {
            command.env("PROBITY_TLS_DIR", dir);
        }
        command
    }

    pub fn run(&self, args: &[&str]) -> CommandOutput {
        self.command(args).output().expect("probity runs").into()
    }

    /// Returns the JSON output of a command, or `None` if it failed.
    pub fn json(&self, args: &[&str]) -> Option<Value> {
        let said = self.run(&[args, &["-o", "json"]].concat());
        serde_json::from_str(&said.out).ok()
    }

    /// Waits until the output of a command fulfils `wanted`.
    pub fn wait_json(&self, what: &str, args: &[&str], wanted: impl Fn(&Value) -> bool) -> Value {
        let mut last = None;
        let found = poll(|| {
            last = self.json(args);
            last.clone().filter(&wanted)
        });
        found.unwrap_or_else(|| {
            panic!("waited in vain for {what}; the last was {}", last.unwrap_or_default())
        })
    }

    /// Runs `probity apply` on the YAML in `text`, and asserts that it succeeds.
    pub fn apply(&self, dir: &Path, text: &str) {
        let file = dir.join("applied.yaml");
        std::fs::write(&file, text).expect("a file");
        let said = self.run(&["apply", "-f", file.to_str().expect("a path")]);
        assert_eq!(said.code, 0, "{said:?}");
    }
}

/// Checks that the account of all runs has no gap and that its numbers add up.
pub fn assert_account(status: &Value) {
    let runs = &status["runs"];
    let n = |v: &Value| v.as_i64().unwrap_or(-1);
    let missed: i64 = runs["missed"].as_object().map_or(0, |m| m.values().map(n).sum());
    assert_eq!(n(&runs["unexplained"]), 0, "{runs}");
    assert_eq!(
        n(&runs["planned"]),
        n(&runs["good"]) + n(&runs["bad"]) + missed + n(&runs["pending"]),
        "{runs}"
    );
}

/// Whether an HTTP service answers at an address.
pub fn answers(address: SocketAddr) -> bool {
    use std::io::Write;
    let Ok(mut stream) = TcpStream::connect_timeout(&address, Duration::from_secs(2)) else {
        return false;
    };
    let _ = stream.set_read_timeout(Some(Duration::from_secs(2)));
    let _ = stream.write_all(b"GET / HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n");
    let mut text = String::new();
    let _ = stream.read_to_string(&mut text);
    text.starts_with("HTTP/1.1 200")
}

/// Returns the response of a local service to a GET, including its headers.
pub fn answers_text(port: u16, path: &str) -> Option<String> {
    use std::io::Write;
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(10))).ok()?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: close\r\n\r\n")
        .ok()?;
    let mut text = String::new();
    stream.read_to_string(&mut text).ok()?;
    Some(text)
}

/// A webhook that stores the requests it receives.
#[derive(Debug)]
pub struct Pager {
    pub address: SocketAddr,
    pages: std::sync::Arc<std::sync::Mutex<Vec<Value>>>,
}

impl Pager {
    pub fn start() -> Pager {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("its address");
        let pages: std::sync::Arc<std::sync::Mutex<Vec<Value>>> = Default::default();
        let kept = pages.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                if let Some(page) = take_page(stream) {
                    kept.lock().expect("not poisoned").push(page);
                }
            }
        });
        Pager { address, pages }
    }

    pub fn pages(&self) -> Vec<Value> {
        self.pages.lock().expect("not poisoned").clone()
    }
}

fn take_page(mut stream: TcpStream) -> Option<Value> {
    use std::io::{BufRead, BufReader, Write};
    let mut reader = BufReader::new(stream.try_clone().ok()?);
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        if let Some(n) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = n.trim().parse().ok()?;
        }
        if line.trim().is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").ok()?;
    serde_json::from_slice(&body).ok()
}

/// Returns the YAML of a 99 % SLO for a probe, and of its alert policy. The policy fires an urgent
/// alert within seconds of an outage.
pub fn quick_slo(namespace: &str, name: &str, probe: &str) -> String {
    format!(
        r#"apiVersion: openslo/v1
kind: SLO
metadata: {{name: {name}, annotations: {{probity/namespace: {namespace}}}}}
spec:
  service: {name}
  indicator:
    metadata: {{name: good}}
    spec:
      ratioMetric:
        counter: true
        good: {{metricSource: {{type: probity, spec: {{probe: {probe}, outcome: good}}}}}}
        total: {{metricSource: {{type: probity, spec: {{probe: {probe}, unit: run}}}}}}
  timeWindow: [{{duration: 1d, isRolling: true}}]
  budgetingMethod: Occurrences
  objectives: [{{displayName: availability, target: 0.99}}]
  alertPolicies: [{{alertPolicyRef: quick}}]
---
apiVersion: probity/v1
kind: BurnRatePolicy
metadata: {{name: quick, namespace: {namespace}}}
spec: {{rules: [{{name: page, severity: page, burnRate: 14.4, long: 1m, short: 5s}}]}}
"#
    )
}
