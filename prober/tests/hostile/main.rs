//! Tests how much memory the prober uses when a target is hostile. Each run must end by its
//! deadline, and report the expected failure reason. It must also stay within a fixed memory limit,
//! however much the target sends.
//!
//! These tests have a binary of their own and run one after the other, because the kernel records
//! only one peak of memory per process.

#[path = "../common/mod.rs"]
mod common;
mod http1;
mod http2;
#[cfg(feature = "http3")]
mod http3;
mod talk;

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use common::*;
use probity_prober::ProbeContext;
use probity_prober::kinds::ContextConfig;
use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::sync::{Mutex, MutexGuard};
use tokio_util::context::TokioContext;

/// How many runs each case starts at the same time.
const RUNS_AT_ONCE: u64 = 4;
/// How much memory one run may use. This includes the test server, which is in the same process.
///
/// A body takes up to 1 MiB, and its decoded copy another 1 MiB. Growing vectors can double that to
/// 4 MiB. The HTTP/2 window adds 2 MiB, which makes 6 MiB. A run that buffered without a bound
/// would exceed this limit before it timed out.
const RUN_KIB_MAX: u64 = 6 * 1024;
/// Memory limit of one run that decodes a brotli body. The brotli window takes up to 16 MiB (RFC
/// 7932, section 9.1).
const BROTLI_RUN_KIB_MAX: u64 = RUN_KIB_MAX + 16 * 1024;

/// The memory budget that the response bodies share, in the test with `MANY_RUNS` concurrent runs.
///
/// The process as a whole needs more memory than this budget. So the test allows the process:
///
/// - four times the budget, because vectors reserve more than they hold
/// - plus 256 KiB per connection, for client and server together
const BUDGET_BYTES: u64 = 4 << 20;
const MANY_RUNS: u64 = 200;
const MANY_RUNS_KIB_MAX: u64 = 4 * BUDGET_BYTES / 1024 + MANY_RUNS * 256;

static PROCESS_LOCK: Mutex<()> = Mutex::const_new(());

/// Runs probes of hostile targets. Only one bench exists at a time in this process.
struct Bench {
    context: Arc<ProbeContext>,
    problems: std::sync::Mutex<Vec<String>>,
    _lock: MutexGuard<'static, ()>,
}

/// Fails the test if any test case has recorded a problem. The failure comes only at the end, so
/// that one message lists the problems of all cases.
impl Drop for Bench {
    fn drop(&mut self) {
        let problems = self.problems.lock().expect("the lock is not poisoned");
        assert!(std::thread::panicking() || problems.is_empty(), "{}", problems.join("\n"));
    }
}

impl Bench {
    async fn new() -> Bench {
        Bench::with_secrets(None).await
    }

    /// Creates a test bench in which the response bodies of all runs share a memory budget of
    /// `bytes`. The first 64 KiB of each run do not count against the budget.
    async fn with_budget(bytes: u64) -> Bench {
        let mut bench = Bench::new().await;
        let config = ContextConfig {
            address_policy: AddressPolicy::Anywhere,
            bodies_bytes_max: Some(bytes),
            ..ContextConfig::default()
        };
        bench.context = Arc::new(ProbeContext::new(config));
        bench
    }

    async fn with_secrets(secrets: Option<&std::path::Path>) -> Bench {
        let lock = PROCESS_LOCK.lock().await;
        let context =
            context_with(probity_prober::policy::AddressPolicy::Anywhere, secrets.map(Into::into));
        Bench { context: Arc::new(context), problems: std::sync::Mutex::default(), _lock: lock }
    }

    /// Probes a hostile target several times at once. Each run must fail with this reason, and its
    /// message must contain `message`.
    async fn probe(&self, name: &str, spec: &str, reason: Reason, message: &str) {
        self.probe_within(RUN_KIB_MAX, name, spec, reason, message).await;
    }

    async fn probe_within(
        &self,
        kib_max: u64,
        name: &str,
        spec: &str,
        reason: Reason,
        message: &str,
    ) {
        let spec = if spec.contains("timeout:") {
            spec.to_owned()
        } else {
            format!("timeout: 1s\n{spec}")
        };
        let before = reset_peak_memory();
        let runs = (0..RUNS_AT_ONCE).map(|number| {
            let (context, spec) = (self.context.clone(), spec.clone());
            let run = async move { probe_in(&context, &spec).await };
            if ends_at_timeout(reason) {
                LANES[number as usize].spawn(run)
            } else {
                tokio::spawn(run)
            }
        });
        // The limit is generous because the machine may be busy. It only catches runs that never
        // end.
        let results =
            tokio::time::timeout(Duration::from_secs(60), futures_util::future::try_join_all(runs))
                .await
                .unwrap_or_else(|_| panic!("{name} did not end"))
                .expect("no run panics");
        let cost = status_kib("VmHWM:").saturating_sub(before);
        println!("{name}: {cost} KiB for {RUNS_AT_ONCE} runs");
        let mut problems = self.problems.lock().expect("the lock is not poisoned");
        if cost > RUNS_AT_ONCE * kib_max {
            problems.push(format!("{name}: {cost} KiB"));
        }
        for result in results {
            if result.reason != reason || !result.message.contains(message) {
                problems.push(format!(
                    "{name}: {:?}: {:?}, expected {reason:?}: {message:?}",
                    result.reason, result.message
                ));
                break;
            }
        }
    }
}

