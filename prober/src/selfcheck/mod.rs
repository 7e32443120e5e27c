//! The self-check: does this host's own network work? While it does not, the results of probes say
//! nothing about their targets.
//!
//! By default the check requires what every probe needs: a default route over an interface that is
//! up, a gateway that answers pings, and a name server that answers. Each requirement counts only
//! after it has been met once. So a host without a default route or resolver (an air-gapped zone, a
//! container on loopback) does not fail. `reach` adds addresses that the owner chooses; the check
//! fails if none of them can be reached.
//!
//! The check does not contact the coordinators: a prober without a coordinator keeps probing, and
//! its results count (rule R9).
//!
//! `per_run` is another form of the self-check, which judges single runs instead of the prober.
//!
//! While a name server on another host answers, unanswered pings to the gateway fail nothing.

mod gateway;
pub(crate) mod per_run;
mod servers;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

pub use gateway::is_echo_reply;
use gateway::{Gateway, default_routes};
use per_run::routes::Interfaces;
use servers::{ATTEMPTS_MAX, CHECK_GAP, first_success, is_reachable, server_answers};

/// How many results can be queued for the driver.
pub(crate) const RESULTS_MAX: usize = 4;

/// Configuration of the self-check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SelfCheckConfig {
    /// Interval between self-checks. A bad run also triggers one immediately.
    pub every: Duration,
    /// How long to wait for each answer.
    pub timeout: Duration,
    /// Require a default route over an interface that is up, and a gateway that answers pings.
    pub route: bool,
    /// Require an answer from a name server of /etc/resolv.conf.
    pub resolver: bool,
    /// Addresses (host:port) to connect to over TCP. The self-check fails if none of them answers.
    /// A refused connection counts as an answer, because it shows that the network works.
    pub reach: Vec<String>,
    /// Count a failed run as missed if this host has lost the link or the resolver that it needed.
    pub per_run: bool,
}

impl Default for SelfCheckConfig {
    fn default() -> Self {
        SelfCheckConfig {
            every: Duration::from_secs(5),
            timeout: Duration::from_secs(1),
            route: true,
            resolver: true,
            reach: Vec::new(),
            per_run: false,
        }
    }
}

impl SelfCheckConfig {
    /// Disables the self-check, for a prober whose targets are on its own host.
    pub fn off() -> SelfCheckConfig {
        SelfCheckConfig { route: false, resolver: false, ..SelfCheckConfig::default() }
    }

    /// Judges each run by itself, for a prober with targets both on its own host and elsewhere.
    pub fn per_run() -> SelfCheckConfig {
        SelfCheckConfig { per_run: true, ..SelfCheckConfig::off() }
    }

    /// Whether the self-check can make the prober sick.
    pub fn is_on(&self) -> bool {
        self.route || self.resolver || !self.reach.is_empty()
    }
}

/// The result of one self-check.
#[derive(Debug)]
pub(crate) struct SelfCheckResult {
    /// When the check began.
    pub(crate) began: Instant,
    /// The error, if the check failed.
    pub(crate) failed: Option<String>,
}

/// Records which requirements of the self-check have been met at least once since the prober
/// started.
#[derive(Debug, Default)]
struct WorkedBefore {
    route: bool,
    gateway: Gateway,
    resolver: bool,
}

/// Tests this host's network repeatedly, and sends the result of each self-check to `results`. A
/// self-check starts at the configured interval, and also when `asked` is notified. Returns when
/// `stop` is cancelled.
pub(crate) async fn run(
    config: SelfCheckConfig,
    asked: Arc<Notify>,
    results: mpsc::Sender<SelfCheckResult>,
    stop: CancellationToken,
) {
    let mut worked_before = WorkedBefore::default();
    loop {
        let began = Instant::now();
        let failed = tokio::select! {
            () = stop.cancelled() => return,
            failed = check(&config, &mut worked_before) => failed,
        };
        if results.send(SelfCheckResult { began, failed }).await.is_err() {
            return;
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(CHECK_GAP) => {}
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = asked.notified() => {}
            () = tokio::time::sleep(config.every) => {}
        }
    }
}

/// Tests this host's network, and retries on failure. Returns `None` if the network works, and the
/// last error otherwise.
///
/// `worked_before` remembers which parts of the network have ever worked. For example, a missing
/// default route is only an error if the host once had one.
async fn check(config: &SelfCheckConfig, worked_before: &mut WorkedBefore) -> Option<String> {
    let mut failed = None;
    for _ in 0..ATTEMPTS_MAX {
        let began = Instant::now();
        failed = check_once(config, worked_before).await;
        failed.as_ref()?;
        // After an attempt that fails early, wait for the rest of the time-out. This gives a short
        // outage time to end.
        tokio::time::sleep(config.timeout.saturating_sub(began.elapsed())).await;
    }
    failed
}

