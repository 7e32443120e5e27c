//! Opens the connections of a journey, as for any probe: with its resolver, its source address and
//! the prober's address policy. It notes how each host fared, and fails one host for a drill.

use std::time::{Duration, UNIX_EPOCH};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use probity_proto::runner::DRILLED_HOSTS_MAX;
use probity_proto::v1::{BrowserCheck, DrillMode, JourneyDetail, Reason, TlsOptions};
use probity_runner::JourneyReport;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::proxy::{self, CONNECTIONS_MAX, Dial};
use crate::net::TcpConnection;
use crate::run::{Attempt, Failure};

/// Limits the hosts that are remembered. Further ones are still connected.
const HOSTS_MAX: usize = 1_000;
/// Limits the connections whose time is remembered. With more, each host counts as asked.
const DIALS_MAX: usize = 10_000;
/// The list of hosts must fit into the details of a row.
const LIST_BYTES_MAX: usize = 2_048;
/// The time for a lookup, a connection and its handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

/// How the connections to one host fared.
enum Contact {
    Asked,
    Connected,
    /// No connection has succeeded.
    Failed(Failure),
}

/// The hosts of one run, in the order in which the browser asked for them.
pub(super) struct Hosts<'a> {
    check: &'a BrowserCheck,
    mode: DrillMode,
    /// For the requests for which the proxy speaks TLS itself.
    tls: TlsOptions,
    contacts: Vec<(String, Contact)>,
    /// The index in `contacts` of each connection, and its time in milliseconds since 1970.
    dials: Vec<(usize, u64)>,
    /// The hosts that count as asked, also those without the proxy.
    asked: Vec<String>,
}

/// The name of a host, with its port unless that is a usual one.
fn name(host: &str, port: u16) -> String {
    if matches!(port, 80 | 443) { host.to_owned() } else { format!("{host}:{port}") }
}

fn name_in(url: &str) -> Option<String> {
    let url = url::Url::parse(url).ok()?;
    Some(name(url.host_str()?, url.port_or_known_default()?))
}

