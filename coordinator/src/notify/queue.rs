//! Decides in which order the notifications at the front of a receiver's queue are sent, and which
//! of them share a message.
//!
//! A storm must not delay another page. So in a long queue the probes and SLOs take turns, and the
//! newest alert goes first. People get a long queue as digests. The alerts of a route's group
//! share a message, as far as they fit.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use probity_proto::v1::{Notice, OutboxRecord};

use super::receivers::fitting_parts;

/// A queue up to this length is sent in order, with one message for each alert or group.
const SHORT_MAX: usize = 3;
/// After this wait, an alert no longer lets the alerts of other probes go first.
const PATIENCE_US: i64 = 5_000_000;
/// Maximum number of alerts in one digest. Their outcomes are committed in one command.
pub(super) const DIGEST_ALERTS_MAX: usize = 500;

/// A notification that is due.
#[derive(Debug, Clone)]
pub(super) struct Due {
    pub(super) row: OutboxRecord,
    /// The probe or SLO of the alert.
    pub(super) source: String,
    /// The number of the episode. A later episode has a higher one.
    pub(super) number: u64,
    pub(super) is_urgent: bool,
    /// Whether the episode stands for its incident, as the alert of the cause does.
    pub(super) leads_incident: bool,
    /// Whether the alert has ended without a recovery.
    pub(super) is_deleted: bool,
    /// For a resolve: the length of the outage. The longest one leads its message, because the
    /// title states that length. The lead of an incident counts one interval more, so that it stays
    /// in front of consequences that lasted as long.
    pub(super) length_us: u64,
}

/// The notifications of one message, by their sources.
pub(super) type Batch = Vec<Vec<Due>>;

/// The part of an episode's id that all episodes of its alert share.
pub(super) fn alert_of(row: &OutboxRecord) -> &str {
    row.episode.rsplit_once('#').map_or(&row.episode, |(alert, _)| alert)
}

impl Due {
    /// Whether the receiver has accepted this notification before.
    fn is_repeat(&self) -> bool {
        self.row.delivered_revision == self.row.revision
    }

    /// Only notifications that say the same can share a message.
    fn says(&self) -> Statement {
        (
            self.is_repeat(),
            self.row.resolved,
            self.is_deleted,
            self.row.notice,
            self.row.escalated_after_us,
        )
    }
}

/// Whether a notification is a repeat, whether it resolves, whether its alert was deleted, its
/// notice, and its escalation step.
type Statement = (bool, bool, bool, i32, u64);

/// Notifications that stay together: one alert, or the alerts of a group with their lead first.
type Unit = Vec<Due>;

/// What takes turns in a long queue: a group, or the source of a single alert.
fn topic(unit: &Unit) -> (u64, String) {
    match unit[0].row.group {
        0 => (0, unit[0].source.clone()),
        group => (group, String::new()),
    }
}

/// Returns the next messages for one receiver, the most important first.
pub(super) fn plan(queue: Vec<Due>, takes_digests: bool, now_us: i64) -> Vec<Batch> {
    let mut queue = ordered(units(queue, false));
    let Some(says) = queue.first().map(|unit| unit[0].says()) else { return Vec::new() };
    let is_alike = |unit: &Unit| unit[0].says() == says;
    if takes_digests && queue.iter().filter(|unit| is_alike(unit)).count() > SHORT_MAX {
        queue.retain(is_alike);
        queue = vec![digest(queue, now_us)];
    }
    queue.into_iter().map(by_source).collect()
}

/// Returns one message with the most important notification, and all that say the same.
pub(super) fn plan_one(queue: Vec<Due>) -> Option<Batch> {
    let queue = ordered(units(queue, true));
    let says = queue.first()?[0].says();
    Some(by_source(queue.into_iter().flatten().filter(|due| due.says() == says).collect()))
}

fn units(mut queue: Vec<Due>, is_one_message: bool) -> Vec<Unit> {
    // The episodes of one alert keep their order, unless they share a message.
    queue.sort_by(|a, b| (alert_of(&a.row), a.number).cmp(&(alert_of(&b.row), b.number)));
    queue.dedup_by(|later, first| {
        let group = first.row.group;
        let is_together = is_one_message || group != 0 && later.row.group == group;
        let is_shared = is_together && later.says() == first.says();
        alert_of(&later.row) == alert_of(&first.row) && !is_shared
    });
    queue.sort_by_key(|due| {
        (!due.is_urgent, Reverse(due.length_us), !due.leads_incident, due.number)
    });
    gather(queue, |due| (due.row.group, due.says(), (due.row.group == 0).then_some(due.number)))
        .into_iter()
        .map(put_newest_first)
        .collect()
}

