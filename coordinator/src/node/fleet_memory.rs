//! What the leader keeps in memory about the probers: their last heartbeats, and the streams to
//! wake when a desired set changes.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use probity_core::desired::Touched;
use probity_proto::v1::{Heartbeat, Pod};
use prost::Message;
use tokio::sync::Notify;

/// Limits for the pods that one prober announces. Kubernetes runs at most 110 on a node by default,
/// with about 300 bytes of labels each.
const PODS_MAX: usize = 512;
const PODS_BYTES_MAX: usize = 256 << 10;

/// The last heartbeat of a prober.
#[derive(Debug, Clone)]
pub struct LastHeartbeat {
    /// When the heartbeat arrived.
    pub at: Instant,
    /// The numbers that the prober reported about itself.
    pub heartbeat: Heartbeat,
    /// The pods that the prober announced most recently.
    pub pods: Arc<[Pod]>,
}

/// What the leader keeps in memory about the probers.
#[derive(Debug, Default)]
pub(crate) struct FleetMemory {
    heard: Mutex<HashMap<String, LastHeartbeat>>,
    grace_from: Mutex<Option<Instant>>,
    /// For each prober, the handles that wake its streams when its desired set changes. Each stream
    /// has one handle, so the limit on streams also limits this map.
    listeners: Mutex<HashMap<String, Vec<Arc<Notify>>>>,
}

/// A subscription to the desired set of one prober. It wakes the waiting task when that set may
/// have changed.
#[derive(Debug)]
pub(crate) struct Listener<'a> {
    memory: &'a FleetMemory,
    prober: String,
    notify: Arc<Notify>,
}

impl Listener<'_> {
    pub(crate) async fn notified(&self) {
        self.notify.notified().await;
    }
}

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        if let Ok(mut listeners) = self.memory.listeners.lock()
            && let Some(of_prober) = listeners.get_mut(&self.prober)
        {
            of_prober.retain(|n| !Arc::ptr_eq(n, &self.notify));
            if of_prober.is_empty() {
                listeners.remove(&self.prober);
            }
        }
    }
}

fn limit_pods(prober: &str, pods: Vec<Pod>) -> Arc<[Pod]> {
    let (announced, mut bytes) = (pods.len(), 0);
    let fits = |pod: &Pod| {
        bytes += pod.encoded_len();
        bytes <= PODS_BYTES_MAX
    };
    let kept: Arc<[Pod]> = pods.into_iter().take(PODS_MAX).take_while(fits).collect();
    if kept.len() < announced {
        tracing::warn!(prober, announced, kept = kept.len(), "a prober announced too many pods");
    }
    kept
}

impl FleetMemory {
    pub(crate) fn record_heartbeat(&self, prober: &str, mut heartbeat: Heartbeat) {
        let announced = heartbeat.pods.take().map(|list| limit_pods(prober, list.pods));
        let mut heard = self.lock();
        let pods = announced.or_else(|| Some(heard.get(prober)?.pods.clone())).unwrap_or_default();
        heard.insert(prober.to_owned(), LastHeartbeat { at: Instant::now(), heartbeat, pods });
    }

    /// Acts as if a heartbeat of the prober had just arrived. The coordinator calls this while it
    /// is not reading the prober's stream, so that the prober does not count as silent.
    pub(crate) fn mark_alive(&self, prober: &str) {
        if let Some(heard) = self.lock().get_mut(prober) {
            heard.at = Instant::now();
        }
    }

    /// Starts the grace period of a new leader, in which the probers have time to find it.
    pub(crate) fn start_grace(&self) {
        if let (Ok(mut grace), Ok(mut heard)) = (self.grace_from.lock(), self.heard.lock()) {
            *grace = Some(Instant::now());
            heard.clear();
        }
    }

    /// When this member became leader. A prober's silence is counted from this time at the
    /// earliest.
    pub(crate) fn grace_from(&self) -> Option<Instant> {
        self.grace_from.lock().ok().and_then(|grace| *grace)
    }

    /// Returns a listener that wakes whenever the prober's desired set may have changed. To see
    /// earlier changes, the caller must read the state after this call.
    pub(crate) fn listen(&self, prober: &str) -> Listener<'_> {
        let notify = Arc::new(Notify::new());
        if let Ok(mut listeners) = self.listeners.lock() {
            listeners.entry(prober.to_owned()).or_default().push(notify.clone());
        }
        Listener { memory: self, prober: prober.to_owned(), notify }
    }

    /// Wakes the listeners of the probers whose desired sets changed.
    pub(crate) fn wake(&self, touched: &Touched) {
        let Ok(listeners) = self.listeners.lock() else { return };
        match touched {
            Touched::Everybody => listeners.values().flatten().for_each(|n| n.notify_one()),
            Touched::These(probers) => probers
                .iter()
                .filter_map(|p| listeners.get(p))
                .flatten()
                .for_each(|n| n.notify_one()),
        }
    }

    /// The last heartbeats of all probers. While the caller holds this lock, it must not call any
    /// other method of this memory.
    pub(crate) fn lock(&self) -> MutexGuard<'_, HashMap<String, LastHeartbeat>> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
