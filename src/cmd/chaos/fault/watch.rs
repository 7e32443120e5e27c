//! Connects to an address or pings a host again and again, so that a person sees what a fault does.
//! For a fault in a container, this happens in the network of the container.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use probity_host_faults::in_network_of;
use probity_scenario::host::Container;
use serde_json::{Value, json};
use surge_ping::{Client, Config, ICMP, PingIdentifier, PingSequence};

use crate::render::cells::seconds;

/// How long an attempt waits for an answer. The limit is needed because a fault can hold back all
/// packets.
const TIMEOUT: Duration = Duration::from_secs(3);
/// One attempt sends this many pings, so that it can show a loss of a few percent.
const PINGS: u16 = 50;
const PING_INTERVAL: Duration = Duration::from_millis(4);

/// Splits `HOST:PORT` or `HOST`.
pub(super) fn parse(target: &str) -> Result<(&str, Option<u16>), String> {
    if target.parse::<IpAddr>().is_ok() {
        return Ok((target, None));
    }
    match target.rsplit_once(':').map(|(host, port)| (host, port.parse::<u16>())) {
        Some((host, Ok(port @ 1..))) => Ok((host.trim_matches(['[', ']']), Some(port))),
        None if !target.is_empty() => Ok((target, None)),
        _ => Err(format!("invalid address {target:?}: expected HOST:PORT, or HOST for pings")),
    }
}

/// The result of one attempt to reach the `--watch` host, with a TCP connection or a series of
/// pings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Attempt {
    Connected { took: Duration },
    Pinged { median: Option<Duration>, lost: usize },
    Failed { action: &'static str, took: Duration, error: String },
}

fn connect(address: SocketAddr) -> io::Result<Attempt> {
    let begin = Instant::now();
    TcpStream::connect_timeout(&address, TIMEOUT)?;
    Ok(Attempt::Connected { took: begin.elapsed() })
}

async fn ping(host: IpAddr) -> io::Result<Attempt> {
    let kind = if host.is_ipv4() { ICMP::V4 } else { ICMP::V6 };
    let client = &Client::new(&Config::builder().kind(kind).build())?;
    let one = |number: u16| async move {
        tokio::time::sleep(PING_INTERVAL * u32::from(number)).await;
        let mut pinger = client.pinger(host, PingIdentifier(std::process::id() as u16)).await;
        let (packet, took) = pinger.timeout(TIMEOUT).ping(PingSequence(number), &[]).await.ok()?;
        probity_prober::selfcheck::is_echo_reply(&packet).then_some(took)
    };
    let mut times: Vec<Duration> =
        join_all((0..PINGS).map(one)).await.into_iter().flatten().collect();
    times.sort();
    let (median, lost) = (times.get(times.len() / 2).copied(), usize::from(PINGS) - times.len());
    Ok(Attempt::Pinged { median, lost })
}

impl Attempt {
    /// Connects once, or sends one series of pings.
    pub(super) fn make(target: &str, container: Option<&Container>) -> Attempt {
        let (host, port) = parse(target).unwrap_or((target, None));
        let begin = Instant::now();
        let attempt = in_network_of(container, || {
            let address = (host, port.unwrap_or(0)).to_socket_addrs()?.next();
            let address = address.ok_or_else(|| io::Error::other("the name has no address"))?;
            if port.is_some() {
                return connect(address);
            }
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(ping(address.ip()))
        });
        let action = if port.is_some() { "connect" } else { "ping" };
        attempt.unwrap_or_else(|e| Attempt::Failed {
            action,
            took: begin.elapsed(),
            error: e.to_string(),
        })
    }

    pub(super) fn text(&self) -> String {
        let time = |took: &Duration| seconds(took.as_secs_f64());
        match self {
            Attempt::Connected { took } => format!("connect {}", time(took)),
            Attempt::Pinged { median: None, .. } => format!("all {PINGS} pings lost"),
            Attempt::Pinged { median: Some(took), lost } => {
                format!("ping {}, {lost} of {PINGS} lost", time(took))
            }
            Attempt::Failed { action, took, error } => {
                format!("{action} failed after {}: {error}", time(took))
            }
        }
    }

    pub(super) fn json(&self) -> Value {
        match self {
            Attempt::Connected { took } => json!({"seconds": took.as_secs_f64(), "error": null}),
            Attempt::Pinged { median, lost } => {
                let seconds = median.map(|took| took.as_secs_f64());
                json!({"seconds": seconds, "error": null, "pings": PINGS, "lost": lost})
            }
            Attempt::Failed { took, error, .. } => {
                json!({"seconds": took.as_secs_f64(), "error": error})
            }
        }
    }
}
