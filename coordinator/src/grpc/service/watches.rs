//! Serves watches. A watch sends the result of a read again whenever that result changes.
//!
//! Watches with the same path and the same rights share one read, so 300 consoles cost as much as
//! one. The read is repeated only when a table behind that path changes. The number of watches is
//! limited in total, and per caller over all its connections. The total size of their results is
//! limited too.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use probity_coordinator_api::{self as api, Answer, Rights, Scope};
use probity_coordinator_node::Node;
use probity_rpc::v1::ReadReply;
use probity_server::keyed_limit::{KeyedLimit, LimitReached, Permit};
use prost::Message;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// Maximum number of watches per API client. A watch is a query that stays open and streams its new
/// results. A client that watches everything needs about ten.
const CALLER_MAX: usize = 32;
/// Maximum number of watches of all callers together.
const ALL_MAX: usize = 512;
/// Minimum pause before the coordinator repeats a query that a client is watching.
const WATCH_EVERY: Duration = Duration::from_millis(200);
/// After a watched query, the coordinator pauses for at least the query's duration times this
/// factor. For example, a query of 100 ms causes a pause of 400 ms. This leaves most of the time
/// for other work.
const WATCH_REST: u32 = 4;
/// Maximum bytes per second for sending the results of one query, summed over all clients that
/// watch the query. To stay within this rate, the coordinator sends large results less often.
const SENT_BYTES: f64 = 32e6;
/// Memory limit for the results of all watched queries together. Only the newest result of each
/// query counts. For scale: a query that lists objects returns about 1 MiB at a time.
const RESULTS_BYTES_MAX: usize = 128 << 20;

/// One result of a watched query. It is encoded once, and all clients that watch this query get the
/// same bytes.
#[derive(Debug, Clone)]
pub(crate) struct WatchResult {
    /// The result, encoded as a gRPC message and ready to send to clients.
    pub(crate) message: Bytes,
    /// The hash of the answer's body, without `asOf`. It shows whether the result has changed.
    pub(crate) digest: u64,
}

/// The newest result of a watched query, or the error that ended the watch. It is `None` until the
/// query has finished once.
pub(crate) type Latest = Option<Result<WatchResult, Status>>;
type Readings = HashMap<(String, Rights), Arc<watch::Sender<Latest>>>;

/// Wraps the JSON output of the read API in a gRPC message. Single reads and watches both use this
/// message.
pub(crate) fn read_reply(answer: &Answer) -> ReadReply {
    let as_of = &answer.as_of;
    ReadReply { json: answer.json(), index: as_of.index, as_of_us: as_of.time.as_microsecond() }
}

