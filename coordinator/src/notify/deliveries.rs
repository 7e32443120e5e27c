//! Tracks the notification deliveries in progress, limits their number, and pauses deliveries to
//! receivers that need a break.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_proto::v1::OutboxRecord;
use probity_server::descriptors;

use super::queue::alert_of;

/// Maximum number of concurrent messages to one receiver.
const RECEIVER_MAX: usize = 32;
/// A receiver begins another message only if this many slots are free for each that it has. So
/// receivers that are slow or hang always leave most slots to the others.
const FREE_PER_MESSAGE: usize = 8;

/// A receiver that has just responded within this time gets longer lanes (`lanes.rs`). A whole
/// lane must fit into a second, or its last messages were read in vain.
const QUICK: Duration = Duration::from_millis(120);
const QUICK_FOR: Duration = Duration::from_secs(5);
const QUICK_LANE_LENGTH: usize = 8;

/// The number of slots for concurrent messages, in all and in one namespace. The hanging receivers
/// of one namespace must not delay other namespaces.
fn slots() -> (usize, usize) {
    static ALL: LazyLock<usize> = LazyLock::new(descriptors::notifications_max);
    (*ALL, *ALL / 4 * 3)
}

/// A receiver, by its namespace and its name.
type ReceiverName = (String, String);

#[derive(Debug, Default)]
struct Deliveries {
    /// The receiver of each message in progress.
    messages: Vec<ReceiverName>,
    /// When each message in progress must have its outcome, by the message's number.
    deadlines: HashMap<u64, Instant>,
    last_number: u64,
    /// The alerts and groups in these messages. A receiver gets one message about each at a time;
    /// otherwise a resolve could overtake the alert that it resolves, or the alert's next firing.
    alerts: HashSet<(ReceiverName, String)>,
    /// The paused receivers, each with the time at which its pause ends.
    pauses: HashMap<ReceiverName, Instant>,
    /// When the usual gap after the last message ends, for each chat. Tests wait for it.
    gaps: HashMap<ReceiverName, Instant>,
    /// Until when each receiver counts as quick.
    quick: HashMap<ReceiverName, Instant>,
}

impl Deliveries {
    /// How many more messages a receiver may begin, if it needs no pause.
    fn room(&self, receiver: &ReceiverName) -> usize {
        let of_namespace = self.messages.iter().filter(|(namespace, _)| *namespace == receiver.0);
        let own = of_namespace.clone().filter(|other| *other == receiver).count();
        let (all_max, namespace_max) = slots();
        let free = (all_max - self.messages.len()).min(namespace_max - of_namespace.count());
        let may_begin = |more: &usize| FREE_PER_MESSAGE * (own + more) + more < free;
        (0..RECEIVER_MAX - own).take_while(may_begin).count()
    }
}

/// The deliveries in progress.
#[derive(Debug, Clone, Default)]
pub(super) struct DeliveriesInProgress(Arc<Mutex<Deliveries>>);

impl DeliveriesInProgress {
    fn lock(&self) -> MutexGuard<'_, Deliveries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a message about the alert or the group of `row` is in progress.
    pub(super) fn has(&self, row: &OutboxRecord) -> bool {
        self.has_any(&receiver_of(row), &Vec::from_iter(subject_names(row)))
    }

    /// Like `has`, for the result of [`subject_names`].
    pub(super) fn has_any(&self, receiver: &ReceiverName, names: &[String]) -> bool {
        let all = self.lock();
        names.iter().any(|name| all.alerts.contains(&(receiver.clone(), name.clone())))
    }

    /// How many messages a receiver may begin now.
    pub(super) fn room(&self, receiver: &ReceiverName) -> usize {
        if self.pause_left(receiver).is_zero() { self.lock().room(receiver) } else { 0 }
    }

