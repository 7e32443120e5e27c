//! Holds back the news that a prober is sick, until it has lasted.
//!
//! A prober that has lost its link can tell so only when the link is back. Its next self-check then
//! succeeds, and a ticket would be about a problem that is over. The wait changes no count: the
//! prober itself marks its runs as missed, and a sickness is dated from its start.
//!
//! Short failures that keep coming are a problem too, so the fifth within an hour does not wait.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use probity_proto::v1::ProberSickness;

/// Length limit for the text that says why a prober is sick. The text is stored in the log.
pub(super) const REASON_CHARS_MAX: usize = 256;
/// By default, a prober checks itself every 5 s, and a check can take some seconds.
const LASTS: Duration = Duration::from_secs(8);
/// The failures of a prober are counted for this long, from the first one.
const WINDOW: Duration = Duration::from_secs(3_600);
/// This failure of a window does not wait. Later ones wait again, which limits the tickets.
const REPORTED_FAILURE: u32 = 5;

/// How often the self-check of a prober has begun to fail in its current window.
#[derive(Debug)]
struct Failures {
    first_at: Instant,
    count: u32,
}

/// The recent failures of self-checks, by prober.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// When the leader first heard each sickness that is not in the log yet.
    heard_at: BTreeMap<String, Instant>,
    failures: BTreeMap<String, Failures>,
}

impl Waiting {
    /// Takes all changes that a scan has found, and returns those to commit now.
    pub(super) fn due(
        &mut self,
        changes: Vec<ProberSickness>,
        now: Instant,
    ) -> Vec<ProberSickness> {
        self.failures.retain(|_, failures| now - failures.first_at < WINDOW);
        let earlier = std::mem::take(&mut self.heard_at);
        let mut due = Vec::new();
        for mut change in changes {
            if !change.sick {
                due.push(change);
                continue;
            }
            let heard_at = earlier.get(&change.prober).copied().unwrap_or(now);
            self.heard_at.insert(change.prober.clone(), heard_at);
            let none_yet = Failures { first_at: now, count: 0 };
            let failures = self.failures.entry(change.prober.clone()).or_insert(none_yet);
            if !earlier.contains_key(&change.prober) {
                failures.count += 1;
            }
            if failures.count == REPORTED_FAILURE {
                let reason = format!("{} ({REPORTED_FAILURE} times within an hour)", change.reason);
                change.reason = reason.chars().take(REASON_CHARS_MAX).collect();
                due.push(change);
            } else if now - heard_at >= LASTS {
                due.push(change);
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a change is due. In `scans`, `s` is sick, `r` recovered, `.` no change.
    fn due_seconds(scans: &str) -> Vec<u64> {
        let (mut waiting, start) = (Waiting::default(), Instant::now());
        let is_due = |(second, scan): &(u64, char)| {
            let change = ProberSickness { sick: *scan == 's', ..ProberSickness::default() };
            let changes = if *scan == '.' { Vec::new() } else { vec![change] };
            !waiting.due(changes, start + Duration::from_secs(*second)).is_empty()
        };
        (0..).zip(scans.chars()).filter(is_due).map(|(second, _)| second).collect()
    }

    #[test]
    fn sickness_that_ends_with_the_next_self_check_is_not_committed() {
        assert_eq!(due_seconds("ssssss..ssssss.."), [0; 0]);
    }

    #[test]
    fn frequent_short_failures_are_due_once_an_hour() {
        let two_hours = "ss........".repeat(720);

        assert_eq!(due_seconds(&two_hours), [40, 41, 3_640, 3_641]);
    }

    #[test]
    fn rare_short_failures_do_not_add_up() {
        let twenty_minutes = format!("ssssss{}", ".".repeat(1_194));

        assert_eq!(due_seconds(&twenty_minutes.repeat(12)), [0; 0]);
    }

    #[test]
    fn lasting_sickness_stays_due_until_it_is_committed_and_a_recovery_never_waits() {
        assert_eq!(due_seconds("ssssssssss..r."), [8, 9, 12]);
    }
}