/// A group that needs several messages is a long queue too, so its newest sources follow its lead.
fn put_newest_first(unit: Unit) -> Unit {
    let mut known = HashSet::new();
    let names = unit.iter().map(|due| due.source.as_str());
    let sources: Vec<&str> = names.filter(|name| known.insert(*name)).collect();
    if fitting_parts(sources.iter().copied()) == sources.len() {
        return unit;
    }
    let mut parts = gather(unit, |due| due.source.clone());
    parts[1..].sort_by_key(|part| (!part[0].is_urgent, Reverse(part[0].number)));
    parts.into_iter().flatten().collect()
}

/// Collects the items with equal keys, in the order in which the keys first appear.
fn gather<T, K: Hash + Eq>(items: Vec<T>, key: impl Fn(&T) -> K) -> Vec<Vec<T>> {
    let (mut all, mut places): (Vec<Vec<T>>, HashMap<K, usize>) = Default::default();
    for item in items {
        let place = *places.entry(key(&item)).or_insert(all.len());
        if place == all.len() {
            all.push(Vec::new());
        }
        all[place].push(item);
    }
    all
}

/// News goes before repeats, a first attempt before retries, firing before resolved, and pages
/// before tickets.
fn ordered(mut queue: Vec<Unit>) -> Vec<Unit> {
    let class = |due: &Due| {
        let is_reminder = due.row.notice() == Notice::Reminder;
        (due.is_repeat(), due.row.attempts, is_reminder, due.row.resolved, !due.is_urgent)
    };
    queue.sort_by_key(|unit| (class(&unit[0]), unit[0].number));
    if queue.len() <= SHORT_MAX {
        return queue;
    }
    let turns = gather(queue, topic).into_iter().flat_map(|units| units.into_iter().enumerate());
    let mut queue: Vec<(usize, Unit)> = turns.collect();
    queue.sort_by_key(|(turn, unit)| (class(&unit[0]), *turn, Reverse(unit[0].number)));
    queue.into_iter().map(|(_, unit)| unit).collect()
}

/// Takes one digest from a long queue. If the queue has only a few topics, each gets a message of
/// its own, the smallest first. So a single alert beside a storm keeps all its details.
fn digest(queue: Vec<Unit>, now_us: i64) -> Unit {
    let has_waited = |due: &Due| now_us - due.row.next_attempt_at_us > PATIENCE_US;
    let is_patient = !queue.iter().flatten().any(has_waited);
    if is_patient && queue.iter().map(topic).collect::<HashSet<_>>().len() <= SHORT_MAX {
        let topics = gather(queue, topic).into_iter();
        let smallest = topics.min_by_key(|units| (!units[0][0].is_urgent, units.len()));
        return smallest.into_iter().flatten().flatten().collect();
    }
    queue.into_iter().flatten().collect()
}