    /// Registers one message about `rows`, which have the same receiver. Fails if a limit is
    /// reached, the receiver needs a pause, or one of the alerts is in progress. The delivery ends
    /// when the returned guard is dropped.
    pub(super) fn begin<'a>(
        &self,
        rows: impl IntoIterator<Item = &'a OutboxRecord>,
    ) -> Option<InProgress> {
        let alerts: Vec<(ReceiverName, String)> = rows.into_iter().flat_map(subjects).collect();
        if !self.gap_left(&alerts.first()?.0).is_zero() {
            return None;
        }
        self.register(alerts)
    }

    /// Like `begin`, for a message that waits for the slot of another one.
    pub(super) fn queue<'a>(
        &self,
        rows: impl IntoIterator<Item = &'a OutboxRecord>,
    ) -> Option<InProgress> {
        let alerts: Vec<(ReceiverName, String)> = rows.into_iter().flat_map(subjects).collect();
        let mut all = self.lock();
        if alerts.iter().any(|alert| all.alerts.contains(alert)) {
            return None;
        }
        Some(self.add(&mut all, None, alerts))
    }

    fn add(
        &self,
        all: &mut Deliveries,
        slot: Option<ReceiverName>,
        alerts: Vec<(ReceiverName, String)>,
    ) -> InProgress {
        all.messages.extend(slot.clone());
        all.alerts.extend(alerts.iter().cloned());
        all.last_number += 1;
        let number = all.last_number;
        InProgress { all: self.clone(), number, receiver: slot, alerts, is_in_storm: false }
    }

    /// Notes how long a receiver took to accept a message. A failure took for ever.
    pub(super) fn record_response(&self, receiver: ReceiverName, took: Duration) {
        let time = if took < QUICK { QUICK_FOR } else { Duration::ZERO };
        self.lock().quick.insert(receiver, Instant::now() + time);
    }

    /// How many messages of one round may use each slot of a receiver.
    pub(super) fn lane_length(&self, receiver: &ReceiverName) -> usize {
        let until = self.lock().quick.get(receiver).copied();
        if time_left(until).is_zero() { 1 } else { QUICK_LANE_LENGTH }
    }

    /// Registers a test after the current gap. In an outage, the next gap can follow at once.
    pub(super) async fn begin_test(&self, row: &OutboxRecord) -> Option<InProgress> {
        tokio::time::sleep(self.gap_left(&receiver_of(row))).await;
        self.register(subjects(row).collect())
    }

    fn register(&self, alerts: Vec<(ReceiverName, String)>) -> Option<InProgress> {
        let receiver = alerts.first()?.0.clone();
        let mut all = self.lock();
        let now = Instant::now();
        all.pauses.retain(|_, until| *until > now);
        all.gaps.retain(|_, until| *until > now);
        all.quick.retain(|_, until| *until > now);
        if all.room(&receiver) == 0
            || all.pauses.contains_key(&receiver)
            || alerts.iter().any(|alert| all.alerts.contains(alert))
        {
            return None;
        }
        Some(self.add(&mut all, Some(receiver), alerts))
    }

    /// Whether an attempt has outlasted all its time limits.
    pub(super) fn is_any_stuck(&self) -> bool {
        let now = Instant::now();
        self.lock().deadlines.values().any(|deadline| *deadline < now)
    }

    /// How long the pause of a receiver still lasts.
    pub(super) fn pause_left(&self, receiver: &ReceiverName) -> Duration {
        let until = self.lock().pauses.get(receiver).copied();
        time_left(until).max(self.gap_left(receiver))
    }

    fn gap_left(&self, receiver: &ReceiverName) -> Duration {
        time_left(self.lock().gaps.get(receiver).copied())
    }

    /// Keeps the next message to the receiver of `row` this far from the current one.
    pub(super) fn leave_gap(&self, row: &OutboxRecord, time: Duration) {
        self.lock().gaps.insert(receiver_of(row), Instant::now() + time);
    }

    /// Pauses new deliveries to the receiver of `row` for `time`.
    pub(super) fn pause(&self, row: &OutboxRecord, time: Duration) {
        if !time.is_zero() {
            let until = Instant::now() + time;
            let mut all = self.lock();
            let pause = all.pauses.entry(receiver_of(row)).or_insert(until);
            *pause = until.max(*pause);
        }
    }
}

fn time_left(until: Option<Instant>) -> Duration {
    until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
}

/// The alert of a row, and its group.
pub(super) fn subject_names(row: &OutboxRecord) -> impl Iterator<Item = String> {
    let group = (row.group != 0).then(|| format!("#{}", row.group));
    std::iter::once(alert_of(row).to_owned()).chain(group)
}

fn subjects(row: &OutboxRecord) -> impl Iterator<Item = (ReceiverName, String)> {
    subject_names(row).map(|name| (receiver_of(row), name))
}

pub(super) fn receiver_of(row: &OutboxRecord) -> ReceiverName {
    (row.namespace.clone(), row.receiver.clone())
}

/// A delivery in progress.
#[derive(Debug)]
pub(super) struct InProgress {
    all: DeliveriesInProgress,
    number: u64,
    /// The receiver whose slot the message has. `None` before its turn, and after the response.
    receiver: Option<ReceiverName>,
    alerts: Vec<(ReceiverName, String)>,
    /// Whether many messages follow.
    pub(super) is_in_storm: bool,
}

impl InProgress {
    /// Says how long the attempt can take at most.
    pub(super) fn allow(&self, time: Duration) {
        self.all.lock().deadlines.insert(self.number, Instant::now() + time);
    }