/// Resets the peak memory usage to the current usage (proc(5)), and returns it in KiB.
fn reset_peak_memory() -> u64 {
    std::fs::write("/proc/self/clear_refs", "5").expect("the kernel takes it");
    status_kib("VmHWM:")
}

/// Reads a value in KiB from the status of this process.
fn status_kib(name: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux");
    let line = status.lines().find(|l| l.starts_with(name)).expect("the line");
    line.split_whitespace().nth(1).expect("a number").parse().expect("a number")
}

/// Starts a runtime with one thread.
fn start_thread() -> Runtime {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(1).enable_all().build().expect("a runtime")
}

/// Single-threaded runtimes, one for each run that is expected to time out.
///
/// If these runs shared a thread, they would keep each other waiting. The prober would then blame
/// its own overload instead of the target, and the test would not see a time-out.
static LANES: LazyLock<Vec<Runtime>> =
    LazyLock::new(|| (0..RUNS_AT_ONCE).map(|_| start_thread()).collect());

fn ends_at_timeout(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::DnsTimeout
            | Reason::DnsUnsolicited
            | Reason::TlsTimeout
            | Reason::ResponseTimeout
            | Reason::TransferTimeout
    )
}

/// Starts a server on a separate thread, just as a real target runs on another host. A server that
/// shared a thread with the runs would delay them. The prober would then count these runs as
/// missed, with the reason `overloaded`.
async fn on_server_thread<T>(start: impl Future<Output = T>) -> T {
    static SERVERS: LazyLock<Runtime> = LazyLock::new(start_thread);
    TokioContext::new(start, SERVERS.handle().clone()).await
}

/// Starts a TCP server. `handler` serves each connection.
async fn serve<F, Fut>(handler: F) -> SocketAddr
where
    F: Fn(TcpStream, SocketAddr) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    on_server_thread(common::serve(handler)).await
}

/// Starts a server that waits for data, then sends `head`, and then `repeated` again and again.
async fn serve_endless(
    head: impl Into<Vec<u8>>,
    repeated: impl Into<Vec<u8>>,
    pause: Duration,
) -> SocketAddr {
    let (head, repeated) = (leaked(head.into()), leaked(repeated.into()));
    serve(move |mut stream, _| async move {
        read_some(&mut stream).await;
        send_repeatedly(stream, head, repeated, pause).await;
    })
    .await
}

/// Starts a server that speaks first, without waiting for a request. It sends `head` as soon as a
/// client connects, and then sends `repeated` again and again.
async fn serve_endless_first(
    head: impl Into<Vec<u8>>,
    repeated: impl Into<Vec<u8>>,
    pause: Duration,
) -> SocketAddr {
    let (head, repeated) = (leaked(head.into()), leaked(repeated.into()));
    serve(move |stream, _| send_repeatedly(stream, head, repeated, pause)).await
}

/// Waits for data. From an HTTP/2 client it waits for the request, because frames for a stream that
/// is not open yet would be a protocol error of their own.
async fn read_some(stream: &mut TcpStream) {
    let mut received = Vec::with_capacity(4_096);
    while stream.read_buf(&mut received).await.is_ok_and(|n| n > 0)
        && http2::lacks_request(&received)
    {}
}

async fn send_repeatedly(
    stream: TcpStream,
    head: &'static [u8],
    repeated: &'static [u8],
    pause: Duration,
) {
    let (mut reading, mut writing) = stream.into_split();
    // Received data is read and ignored, so that the client never blocks on a full buffer.
    let listening = tokio::spawn(async move {
        let mut buffer = [0; 16 * 1024];
        while reading.read(&mut buffer).await.is_ok_and(|n| n > 0) {}
    });
    let _ = writing.write_all(head).await;
    while !repeated.is_empty() && writing.write_all(repeated).await.is_ok() {
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }
    let _ = listening.await;
}

/// Leaks `bytes`, so that a test server can use them until the process ends. The leak is harmless,
/// because each test starts only a few servers.
fn leaked(bytes: Vec<u8>) -> &'static [u8] {
    Vec::leak(bytes)
}

const NO_PAUSE: Duration = Duration::ZERO;
const ONE_SECOND: Duration = Duration::from_secs(1);
