//! Sends queries to servers with the query API of Prometheus, and limits how many are in flight.
//!
//! Requests take the way of notifications, with the same address policy, secrets, proxy and TLS.
//! Unlike receivers, a source is asked many times a second, so its connections stay open.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use probity_proto::text::printable;
use probity_proto::times::SECOND_US;
use probity_proto::v1::DataSourceSpec;
use probity_rpc::redact::Redactor;
use prost::Message;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};

use super::answer::{self, Failure, FailureKind, Series};
use super::grid::Grid;
use crate::dates;
use crate::egress::{Egress, cause, encode, read_limited};
use crate::notify::http_endpoint::HttpEndpoint;
use crate::notify::receiver_secrets::Reader;
use crate::notify::receivers::{HttpAddress, Key, Url};
use crate::secrets::Secrets;
use crate::tasks::run_blocking;

/// Limit for one answer: about a million samples. A range with more is read in parts.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// The server is asked to give up after this time, and the range is then read in parts.
const SERVER_TIMEOUT: Duration = Duration::from_secs(20);
const TIMEOUT: Duration = Duration::from_secs(25);
/// How long a source is used before its secrets are read again.
const REUSE_FOR: Duration = Duration::from_secs(10);
/// Limit for the sources whose connections are kept.
const SOURCES_MAX: usize = 64;
/// A read of the present that has no turn within this time fails.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// What a read is for. Each purpose has its own limits, so that history never delays an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    Present,
    History,
}

impl Purpose {
    /// How many reads can run for one server and namespace. A read sends one query at a time.
    const fn per_server_max(self) -> usize {
        match self {
            Purpose::Present => 8,
            Purpose::History => 2,
        }
    }

    /// How many reads can run for all servers together.
    const fn total_max(self) -> usize {
        match self {
            Purpose::Present => 128,
            Purpose::History => 8,
        }
    }
}

/// The way to all sources. Clones share connections and limits.
#[derive(Clone)]
pub(crate) struct Client(Arc<Shared>);

type Opened = (Instant, Arc<OnceCell<Arc<Server>>>);

struct Shared {
    secrets: Secrets,
    egress: Egress,
    /// By namespace and encoded source.
    servers: Mutex<HashMap<(String, Vec<u8>), Opened>>,
    /// By namespace and URL. An entry lives while a read has or awaits a turn.
    queues: Mutex<HashMap<(String, String, Purpose), Weak<Semaphore>>>,
    present: Arc<Semaphore>,
    history: Arc<Semaphore>,
}

/// Debug output must not show secrets.
impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Client {
    pub(crate) fn new(secrets: Secrets, egress: Egress) -> Client {
        Client(Arc::new(Shared {
            secrets,
            egress,
            servers: Mutex::default(),
            queues: Mutex::default(),
            present: Arc::new(Semaphore::new(Purpose::Present.total_max())),
            history: Arc::new(Semaphore::new(Purpose::History.total_max())),
        }))
    }

    /// Evaluates a query at the server's present time, and returns the value of each series.
    /// The error is for people, and has no secrets.
    pub(crate) async fn instant(
        &self,
        namespace: &str,
        source: &DataSourceSpec,
        query: &str,
    ) -> Result<Vec<f64>, String> {
        let series = self.ask_now(namespace, source, query).await.map_err(|f| f.text)?;
        Ok(series.iter().filter_map(|series| Some(series.samples.last()?.value)).collect())
    }

    pub(super) async fn ask_now(
        &self,
        namespace: &str,
        source: &DataSourceSpec,
        query: &str,
    ) -> Result<Vec<Series>, Failure> {
        let _turn = self.turn(namespace, source, Purpose::Present).await?;
        self.open(namespace, source).await?.ask("query", query, "").await
    }

    /// Waits until another read may run. It may do so while the caller holds the result.
    pub(super) async fn turn(
        &self,
        namespace: &str,
        source: &DataSourceSpec,
        purpose: Purpose,
    ) -> Result<[OwnedSemaphorePermit; 2], String> {
        let own = {
            let mut queues = lock(&self.0.queues);
            queues.retain(|_, queue| queue.strong_count() > 0);
            let queue = queues.entry((namespace.to_owned(), source.url.clone(), purpose));
            let queue = queue.or_default();
            let own = queue.upgrade();
            let own = own.unwrap_or_else(|| Arc::new(Semaphore::new(purpose.per_server_max())));
            *queue = Arc::downgrade(&own);
            own
        };
        let (all, wait_max) = match purpose {
            Purpose::Present => (self.0.present.clone(), WAIT_MAX),
            Purpose::History => (self.0.history.clone(), Duration::MAX),
        };
        let both =
            async { Some([own.acquire_owned().await.ok()?, all.acquire_owned().await.ok()?]) };
        tokio::time::timeout(wait_max, both).await.ok().flatten().ok_or_else(|| {
            format!("{}: earlier queries are still running after {WAIT_MAX:?}", name_of(source))
        })
    }

    /// Returns the server of a source, with the secrets that `namespace` may use.
    pub(super) async fn open(
        &self,
        namespace: &str,
        source: &DataSourceSpec,
    ) -> Result<Arc<Server>, String> {
        let server = {
            let mut servers = lock(&self.0.servers);
            servers.retain(|_, (opened, _)| opened.elapsed() < REUSE_FOR);
            if servers.len() >= SOURCES_MAX {
                servers.clear();
            }
            let entry = servers.entry((namespace.to_owned(), source.encode_to_vec()));
            entry.or_insert_with(|| (Instant::now(), Arc::default())).1.clone()
        };
        server.get_or_try_init(|| self.connect(namespace, source)).await.cloned()
    }

    async fn connect(
        &self,
        namespace: &str,
        source: &DataSourceSpec,
    ) -> Result<Arc<Server>, String> {
        let (name, hidden) = (name_of(source), Redactor::default());
        let Shared { secrets, egress, .. } = &*self.0;
        let url = Url::Open(format!("{}/api/v1/", source.url.trim_end_matches('/')));
        let address = HttpAddress {
            key: Key::of(source.auth.as_ref()),
            tls: source.tls.as_ref(),
            ..HttpAddress::new(url, source.proxy.as_ref())
        };
        let prepare = async {
            let reader = Reader { secrets, egress, namespace, hidden: &hidden };
            let endpoint = reader.http(address).await?;
            let url: reqwest::Url =
                endpoint.url.parse().map_err(|e| format!("invalid URL: {e}"))?;
            endpoint.egress.check(&url).await?;
            let http = endpoint.egress.client(0, &endpoint.tls)?.timeout(TIMEOUT);
            let http = http.pool_max_idle_per_host(Purpose::Present.per_server_max()).build();
            Ok::<_, String>((endpoint, http.map_err(|e| cause(&e))?))
        };
        let (endpoint, http) = prepare.await.map_err(|e| format!("{name}: {}", hidden.text(e)))?;
        Ok(Arc::new(Server { name, endpoint, http, tenant: source.tenant.clone(), hidden }))
    }
}

