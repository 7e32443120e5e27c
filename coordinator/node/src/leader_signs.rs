//! Signs that the cluster has a working leader. They keep a member quiet that is merely cut off.
//!
//! A member passes on only what it has seen itself, so two members cannot keep each other quiet.
//! Probers talk only to the leader, so the leader asks some of them to call its silent members.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_proto::v1::AskToVouch;

/// How often probers are asked. A silent member needs one call in a minute.
const ROUND: Duration = Duration::from_secs(15);
/// How many probers are asked in one round.
const PROBERS_MAX: usize = 16;
/// A leader asks only if it has seen this lately that it works.
const FRESH: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
struct Known {
    seen_at: Option<Instant>,
    vouched_at: Option<Instant>,
    request: AskToVouch,
    round_at: Option<Instant>,
    asked: BTreeSet<String>,
}

/// When this member last had a sign of a leader.
#[derive(Debug, Default)]
pub struct LeaderSigns(Mutex<Known>);

fn age_us(at: Instant) -> u64 {
    at.elapsed().as_micros() as u64
}

impl LeaderSigns {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records what this member sees. `request` has its cluster, and the silent members.
    pub fn on_look(&self, has_leader: bool, request: AskToVouch) {
        let mut known = self.lock();
        known.request = request;
        if has_leader {
            known.seen_at = Some(Instant::now());
        }
    }

    /// Records that a prober has just heard from the leader of a cluster.
    pub fn on_vouched(&self, cluster_id: &str) {
        let mut known = self.lock();
        if known.request.cluster_id == cluster_id {
            known.vouched_at = Some(Instant::now());
        }
    }

    /// How long ago this member itself had a leader of this cluster.
    pub fn own_age_us(&self, cluster_id: &str) -> Option<u64> {
        let known = self.lock();
        if known.request.cluster_id == cluster_id { known.seen_at.map(age_us) } else { None }
    }

    /// How long ago this member or a prober had a leader.
    pub fn age_us(&self) -> Option<u64> {
        let known = self.lock();
        known.seen_at.max(known.vouched_at).map(age_us)
    }

    /// Returns the request to a prober, if it is its turn.
    pub fn request_for(&self, prober: &str) -> Option<AskToVouch> {
        let mut known = self.lock();
        if known.request.addresses.is_empty() || known.seen_at?.elapsed() > FRESH {
            return None;
        }
        if known.round_at.is_none_or(|at| at.elapsed() >= ROUND) {
            known.round_at = Some(Instant::now());
            known.asked.clear();
        }
        if known.asked.len() >= PROBERS_MAX || !known.asked.insert(prober.to_owned()) {
            return None;
        }
        Some(known.request.clone())
    }
}
