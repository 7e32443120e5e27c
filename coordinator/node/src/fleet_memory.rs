//! What the leader keeps in memory about the probers: their last heartbeats, and the streams to
//! wake when a desired set changes.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_core::State;
use probity_core::desired::Touched;
use probity_proto::v1::{Heartbeat, Pod, PodList};
use prost::Message;
use tokio::sync::Notify;

use crate::trial_lines::TrialLines;

/// The most pods that the leader keeps from one prober's heartbeat. `PODS_BYTES_MAX` limits their
/// total size. Both limits are generous: by default, Kubernetes runs at most 110 pods on a node,
/// and a pod has about 300 bytes of labels.
const PODS_MAX: usize = 512;
const PODS_BYTES_MAX: usize = 256 << 10;
/// A new prober is heard before its record is committed.
const JOINING_MAX: Duration = Duration::from_secs(60);

/// The last heartbeat of a prober.
#[derive(Debug, Clone)]
pub struct LastHeartbeat {
    /// When the heartbeat arrived.
    pub at: Instant,
    /// When its stream began.
    pub connected_at: Instant,
    /// The numbers that the prober reported about itself.
    pub heartbeat: Heartbeat,
    /// The pods that the prober announced most recently.
    pub pods: Arc<[Pod]>,
}

/// What the leader keeps in memory about the probers.
#[derive(Debug, Default)]
pub struct FleetMemory {
    /// The ways to ask connected probers for a trial.
    pub trials: TrialLines,
    /// Signals that a prober may have become sick, or may have recovered.
    pub sickness_changed: Notify,
    heard: Mutex<HashMap<String, LastHeartbeat>>,
    /// The revision of the table of departed probers when `heard` was last cleaned.
    departed_revision: AtomicU64,
    grace_from: Mutex<Option<Instant>>,
    /// The wake-up signals for each prober, one for each of its open gRPC streams. A signal tells
    /// the stream's task that the prober's desired set has changed. The number of open streams is
    /// limited, so this map cannot grow without limit.
    listeners: Mutex<HashMap<String, Vec<Arc<Notify>>>>,
}

/// A subscription to the desired set of one prober. It wakes the waiting task when that set may
/// have changed.
#[derive(Debug)]
pub struct Listener<'a> {
    memory: &'a FleetMemory,
    prober: String,
    notify: Arc<Notify>,
}

impl Listener<'_> {
    /// Waits until the listener is woken.
    pub async fn notified(&self) {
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
    /// Notes a new stream of a prober, which has announced no pods yet.
    pub fn record_hello(&self, prober: &str) {
        let without_pods = Heartbeat { pods: Some(PodList::default()), ..Heartbeat::default() };
        self.record_heartbeat(prober, without_pods);
        if let Some(heard) = self.lock().get_mut(prober) {
            heard.connected_at = heard.at;
        }
    }

    /// Keeps a prober's heartbeat as its newest.
    pub fn record_heartbeat(&self, prober: &str, mut heartbeat: Heartbeat) {
        let announced = heartbeat.pods.take().map(|list| limit_pods(prober, list.pods));
        let mut heard = self.lock();
        let pods = announced.or_else(|| Some(heard.get(prober)?.pods.clone())).unwrap_or_default();
        let before = heard.get(prober).map(|last| &last.heartbeat);
        if before.is_none_or(|before| before.sent_us == 0 || before.sick != heartbeat.sick) {
            self.sickness_changed.notify_one();
        }
        let at = Instant::now();
        let connected_at = heard.get(prober).map_or(at, |last| last.connected_at);
        heard.insert(prober.to_owned(), LastHeartbeat { at, connected_at, heartbeat, pods });
    }

    /// Sets the time of the prober's last heartbeat to now. The coordinator calls this when it is
    /// waiting for a commit instead of reading the prober's heartbeats. Otherwise a healthy prober
    /// would seem dead.
    pub fn mark_alive(&self, prober: &str) {
        if let Some(heard) = self.lock().get_mut(prober) {
            heard.at = Instant::now();
        }
    }

    /// Forgets the heartbeats and pods of deleted probers, if one was deleted since the last call.
    /// A prober that was heard within [`JOINING_MAX`] stays until the next deletion.
    pub(crate) fn forget_deleted(&self, state: &State, now: Instant) {
        let revision = state.departed.revision();
        if self.departed_revision.swap(revision, Ordering::Relaxed) != revision {
            self.lock().retain(|name, last| {
                state.probers.get(name).is_some() || now < last.at + JOINING_MAX
            });
        }
    }

    /// Starts the grace period of a new leader, in which the probers have time to find it.
    pub(crate) fn start_grace(&self) {
        if let (Ok(mut grace), Ok(mut heard)) = (self.grace_from.lock(), self.heard.lock()) {
            *grace = Some(Instant::now());
            heard.clear();
        }
    }

    /// Returns when this member last became leader, or `None` if it has never led. The timeout for
    /// a prober's heartbeat starts no earlier than this time, so that probers have time to find the
    /// new leader.
    pub fn grace_from(&self) -> Option<Instant> {
        self.grace_from.lock().ok().and_then(|grace| *grace)
    }

    /// Returns a listener that wakes whenever the prober's desired set may have changed. The
    /// listener reports only future changes. So call this method first and read the state second,
    /// and you will miss nothing.
    pub fn listen(&self, prober: &str) -> Listener<'_> {
        let notify = Arc::new(Notify::new());
        if let Ok(mut listeners) = self.listeners.lock() {
            listeners.entry(prober.to_owned()).or_default().push(notify.clone());
        }
        Listener { memory: self, prober: prober.to_owned(), notify }
    }

    /// Wakes the tasks that wait for a change of a prober's desired set. `touched` says which
    /// probers are affected.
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
    pub fn lock(&self) -> MutexGuard<'_, HashMap<String, LastHeartbeat>> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::{DepartedProberRecord, ProberRecord};

    use super::*;

    #[test]
    fn prober_without_a_record_is_forgotten_unless_it_may_be_joining() {
        let memory = FleetMemory::default();
        let mut state = State::new();
        state.probers.put(ProberRecord { name: "known".to_owned(), ..ProberRecord::default() });
        let start = Instant::now();
        memory.record_hello("known");
        memory.record_hello("other");

        state.departed.put(DepartedProberRecord::default());
        memory.forget_deleted(&state, start);
        assert_eq!(memory.lock().len(), 2);

        state.departed.put(DepartedProberRecord::default());
        memory.forget_deleted(&state, Instant::now() + JOINING_MAX);
        assert_eq!(Vec::from_iter(memory.lock().keys()), ["known"]);
    }
}