/// Encodes a reply as a gRPC message: a flag for compression, the length, and the message.
pub(crate) fn grpc_message(reply: &ReadReply) -> Bytes {
    let length = reply.encoded_len();
    let mut message = Vec::with_capacity(5 + length);
    message.push(0);
    message.extend(u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    reply.encode_raw(&mut message);
    message.into()
}

/// Tracks the open watches. A watch is a query that stays open and streams its new results. This
/// type limits the number of watches per client, and lets identical watches share one query.
#[derive(Debug, Clone)]
pub(crate) struct Watches {
    room: Arc<KeyedLimit<String>>,
    readings: Arc<Mutex<Readings>>,
    hasher: RandomState,
}

impl Default for Watches {
    fn default() -> Self {
        Watches {
            room: KeyedLimit::new(ALL_MAX, CALLER_MAX),
            readings: Arc::default(),
            hasher: RandomState::new(),
        }
    }
}

impl Watches {
    /// Opens a watch if the limits allow it. The watch ends when the returned permit is dropped.
    pub(crate) fn begin(&self, caller: &str) -> Result<Permit<String>, Status> {
        self.room.take(caller.to_owned()).map_err(|full| {
            Status::resource_exhausted(match full {
                LimitReached::Each(own) => format!(
                    "{caller} has {own} watches open at this \
                    coordinator, which is the limit: stop a command that runs with -w"
                ),
                LimitReached::All(all) => format!(
                    "{all} watches are open at this coordinator, which is \
                    the limit: read without -w, or try again later"
                ),
            })
        })
    }

    fn lock(&self) -> MutexGuard<'_, Readings> {
        self.readings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts to watch the API path `path`. The returned channel holds the newest response for that
    /// path. If several clients with equal rights watch one path, the coordinator queries the path
    /// once for all of them.
    pub(crate) fn follow(
        &self,
        node: &Node,
        path: &str,
        scope: &Scope,
        stop: &CancellationToken,
    ) -> watch::Receiver<Latest> {
        let key = (path.to_owned(), scope.rights().clone());
        let mut readings = self.lock();
        // Do not join a read that has failed: it is about to be removed.
        let usable =
            |latest: &&Arc<watch::Sender<Latest>>| !matches!(*latest.borrow(), Some(Err(_)));
        if let Some(latest) = readings.get(&key).filter(usable) {
            return latest.subscribe();
        }
        let (latest, first) = watch::channel(None);
        let latest = Arc::new(latest);
        readings.insert(key.clone(), latest.clone());
        drop(readings);
        let (watches, node, scope, stop) =
            (self.clone(), node.clone(), scope.for_watches(), stop.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = watches.read(&node, &key, &scope, &latest) => {}
            }
            watches.forget(&key, &latest);
        });
        first
    }

    fn forget(&self, key: &(String, Rights), latest: &Arc<watch::Sender<Latest>>) {
        let mut readings = self.lock();
        if readings.get(key).is_some_and(|known| Arc::ptr_eq(known, latest)) {
            readings.remove(key);
        }
    }

    /// Encodes `answer` for the clients that watch a query. Returns `None` if its content equals
    /// the previous result, `last`. Returns an error if the memory limit for results would be
    /// exceeded.
    fn news(&self, answer: &Answer, last: &Latest) -> Option<Result<WatchResult, Status>> {
        let digest = self.hasher.hash_one(&answer.body);
        if matches!(last, Some(Ok(last)) if last.digest == digest) {
            return None;
        }
        let message = grpc_message(&read_reply(answer));
        let held: usize = self.lock().values().map(|latest| size(&latest.borrow())).sum();
        if held - size(last).min(held) + message.len() > RESULTS_BYTES_MAX {
            return Some(Err(Status::resource_exhausted(format!(
                "the results of all watches at this coordinator would have more than {} MiB: read \
                 without -w, or select less",
                RESULTS_BYTES_MAX >> 20
            ))));
        }
        Some(Ok(WatchResult { message, digest }))
    }

    /// Queries the API path in `key`, and publishes each new result in `latest`. Repeats the query
    /// when the data may have changed. Stops after an error, or when the last client stops
    /// watching.
    async fn read(
        &self,
        node: &Node,
        key: &(String, Rights),
        scope: &Scope,
        latest: &Arc<watch::Sender<Latest>>,
    ) {
        let mut changed = node.changed();
        loop {
            changed.borrow_and_update();
            let (began, revisions) = (Instant::now(), node.revisions());
            let answer = match api::answer(node, None, &key.0, scope, api::PageSize::WATCH).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(e)) => return drop(latest.send_replace(Some(Err(e.status())))),
                Err(e) => return drop(latest.send_replace(Some(Err(e.into())))),
            };
            let rest = began.elapsed() * WATCH_REST;
            let sent = (answer.body.len() * latest.receiver_count()) as f64 / SENT_BYTES;
            let last = latest.borrow().clone();
            if let Some(news) = self.news(&answer, &last) {
                let failed = news.is_err();
                latest.send_replace(Some(news));
                if failed {
                    return;
                }
            }
            drop((answer, last));
            tokio::time::sleep(WATCH_EVERY.max(rest).max(Duration::from_secs_f64(sent))).await;
            loop {
                {
                    // No watch can join while the lock is held, so a read without watches can be
                    // removed.
                    let mut readings = self.lock();
                    if latest.receiver_count() == 0 {
                        readings.remove(key);
                        return;
                    }
                }
                if api::may_differ(&key.0, &revisions, &node.revisions()) {
                    break;
                }
                tokio::select! {
                    () = latest.closed() => {}
                    end = changed.changed() => if end.is_err() { return },
                }
            }
        }
    }
}

/// Returns the size in bytes of the encoded message in `latest`, or 0 if it holds no message.
fn size(latest: &Latest) -> usize {
    match latest {
        Some(Ok(result)) => result.message.len(),
        _ => 0,
    }
}
