//! The targets and the receivers of the storm, and a record of their requests.
//!
//! The mocks share the machine with the measured processes, so they must be cheap. They search a
//! body for a few fields, and do not parse its JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpSocket};

use super::{ALERT_NAME, PAGE, PAGE_DELAYS_S, STORM};

/// How long the slow webhook takes for each request.
const SLOW_DELAY: Duration = Duration::from_secs(2);
/// How many requests the limited webhook accepts in each second.
const LIMITED_REQUESTS_MAX: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Receiver {
    Healthy,
    Slow,
    Limited,
    Slack,
    PagerDuty,
}

impl Receiver {
    pub(super) const WEBHOOKS: [Receiver; 3] = [Self::Healthy, Self::Slow, Self::Limited];
    pub(super) const ALL: [Receiver; 5] =
        [Self::Healthy, Self::Slow, Self::Limited, Self::Slack, Self::PagerDuty];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Slow => "slow",
            Self::Limited => "limited",
            Self::Slack => "slack",
            Self::PagerDuty => "pagerduty",
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Inbox {
    /// The number of accepted requests.
    pub(super) messages: usize,
    /// The number of requests that got status 429.
    pub(super) rejected: usize,
    /// When the alert of each probe first arrived.
    pub(super) firing: BTreeMap<String, f64>,
    pub(super) resolved: BTreeSet<String>,
}

/// Allows a fixed number of requests in each second of the clock.
#[derive(Debug, Default)]
struct RateLimit {
    second: u64,
    requests: usize,
}

impl RateLimit {
    fn admit(&mut self, second: u64) -> bool {
        if second != self.second {
            *self = RateLimit { second, requests: 0 };
        }
        self.requests += 1;
        self.requests <= LIMITED_REQUESTS_MAX
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum Targets {
    #[default]
    Working,
    Broken,
}

/// The state of all mocks. Times are in seconds since 1970.
#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) targets: Targets,
    /// The probes that have run.
    pub(super) probes: BTreeSet<String>,
    pub(super) first_failure_s: Option<f64>,
    /// The `startsAt` of each probe's alert.
    pub(super) fired: BTreeMap<String, f64>,
    inboxes: [Inbox; Receiver::ALL.len()],
    limit: RateLimit,
}

impl Seen {
    pub(super) fn inbox(&self, receiver: Receiver) -> &Inbox {
        &self.inboxes[receiver as usize]
    }

    fn respond_to_probe(&mut self, probe: &str) -> StatusCode {
        if self.targets == Targets::Working {
            self.probes.insert(probe.to_owned());
            return StatusCode::OK;
        }
        let page = probe.strip_prefix(PAGE).and_then(|n| n.parse::<usize>().ok());
        if let Some(delay_s) = page.and_then(|n| PAGE_DELAYS_S.get(n))
            && self.first_failure_s.is_none_or(|first_s| now_s() < first_s + *delay_s as f64)
        {
            return StatusCode::OK;
        }
        self.first_failure_s.get_or_insert_with(now_s);
        StatusCode::INTERNAL_SERVER_ERROR
    }

    fn respond_to_message(&mut self, receiver: Receiver, body: &str) -> StatusCode {
        let inbox = &mut self.inboxes[receiver as usize];
        if receiver == Receiver::Limited && !self.limit.admit(now_s() as u64) {
            inbox.rejected += 1;
            return StatusCode::TOO_MANY_REQUESTS;
        }
        inbox.messages += 1;
        match receiver {
            Receiver::Healthy | Receiver::Slow | Receiver::Limited => {
                self.record_alert(receiver, body);
                StatusCode::OK
            }
            Receiver::Slack => {
                record_names(inbox, body);
                StatusCode::OK
            }
            Receiver::PagerDuty => {
                record_names(inbox, body);
                StatusCode::ACCEPTED
            }
        }
    }