    /// Gives the slot to the next message of its lane, unless the receiver needs a pause.
    pub(super) fn pass_slot(&mut self, next: &mut InProgress) -> bool {
        if self.receiver.as_ref().is_none_or(|to| !self.all.pause_left(to).is_zero()) {
            return false;
        }
        self.all.lock().deadlines.remove(&self.number);
        next.receiver = self.receiver.take();
        true
    }

    /// Makes room for the receiver's next message. The alerts stay in progress until the outcome is
    /// committed.
    pub(super) fn answered(&mut self) {
        let Some(receiver) = self.receiver.take() else { return };
        let mut all = self.all.lock();
        all.deadlines.remove(&self.number);
        if let Some(at) = all.messages.iter().position(|other| *other == receiver) {
            all.messages.swap_remove(at);
        }
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.answered();
        let mut all = self.all.lock();
        for alert in &self.alerts {
            all.alerts.remove(alert);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(namespace: &str, receiver: &str, episode: usize, revision: u32) -> OutboxRecord {
        let (namespace, receiver) = (namespace.to_owned(), receiver.to_owned());
        OutboxRecord {
            namespace,
            receiver,
            episode: episode.to_string(),
            revision,
            ..OutboxRecord::default()
        }
    }

    #[test]
    fn receivers_that_hang_keep_no_other_waiting() {
        let deliveries = DeliveriesInProgress::default();
        let fill = |name: &str| {
            Vec::from_iter((0..100).filter_map(|n| deliveries.begin([&row("search", name, n, 1)])))
        };
        let lone = fill("blackhole").len();
        let hung = ["blackhole", "slow", "limited"].map(fill);
        assert!((8..=RECEIVER_MAX).contains(&lone), "{lone}");
        assert!(fill("healthy").len() > lone / 2);
        let more = Vec::from_iter((0..1_000).map(|n| fill(&format!("hangs-{n}"))));
        assert_eq!(hung.iter().chain(&more).flatten().count(), slots().1);
        let page = deliveries.begin([&row("shop", "pager", 7, 1)]);
        assert!(page.is_some(), "another namespace has its own room");
        drop((hung, more));
        assert!(deliveries.begin([&row("search", "blackhole", 1, 1)]).is_some());
    }

    #[test]
    fn a_resolve_does_not_overtake_what_it_resolves() {
        let deliveries = DeliveriesInProgress::default();
        let firing = deliveries.begin([&row("shop", "pager", 7, 1)]);
        assert!(firing.is_some() && deliveries.begin([&row("shop", "pager", 7, 2)]).is_none());
        drop(firing);
        assert!(deliveries.begin([&row("shop", "pager", 7, 2)]).is_some());
    }

    #[test]
    fn slow_commit_holds_its_alert_but_no_other() {
        let deliveries = DeliveriesInProgress::default();
        let begin = |n| deliveries.begin([&row("shop", "pager", n, 1)]);
        let mut all: Vec<InProgress> = (0..100).filter_map(begin).collect();
        all[0].answered();
        assert!(begin(0).is_none() && begin(100).is_some());
    }

    #[test]
    fn lane_keeps_one_slot_and_ends_at_a_pause() {
        let deliveries = DeliveriesInProgress::default();
        let rows = [1, 2, 3].map(|episode| row("shop", "hook", episode, 1));
        let (name, free) = (receiver_of(&rows[0]), deliveries.room(&receiver_of(&rows[0])));
        let mut first = deliveries.begin([&rows[0]]).expect("a slot");
        let [mut second, mut third] = [1, 2].map(|n| deliveries.queue([&rows[n]]).expect("room"));
        assert!(deliveries.has(&rows[2]) && deliveries.queue([&rows[0]]).is_none());

        assert!(first.pass_slot(&mut second));
        drop(first);
        assert_eq!(deliveries.room(&name), free - 1);

        deliveries.pause(&rows[1], Duration::from_secs(60));
        assert!(!second.pass_slot(&mut third));
    }

    #[test]
    fn group_has_one_message_at_a_time() {
        let deliveries = DeliveriesInProgress::default();
        let of_group = |episode, group| OutboxRecord { group, ..row("shop", "pager", episode, 1) };
        let _first = deliveries.begin([&of_group(7, 7)]);
        assert!(deliveries.has(&of_group(8, 7)));
        assert!(!deliveries.has(&of_group(8, 8)));
    }

    #[test]
    fn receiver_gets_no_message_during_its_pause() {
        let deliveries = DeliveriesInProgress::default();
        deliveries.pause(&row("shop", "slack", 1, 1), Duration::from_secs(3_600));
        deliveries.pause(&row("shop", "slack", 1, 1), Duration::from_secs(1));
        assert!(deliveries.begin([&row("shop", "slack", 2, 1)]).is_none());
        assert!(deliveries.begin([&row("shop", "pager", 2, 1)]).is_some());
        assert!(deliveries.begin([&row("search", "slack", 2, 1)]).is_some());
    }
}