async fn check_once(config: &SelfCheckConfig, worked_before: &mut WorkedBefore) -> Option<String> {
    if config.route {
        let interfaces = Interfaces::read();
        let up = default_route_is_up(Path::new("/"), |name| interfaces.has_link(name));
        if worked_before.route && !up {
            return Some("there is no default route over an interface that is up".to_owned());
        }
        worked_before.route |= up;
    }
    let ping = if config.route {
        worked_before.gateway.ping(Path::new("/"), config.timeout)
    } else {
        None
    };
    let servers = if config.resolver {
        probity_dns::servers_of_host().unwrap_or_default()
    } else {
        Vec::new()
    };
    let answered_by = first_success(servers.iter().map(async |server| {
        let answers = server_answers(*server, config.timeout).await;
        answers.then_some(*server)
    }))
    .await;
    // A name server on this host can answer from its cache, so only a remote one proves that the
    // network works.
    let works_beyond = answered_by.is_some_and(|server| !server.ip().is_loopback());
    if let Some(gateway) = worked_before.gateway.silent(ping, works_beyond).await {
        return Some(format!("the gateway {gateway} does not respond to pings"));
    }
    if config.resolver {
        let answers = answered_by.is_some();
        if worked_before.resolver && !answers {
            let names: Vec<String> = servers.iter().map(|s| s.ip().to_string()).collect();
            return Some(format!("none of the name servers {} responds", names.join(", ")));
        }
        worked_before.resolver |= answers;
    }
    let reached = first_success(
        config
            .reach
            .iter()
            .map(async |address| is_reachable(address, config.timeout).await.then_some(())),
    );
    if !config.reach.is_empty() && reached.await.is_none() {
        return Some(format!(
            "none of the configured addresses can be reached: {}",
            config.reach.join(", ")
        ));
    }
    None
}

/// Whether the routing tables below `root` have a default route over an interface with a link.
fn default_route_is_up(root: &Path, has_link: impl Fn(&str) -> bool) -> bool {
    default_routes(root).iter().any(|route| has_link(&route.interface))
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::net::UdpSocket;

    use super::*;

    fn has_default_route(v4: &str, v6: &str, linked: &[&str]) -> bool {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |path: &str, text: &str| {
            let path = dir.path().join(path);
            std::fs::create_dir_all(path.parent().expect("below the root")).expect("a directory");
            std::fs::write(path, text).expect("a file");
        };
        write(
            "proc/thread-self/net/route",
            &format!(
                "Iface\tDestination\tGateway \
                 \tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n{v4}"
            ),
        );
        write("proc/thread-self/net/ipv6_route", v6);
        default_route_is_up(dir.path(), |name| linked.contains(&name))
    }

    #[test]
    fn default_route_needs_an_interface_that_is_up() {
        let v4 = "eth0\t00000000\t0100000A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
                  eth0\t0000000A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n";
        let zero = "0".repeat(32);
        let v6 = |interface: &str| {
            format!(
                "{zero} 00 {zero} 00 fe800000000000000000000000000001 00000400 00000001 00000000 \
                 00000003 {interface}\n"
            )
        };
        assert!(has_default_route(v4, "", &["eth0"]));
        assert!(!has_default_route(v4, "", &["eth1"]));
        assert!(
            !has_default_route(v4.lines().nth(1).expect("a line"), "", &["eth0"]),
            "a route to a single network is not a default route"
        );
        assert!(has_default_route("", &v6("eth1"), &["eth1"]));
        assert!(
            !has_default_route("", &v6("lo"), &["lo"]),
            "the kernel's own unreachable route does not count"
        );
        assert!(!has_default_route("", "", &[]));
    }

    /// Starts a name server that answers with this code. It sends an invalid message before each
    /// answer.
    async fn spawn_name_server(code: u8) -> SocketAddr {
        let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
        let address = socket.local_addr().expect("its address");
        tokio::spawn(async move {
            let mut question = [0; 512];
            while let Ok((length, from)) = socket.recv_from(&mut question).await {
                let mut answer = question[..length].to_vec();
                let _ = socket.send_to(&[1, 2, 3], from).await;
                answer[2] |= 0x80;
                answer[3] = code;
                let _ = socket.send_to(&answer, from).await;
            }
        });
        address
    }

    #[tokio::test]
    async fn any_answer_but_servfail_counts() {
        let timeout = Duration::from_secs(5);
        assert!(server_answers(spawn_name_server(0).await, timeout).await);
        assert!(server_answers(spawn_name_server(5).await, timeout).await, "REFUSED is an answer");
        assert!(
            !server_answers(spawn_name_server(2).await, timeout).await,
            "SERVFAIL is not an answer"
        );
        let closed_port = UdpSocket::bind("127.0.0.1:0")
            .await
            .expect("a port")
            .local_addr()
            .expect("its address");
        assert!(!server_answers(closed_port, Duration::from_millis(200)).await);
    }

    #[tokio::test]
    async fn check_fails_when_no_address_can_be_reached() {
        let closed = std::net::TcpListener::bind("127.0.0.1:0")
            .expect("a port")
            .local_addr()
            .expect("its address")
            .to_string();
        let config = |reach: &[&str]| SelfCheckConfig {
            reach: reach.iter().map(|r| (*r).to_owned()).collect(),
            timeout: Duration::from_millis(200),
            ..SelfCheckConfig::off()
        };
        let mut worked_before = WorkedBefore::default();
        assert_eq!(
            check(&config(&["name.invalid:1", &closed]), &mut worked_before).await,
            None,
            "a refused connection is an answer"
        );
        let failed = check(&config(&["name.invalid:1"]), &mut worked_before).await;
        assert_eq!(
            failed.as_deref(),
            Some("none of the configured addresses can be reached: name.invalid:1")
        );
    }
}