/// Makes a message of as many notifications as fit. The others stay due.
fn by_source(mut unit: Unit) -> Batch {
    unit.truncate(DIGEST_ALERTS_MAX);
    let mut parts = gather(unit, |due| due.source.clone());
    parts.truncate(fitting_parts(parts.iter().map(|part| part[0].source.as_str())));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn due(source: &str, target: u64, number: u64) -> Due {
        let episode = format!("shop/{source}/{target}#{number}");
        let row = OutboxRecord { episode, revision: 1, ..OutboxRecord::default() };
        Due {
            row,
            source: source.to_owned(),
            number,
            is_urgent: true,
            leads_incident: false,
            is_deleted: false,
            length_us: 0,
        }
    }

    /// The numbers of the episodes in each message.
    fn planned(queue: Vec<Due>, takes_digests: bool, now_us: i64) -> Vec<Vec<u64>> {
        let numbers = |batch: Batch| batch.iter().flatten().map(|due| due.number).collect();
        plan(queue, takes_digests, now_us).into_iter().map(numbers).collect()
    }

    fn storm() -> Vec<Due> {
        (1..=40).map(|n| due("branches", n, n)).collect()
    }

    #[test]
    fn longest_outage_leads_a_resolve_even_if_another_one_caused_it() {
        for (lengths_us, expected) in [([2, 4], [2, 1]), ([4, 2], [1, 2]), ([4, 4], [1, 2])] {
            let mut queue = vec![due("db", 0, 1), due("web", 0, 2)];
            for (due, length_us) in queue.iter_mut().zip(lengths_us) {
                (due.row.group, due.row.resolved) = (1, true);
                (due.leads_incident, due.length_us) = (due.source == "db", length_us);
            }

            assert_eq!(planned(queue, true, 0), [expected]);
        }
    }

    #[test]
    fn later_page_does_not_wait_for_the_storm_of_its_group() {
        let mut queue: Vec<Due> = (1..=1_000).map(|n| due(&format!("probe-{n}"), 0, n)).collect();
        for due in &mut queue {
            due.row.group = 1;
            due.leads_incident = due.number == 7;
            due.is_urgent = due.number != 1_000;
        }

        assert_eq!(planned(queue, true, 0)[0][..3], [7, 999, 998]);
    }

    #[test]
    fn short_queue_keeps_its_order_and_its_messages() {
        let queue = vec![due("c", 0, 3), due("a", 0, 1), due("b", 0, 2)];
        assert_eq!(planned(queue, true, 0), [[1], [2], [3]]);
    }

    #[test]
    fn page_does_not_wait_for_a_storm() {
        let many: Vec<Due> = (1..=1_000).map(|n| due(&format!("p{n}"), 0, n)).collect();
        for (mut queue, number) in [(storm(), 2_000), (many, 2_000)] {
            queue.push(due("shop", 0, number));
            assert_eq!(planned(queue.clone(), false, 0)[0], [number]);
            assert_eq!(planned(queue, true, 0)[0][0], number);
        }
        let earlier = [storm(), vec![due("shop", 0, 0)]].concat();
        assert_eq!(planned(earlier.clone(), false, 0)[1], [0]);
        assert_eq!(planned(earlier, true, 0), [[0]]);
    }

    #[test]
    fn people_get_a_storm_as_one_message_and_programs_get_each_alert() {
        assert_eq!(planned(storm(), true, 0), [Vec::from_iter(1..=40)]);
        assert_eq!(planned(storm(), false, 0).len(), 40);
    }

    #[test]
    fn storm_does_not_wait_for_ever_behind_single_alerts() {
        let queue = [storm(), vec![due("shop", 0, 41)]].concat();
        assert_eq!(planned(queue, true, PATIENCE_US + 1)[0].len(), 41);
    }

    fn in_group(group: u64, mut due: Due) -> Due {
        due.row.group = group;
        due
    }

    #[test]
    fn group_is_one_message_that_begins_with_the_cause() {
        let cause = Due { leads_incident: true, ..due("db", 0, 3) };
        let mut queue =
            [due("web", 0, 1), due("cart", 0, 2), cause].map(|d| in_group(1, d)).to_vec();
        queue.extend([in_group(4, due("search", 0, 4)), due("mail", 0, 5)]);
        for takes_digests in [false, true] {
            assert_eq!(planned(queue.clone(), takes_digests, 0), [vec![3, 1, 2], vec![4], vec![5]]);
        }
    }

    #[test]
    fn many_groups_are_a_digest_for_people_but_not_for_a_pager() {
        let queue: Vec<Due> = (1..=9).map(|n| in_group(n, due(&format!("p{n}"), 0, n))).collect();
        assert_eq!(planned(queue.clone(), true, 0).len(), 1);
        assert_eq!(planned(queue, false, 0).len(), 9);
    }

    #[test]
    fn reminder_does_not_share_the_message_of_a_new_alert() {
        let mut reminder = in_group(1, due("web", 0, 1));
        reminder.row.notice = Notice::Reminder.into();
        assert_eq!(planned(vec![reminder, in_group(1, due("db", 0, 2))], true, 0), [[2], [1]]);
    }

    #[test]
    fn end_of_an_episode_goes_before_the_next_firing_of_its_alert() {
        let mut ended = due("shop", 0, 9);
        ended.row.resolved = true;
        assert_eq!(planned(vec![due("shop", 0, 10), ended], false, 0), [[9]]);
    }
}
