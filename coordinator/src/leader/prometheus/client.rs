//! Sends queries to servers with the query API of Prometheus, and limits how many are in flight.
//!
//! Requests take the way of notifications, with the same address policy, secrets, proxy and TLS.
//! Unlike receivers, a source is asked many times a second, so its connections stay open.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use probity_proto::secret_uses::SecretUses;
use probity_proto::v1::DataSourceSpec;
use probity_rpc::redact::Redactor;
use prost::Message;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};

use super::answer::{Failure, Found};
use super::server::{Memory, Server, name_of};
use crate::egress::Egress;
use crate::notify::receiver_secrets::Reader;
use crate::secrets::Secrets;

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
    /// How many reads can run for one server and namespace. Each has up to four open queries.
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
    memory: Memory,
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
            memory: Memory::default(),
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
        let Found { series, partial } =
            self.ask_now(namespace, source, query).await.map_err(|f| f.text)?;
        if !partial.is_empty() {
            return Err(format!("{}: the response may lack data: {partial}", name_of(source)));
        }
        Ok(series.iter().filter_map(|series| Some(series.samples.last()?.value)).collect())
    }

    pub(super) async fn ask_now(
        &self,
        namespace: &str,
        source: &DataSourceSpec,
        query: &str,
    ) -> Result<Found, Failure> {
        let _turn = self.turn(namespace, source, Purpose::Present).await?;
        self.open(namespace, source).await?.now(query).await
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
        let hidden = Redactor::default();
        let Shared { secrets, egress, memory, .. } = &*self.0;
        let uses = SecretUses::of_data_source(source);
        let reader = Reader { secrets, egress, namespace, hidden: &hidden, uses: &uses };
        let server = Server::open(&reader, source, memory, Purpose::Present.per_server_max()).await;
        server
            .map(Arc::new)
            .map_err(|error| format!("{}: {}", name_of(source), hidden.text(error.to_string())))
    }
}
