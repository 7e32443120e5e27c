//! Sets up the demo for `probity up --demo`. The demo has an example shop behind a fault proxy, a
//! webhook receiver that prints notifications, and the resources in `scenarios/demo.yaml`.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use probity_chaos::ProxyConfig;
use probity_chaos::proxy::ProxyAddress;
use probity_rpc::v1::SourceFile;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::Fail;
use crate::cmd::chaos::shop::{Shop, Suppliers};
use crate::render::cells::{cell, optional};
use crate::render::output::{Line, paint, print_lines, print_out};

const RESOURCES: &str = include_str!("../../../scenarios/demo.yaml");
/// The name of the fault proxy in `scenarios/demo.yaml`.
const PROXY: &str = "shop-http";
/// The demo's webhook receiver accepts a notification (a "page") of at most this many bytes.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// Finds free ports on loopback, and never returns the same port twice.
///
/// Time passes between finding a free port and using it. A second `probity up` process must not
/// choose that port meanwhile. So each port has a lock, which the kernel releases when this process
/// ends.
#[derive(Default)]
pub(crate) struct Ports {
    taken: BTreeMap<u16, std::os::fd::OwnedFd>,
    is_quiet: bool,
}

impl Ports {
    /// For ports that no person needs to know.
    pub(crate) fn unannounced() -> Ports {
        Ports { is_quiet: true, ..Ports::default() }
    }

    /// Returns the first port, starting at `wanted`, that is free for TCP and UDP. Prints a message
    /// if that port is not `wanted`.
    pub(crate) fn free(&mut self, what: &str, wanted: u16) -> Result<SocketAddr, Fail> {
        let at = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let last = wanted.saturating_add(99);
        let free = |port: u16| {
            if self.taken.contains_key(&port) {
                return None;
            }
            let lock = probity_os::reserve_port(port).ok()?;
            let is_free = TcpListener::bind(at(port)).is_ok() && UdpSocket::bind(at(port)).is_ok();
            is_free.then_some((port, lock))
        };
        let Some((port, lock)) = (wanted..=last).find_map(free) else {
            return Err(Fail::no(format!("no free port for the {what} from {wanted} to {last}")));
        };
        if port != wanted && !self.is_quiet {
            print_out!("  port {wanted} is taken: the {what} is on {port}");
        }
        self.taken.insert(port, lock);
        Ok(at(port))
    }
}

/// The addresses of the demo's services.
pub(crate) struct Demo {
    proxy: SocketAddr,
    http: SocketAddr,
    tcp: SocketAddr,
    dns: SocketAddr,
    pager: SocketAddr,
    suppliers: Suppliers,
    /// Without the permission, a ping probe would have no data and degrade the cluster.
    can_ping: bool,
}

impl Demo {
    pub(crate) fn new(ports: &mut Ports) -> Result<Demo, Fail> {
        Ok(Demo {
            can_ping: probity_prober::can_ping(),
            proxy: ports.free("shop (through the fault proxy)", 18_080)?,
            http: ports.free("shop's HTTP service", 18_070)?,
            tcp: ports.free("shop's TCP service", 18_081)?,
            dns: ports.free("shop's DNS service", 18_053)?,
            pager: ports.free("pager", 18_090)?,
            suppliers: Suppliers {
                stock: ports.free("shop's stock", 18_110)?,
                reviews: ports.free("shop's reviews", 18_120)?,
            },
        })
    }

    /// The fault proxies in front of the shop and of its suppliers. A prober runs them.
    pub(crate) fn proxies(&self) -> [ProxyConfig; 3] {
        let Suppliers { stock, reviews } = self.suppliers;
        let all = [
            ("stock", stock, self.tcp),
            ("reviews", reviews, self.tcp),
            (PROXY, self.proxy, self.http),
        ];
        all.map(|(name, listen, upstream)| ProxyConfig {
            name: name.to_owned(),
            listen: ProxyAddress::tcp(listen),
            upstream: upstream.to_string(),
        })
    }

    /// Returns `scenarios/demo.yaml`, with its default ports replaced by the ports that were
    /// chosen. It has the ping probe only if this host allows pings.
    pub(crate) fn resources(&self, web: SocketAddr) -> SourceFile {
        let addresses = [
            (18_080, self.proxy),
            (18_081, self.tcp),
            (18_053, self.dns),
            (18_090, self.pager),
            (7_600, web),
        ];
        let documents = RESOURCES.split_inclusive("\n---\n");
        let usable: String =
            documents.filter(|text| self.can_ping || !text.contains("icmp:")).collect();
        let text = addresses.iter().fold(usable, |text, (port, address)| {
            text.replace(&format!("127.0.0.1:{port}"), &address.to_string())
        });
        SourceFile { name: "scenarios/demo.yaml".to_owned(), text }
    }