impl<'a> Hosts<'a> {
    pub(super) fn new(check: &'a BrowserCheck, mode: DrillMode) -> Hosts<'a> {
        Hosts {
            check,
            mode,
            tls: TlsOptions::default(),
            contacts: Vec::new(),
            dials: Vec::new(),
            asked: Vec::new(),
        }
    }

    /// Serves the browser until the future is dropped. It ends only if this host fails.
    pub(super) async fn serve(
        &mut self,
        run: &Attempt<'_>,
        listener: std::net::TcpListener,
    ) -> Failure {
        let (sender, mut dials) = mpsc::channel(CONNECTIONS_MAX);
        let mut proxy = std::pin::pin!(proxy::serve(listener, sender));
        let tls = &self.tls.clone();
        let mut opening = FuturesUnordered::new();
        loop {
            tokio::select! {
                error = &mut proxy => {
                    return Failure::new(Reason::ProberError, format!("the proxy failed: {error}"));
                }
                Some(dial) = dials.recv() => {
                    let name = name(&dial.host, dial.port);
                    let is_failing = name == self.check.failing_host;
                    let mode = if is_failing { self.mode } else { DrillMode::None };
                    self.note_dial(&name);
                    opening.push(async move { (name, open(run, dial, mode, tls).await) });
                }
                Some((name, contact)) = opening.next() => self.note(&name, contact),
            }
        }
    }

    fn note(&mut self, name: &str, contact: Contact) {
        if let Some((_, known)) = self.contacts.iter_mut().find(|(known, _)| known == name) {
            if !matches!(known, Contact::Connected) && !matches!(contact, Contact::Asked) {
                *known = contact;
            }
        } else if self.contacts.len() < HOSTS_MAX {
            self.contacts.push((name.to_owned(), contact));
        }
    }

    /// The host of the target, or else the first one.
    pub(super) fn own(&self) -> Option<String> {
        name_in(&self.check.base_url).or_else(|| Some(self.contacts.first()?.0.clone()))
    }

    fn note_dial(&mut self, name: &str) {
        self.note(name, Contact::Asked);
        if let Some(at) = self.contacts.iter().position(|(known, _)| known == name)
            && self.dials.len() < DIALS_MAX
        {
            self.dials.push((at, UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64));
        }
    }

    /// Decides which hosts count as asked. If all tests pass, only those of the file count: a login
    /// at the target does not show that a purchase works there. Each project has its own worker, so
    /// those tests use no connection of their setup.
    pub(super) fn note_report(&mut self, report: &JourneyReport) {
        let all_count = report.failure.is_some() || self.dials.len() == DIALS_MAX;
        let (from, until) = report.file_period_ms.unwrap_or((0, u64::MAX));
        self.dials.retain(|(_, time)| (from..=until).contains(time));
        for (at, (name, _)) in self.contacts.iter().enumerate() {
            if all_count || self.dials.iter().any(|(dialed, _)| *dialed == at) {
                self.asked.push(name.clone());
            }
        }
        let direct = report.direct_hosts.iter().filter(|asked| all_count || asked.is_of_file);
        self.asked.extend(direct.map(|asked| name(&asked.host, asked.port)));
    }

    pub(super) fn asked(&self) -> impl Iterator<Item = &str> {
        self.asked.iter().map(String::as_str)
    }

    /// The host of the probe's target, if the tests never asked for it.
    pub(super) fn unasked_target(&self) -> Option<String> {
        name_in(&self.check.base_url).filter(|own| self.asked().all(|name| name != own))
    }

    /// Whether the tests have asked for one of `ownHosts`.
    pub(super) fn has_asked_own_host(&self) -> bool {
        let mut hosts = self.asked().flat_map(|name| name.split(':').next());
        hosts.any(|host| self.check.own_hosts.iter().any(|own| own.eq_ignore_ascii_case(host)))
    }

    /// Whether a URL is on the host of the target.
    pub(super) fn is_of_target(&self, url: &str) -> bool {
        name_in(url).is_some_and(|name| Some(name) == self.own())
    }

    /// Whether a drill fails one of the hosts.
    pub(super) fn has_fault(&self) -> bool {
        !self.check.failing_host.is_empty()
    }

    /// The hosts that could never be reached, and why.
    pub(super) fn unreached(&self) -> impl Iterator<Item = (&String, &Failure)> {
        self.contacts.iter().filter_map(|(name, contact)| match contact {
            Contact::Failed(failure) => Some((name, failure)),
            Contact::Asked | Contact::Connected => None,
        })
    }

    /// A copy that never asked for its failing host shows nothing about that host.
    pub(super) fn check_fault_was_met(&self, has_failed: bool) -> Result<(), Failure> {
        let failing = &self.check.failing_host;
        if failing.is_empty() || self.contacts.iter().any(|(name, _)| name == failing) {
            return Ok(());
        }
        Err(if has_failed {
            Failure::new(Reason::RunnerError, "the journey failed before it met the fault")
        } else {
            Failure::new(Reason::Unsupported, "the journey does not ask for the host each time")
        })
    }

    /// Lists the hosts, if this run is the baseline of a drill.
    pub(super) fn list(&self) -> JourneyDetail {
        let mut detail = JourneyDetail::default();
        if self.mode != DrillMode::Baseline {
            return detail;
        }
        let own = self.own();
        let mut names: Vec<_> = self.contacts.iter().map(|(name, _)| name).collect();
        names.sort_by_key(|name| Some(*name) != own.as_ref());
        let mut bytes = 0;
        for name in names {
            bytes += name.len();
            if detail.hosts.len() < DRILLED_HOSTS_MAX && bytes <= LIST_BYTES_MAX {
                detail.hosts.push(name.clone());
            } else {
                detail.hosts_left_out += 1;
            }
        }
        detail
    }
}

async fn open(run: &Attempt<'_>, mut dial: Dial, mode: DrillMode, tls: &TlsOptions) -> Contact {
    if mode == DrillMode::Hangs {
        dial.answer.closed().await;
    }
    if mode != DrillMode::None {
        return Contact::Asked;
    }
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    let mut attempt = Attempt::new(run.context, run.net, deadline, run.span);
    let connect = async {
        let addresses = attempt.resolve(&dial.host).await?;
        let stream = attempt.connect(&addresses, dial.port).await?;
        if !dial.needs_tls {
            return Ok(TcpConnection::Plain(stream));
        }
        let stream = Box::pin(attempt.tls(stream, &dial.host, tls, &[b"http/1.1"])).await?;
        Ok(TcpConnection::Tls(Box::new(stream)))
    };
    let connected = tokio::select! {
        connected = timeout_at(deadline, connect) => connected,
        () = dial.answer.closed() => return Contact::Asked,
    };
    match connected {
        Ok(Ok(stream)) => {
            let _ = dial.answer.send(stream);
            Contact::Connected
        }
        Ok(Err(failure)) => Contact::Failed(failure),
        Err(_) => {
            let (reason, phase) = attempt.phases.timeout();
            Contact::Failed(Failure::new(reason, format!("no response in {phase}")))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use probity_otel::SpanIds;
    use probity_proto::v1::NetOptions;
    use probity_test_support::{Recorder, Response};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::run::{ContextConfig, ProbeContext};
    use probity_rpc::address::AddressPolicy;

    const GET: &str = "GET http://HOST/a?b HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    const TUNNEL: &str = "CONNECT HOST HTTP/1.1\r\n\r\n\
        GET /a?b HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";

    /// Sends a request through the proxy. Returns the answer, and why the host was not reached.
    async fn ask(request: &str, allows_loopback: bool, mode: DrillMode) -> (String, Vec<Reason>) {
        let site = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let host = site.local_addr().expect("an address").to_string();
        let echo = axum::Router::new().fallback(async |uri: http::Uri| format!("asked {uri}"));
        tokio::spawn(axum::serve(site, echo).into_future());
        let check = BrowserCheck { failing_host: host.clone(), ..BrowserCheck::default() };
        let policy = AddressPolicy::of(allows_loopback, false);
        send(&request.replace("HOST", &host), policy, Hosts::new(&check, mode)).await
    }

    async fn send(
        request: &str,
        address_policy: AddressPolicy,
        mut hosts: Hosts<'_>,
    ) -> (String, Vec<Reason>) {
        probity_rpc::crypto::install();
        let context = ProbeContext::new(ContextConfig { address_policy, ..Default::default() });
        let net = NetOptions::default();
        let run = Attempt::new(&context, &net, Instant::now(), (SpanIds::root(), false));
        let proxy = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = proxy.local_addr().expect("an address");
        let mut browser = TcpStream::connect(address).await.expect("connected");
        browser.write_all(request.as_bytes()).await.expect("sent");
        let mut answer = String::new();
        tokio::select! {
            _ = browser.read_to_string(&mut answer) => {}
            failure = hosts.serve(&run, proxy) => panic!("{failure:?}"),
        }
        (answer, hosts.unreached().map(|(_, failure)| failure.reason).collect())
    }

    #[tokio::test]
    async fn browser_reaches_a_host_unless_the_policy_or_a_drill_refuses_it() {
        for request in [GET, TUNNEL] {
            let (answer, _) = ask(request, true, DrillMode::None).await;
            assert!(answer.ends_with("asked /a?b"), "{answer}");
            let forbidden = ask(request, false, DrillMode::None).await;
            assert_eq!(forbidden, (String::new(), vec![Reason::AddressForbidden]));
            assert_eq!(ask(request, true, DrillMode::Refused).await, (String::new(), vec![]));
        }
    }

    /// Starts a site with TLS. Returns it and its certificate.
    fn start_tls_site() -> (Recorder, String) {
        probity_rpc::crypto::install();
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a pair");
        let key = rustls::pki_types::PrivateKeyDer::try_from(own.signing_key.serialize_der());
        let config = probity_rpc::crypto::server_config()
            .with_no_client_auth()
            .with_single_cert(vec![own.cert.der().clone()], key.expect("a key"));
        let config = Some(Arc::new(config.expect("a valid certificate")));
        (Recorder::listen("127.0.0.1:0", config, |_| Response::new(200, "orders")), own.cert.pem())
    }

    #[tokio::test]
    async fn https_without_a_tunnel_reaches_only_a_host_with_a_trusted_certificate() {
        let (site, certificate) = start_tls_site();
        let request = GET.replace("http://HOST", &format!("https://{}", site.address));
        let (check, policy) = (BrowserCheck::default(), AddressPolicy::of(true, false));
        let hosts = || Hosts::new(&check, DrillMode::None);
        let tls = TlsOptions { ca_pem: certificate, ..TlsOptions::default() };

        let (_, unreached) = send(&request, policy, hosts()).await;
        let (answer, _) = send(&request, policy, Hosts { tls, ..hosts() }).await;

        assert_eq!(unreached.len(), 1, "{unreached:?}");
        assert!(answer.ends_with("orders"), "{answer}");
        assert_eq!(site.count("/a?b"), 1, "{:?}", site.requests());
    }
}