/// The host and port of a source, for messages.
fn name_of(source: &DataSourceSpec) -> String {
    let url = reqwest::Url::parse(&source.url).ok();
    url.map_or_else(|| "the source".to_owned(), |url| url.origin().ascii_serialization())
}

/// Converts the dates of samples to the log times of a ledger.
fn in_log_time(mut all: Vec<Series>, ahead_us: i64) -> Vec<Series> {
    for sample in all.iter_mut().flat_map(|series| &mut series.samples) {
        sample.at_us = sample.at_us.saturating_add(ahead_us);
    }
    all
}

/// A source whose secrets were read.
pub(super) struct Server {
    name: String,
    endpoint: HttpEndpoint,
    http: reqwest::Client,
    tenant: String,
    hidden: Redactor,
}

impl Server {
    /// Evaluates a query at one time.
    pub(super) async fn at(&self, query: &str, at_us: i64) -> Result<Vec<Series>, Failure> {
        let ahead_us = dates::ahead_us();
        let time = format!("&time={}", (at_us - ahead_us) / SECOND_US);
        Ok(in_log_time(self.ask("query", query, &time).await?, ahead_us))
    }

    /// Evaluates a query at the end of each step.
    pub(super) async fn over(&self, query: &str, grid: Grid) -> Result<Vec<Series>, Failure> {
        let ahead_us = dates::ahead_us();
        let [start, end, step] = [grid.start(1) - ahead_us, grid.until_us - ahead_us, grid.step_us]
            .map(|t| t / SECOND_US);
        let times = format!("&start={start}&end={end}&step={step}");
        Ok(in_log_time(self.ask("query_range", query, &times).await?, ahead_us))
    }

    async fn ask(&self, path: &str, query: &str, times: &str) -> Result<Vec<Series>, Failure> {
        let form = format!("query={}{times}&timeout={}", encode(query), SERVER_TIMEOUT.as_secs());
        self.post(path, form).await.map_err(|Failure { kind, text }| {
            let text = format!("{}: {}", self.name, printable(&self.hidden.text(text)));
            Failure { kind, text }
        })
    }

    async fn post(&self, path: &str, form: String) -> Result<Vec<Series>, Failure> {
        let request = self.http.post(format!("{}{path}", self.endpoint.url));
        let mut request = self.endpoint.authorize(request);
        if !self.tenant.is_empty() {
            request = request.header("x-scope-orgid", &self.tenant);
            request = request.header("thanos-tenant", &self.tenant);
        }
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let describe = |error: reqwest::Error| {
            if error.is_timeout() {
                return "no answer in time".to_owned();
            }
            cause(&error.without_url())
        };
        let mut response = request.body(form).send().await.map_err(describe)?;
        let read = read_limited(&mut response, ANSWER_BYTES_MAX).await;
        let Some(body) = read.map_err(describe)? else {
            let text = format!("the answer is larger than {} MiB", ANSWER_BYTES_MAX >> 20);
            return Err(Failure { kind: FailureKind::TooLarge, text });
        };
        let (status, hidden) = (response.status(), self.hidden.clone());
        let parse = move || answer::parse(status, &body, &|text| hidden.text(text));
        run_blocking(parse).await.map_err(|e| e.to_string())?
    }
}