    /// Records the one alert in a webhook's body. Probity and Alertmanager use the same keys.
    fn record_alert(&mut self, receiver: Receiver, body: &str) {
        let Some((_, alert)) = body.split_once(r#""labels":"#) else { return };
        let Some(probe) = string_after(alert, r#""probe":""#) else { return };
        if string_after(alert, r#""alertname":""#) != Some(ALERT_NAME) {
            return;
        }
        let inbox = &mut self.inboxes[receiver as usize];
        if string_after(body, r#""status":""#) == Some("resolved") {
            inbox.resolved.insert(probe.to_owned());
            return;
        }
        inbox.firing.entry(probe.to_owned()).or_insert_with(now_s);
        if !self.fired.contains_key(probe)
            && let Some(text) = string_after(body, r#""startsAt":""#)
            && let Ok(at) = text.parse::<jiff::Timestamp>()
        {
            self.fired.insert(probe.to_owned(), at.as_duration().as_secs_f64());
        }
    }
}

/// Records each probe that a message for people names. Such a message can group several alerts.
fn record_names(inbox: &mut Inbox, body: &str) {
    for prefix in [STORM, PAGE] {
        for rest in body.split(prefix).skip(1) {
            let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
            if digits > 0 {
                inbox.firing.entry(format!("{prefix}{}", &rest[..digits])).or_insert_with(now_s);
            }
        }
    }
}

/// Returns the text between the first `opening` and the next quotation mark.
fn string_after<'a>(json: &'a str, opening: &str) -> Option<&'a str> {
    json.split_once(opening)?.1.split('"').next()
}

pub(super) fn now_s() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}

/// The servers. The path of a request is the name of a receiver or of a probe.
#[derive(Debug, Clone)]
pub(super) struct Mocks {
    seen: Arc<Mutex<Seen>>,
    receivers: SocketAddr,
    storm_targets: SocketAddr,
    page_targets: SocketAddr,
}

impl Mocks {
    pub(super) fn start() -> std::io::Result<Mocks> {
        let receivers = listen(Ipv4Addr::LOCALHOST)?;
        let storm_targets = listen(Ipv4Addr::LOCALHOST)?;
        // An unrelated page does not share its host with the storm.
        let page_targets = listen(Ipv4Addr::new(127, 0, 0, 2))?;
        let mocks = Mocks {
            seen: Arc::default(),
            receivers: receivers.local_addr()?,
            storm_targets: storm_targets.local_addr()?,
            page_targets: page_targets.local_addr()?,
        };
        for listener in [receivers, storm_targets, page_targets] {
            tokio::spawn(mocks.clone().serve(listener));
        }
        Ok(mocks)
    }

    pub(super) fn receiver_url(&self, receiver: Receiver) -> String {
        format!("http://{}/{}", self.receivers, receiver.name())
    }

    pub(super) fn target_url(&self, probe: &str) -> String {
        let address = if probe.starts_with(PAGE) { self.page_targets } else { self.storm_targets };
        format!("http://{address}/{probe}")
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until `is_done` or until the time limit passes.
    pub(super) async fn wait(&self, limit: Duration, is_done: impl Fn(&Seen) -> bool) {
        let deadline = Instant::now() + limit;
        while !is_done(&self.lock()) && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    async fn serve(self, listener: TcpListener) {
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                // This process can run out of files until other connections close.
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            };
            let mocks = self.clone();
            let service = service_fn(move |request| mocks.clone().respond(request));
            tokio::spawn(Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    }

    async fn respond(self, request: Request<Incoming>) -> hyper::Result<Response<Empty<Bytes>>> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let name = head.uri.path().trim_start_matches('/');
        let receiver = Receiver::ALL.into_iter().find(|receiver| receiver.name() == name);
        let text = str::from_utf8(&body).unwrap_or_default();
        let status = match receiver {
            Some(receiver) => self.lock().respond_to_message(receiver, text),
            None => self.lock().respond_to_probe(name),
        };
        if receiver == Some(Receiver::Slow) {
            tokio::time::sleep(SLOW_DELAY).await;
        }
        let mut response = Response::new(Empty::new());
        *response.status_mut() = status;
        if status == StatusCode::TOO_MANY_REQUESTS {
            let seconds = http::HeaderValue::from_static("1");
            response.headers_mut().insert(http::header::RETRY_AFTER, seconds);
        }
        Ok(response)
    }
}

/// Listens with a backlog that holds a burst of connections.
fn listen(address: Ipv4Addr) -> std::io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from((address, 0)))?;
    socket.listen(4_096)
}