    /// Starts the demo's example shop, and the webhook receiver that prints notifications. Both run
    /// until `stop` is cancelled.
    pub(crate) async fn start(
        &self,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> Result<(), Fail> {
        let mut shop = Shop::bind(self.http, self.tcp, self.dns).await?;
        shop.suppliers = Some(self.suppliers);
        let listener = tokio::net::TcpListener::bind(self.pager).await;
        let listener = listener
            .map_err(|e| Fail::no(format!("cannot listen on {} for the pager: {e}", self.pager)))?;
        tasks.spawn(shop.serve(stop.clone()));
        tasks.spawn(pager(listener, stop.clone()));
        Ok(())
    }
}

/// Whether a note of `apply` asks for a test of the demo's receiver, which this process serves.
pub(super) fn asks_for_pager_test(note: &str) -> bool {
    note.contains(&format!(
        "`{}`",
        probity_proto::suggested::test_receiver("demo-pager", "default")
    ))
}

/// A webhook receiver that prints each notification.
async fn pager(listener: tokio::net::TcpListener, stop: CancellationToken) {
    let tasks = TaskTracker::new();
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, _)) = accepted else { continue };
        let stop = stop.clone();
        tasks.spawn(async move {
            let server = hyper::server::conn::http1::Builder::new();
            tokio::select! {
                _ = server.serve_connection(TokioIo::new(stream), service_fn(take_page)) => {}
                () = stop.cancelled() => {}
            }
        });
    }
    tasks.close();
    tasks.wait().await;
}

async fn take_page(
    request: hyper::Request<hyper::body::Incoming>,
) -> Result<hyper::Response<Empty<Bytes>>, hyper::http::Error> {
    let body = Limited::new(request.into_body(), PAGE_BYTES_MAX)
        .collect()
        .await
        .map(|b| b.to_bytes())
        .unwrap_or_default();
    let printed = serde_json::from_slice(&body).map(print_page);
    hyper::Response::builder().status(if printed.is_ok() { 200 } else { 400 }).body(Empty::new())
}

/// The parts of a webhook's CloudEvent that the pager prints.
#[derive(Deserialize)]
struct Page {
    time: Option<jiff::Timestamp>,
    #[serde(default)]
    subject: String,
    data: PageData,
}

#[derive(Deserialize)]
struct PageData {
    status: String,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

fn print_page(Page { time, subject, data }: Page) {
    let clock = time.map(|time| time.strftime("%H:%M:%S").to_string()).unwrap_or_default();
    let rest = format!("  {}  {}", cell(subject), optional(&data.annotations.get("summary")));
    let word = paint(&data.status.to_uppercase());
    print_lines(&[Line::from(format!("pager {clock}  ")).then(word).then(rest)]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_processes_never_choose_the_same_port() {
        // Each `up` has its own `Ports`. Neither of them listens on its port yet.
        let (mut first, mut second) = (Ports::default(), Ports::default());

        let a = first.free("web page", 23_600).map_err(|e| e.message).expect("a port");
        let b = second.free("web page", 23_600).map_err(|e| e.message).expect("a port");

        assert_ne!(a, b);
    }

    #[test]
    fn demo_resources_are_valid_and_use_the_assigned_ports() {
        let at = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let suppliers = Suppliers { stock: at(7), reviews: at(8) };
        let demo = Demo {
            suppliers,
            proxy: at(1),
            http: at(2),
            tcp: at(3),
            dns: at(4),
            pager: at(5),
            can_ping: true,
        };
        let file = demo.resources(at(6));
        assert!(!file.text.contains(":18") && !file.text.contains(":7600"), "{}", file.text);
        let parsed = probity_resources::parse(
            &[probity_resources::SourceFile { name: file.name, text: file.text }],
            "default",
        );
        assert!(parsed.problems.is_empty(), "{:?}", parsed.problems);
        assert_eq!(parsed.resources.len(), 13);

        let text = Demo { can_ping: false, ..demo }.resources(at(6)).text;
        assert!(!text.contains("shop-ping"), "{text}");
        assert_eq!(text.matches("apiVersion").count(), 11);
    }
}
