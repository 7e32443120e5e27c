//! Holds back the news that a prober is sick, until it has lasted.
//!
//! A prober that has lost its link can tell so only when the link is back. Its next self-check then
//! succeeds, and a ticket would be about a problem that is over. The wait changes no count: the
//! prober itself marks its runs as missed, and a sickness is dated from its start.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use probity_proto::v1::ProberSickness;

/// By default, a prober checks itself every 5 s, and a check can take some seconds.
const LASTS: Duration = Duration::from_secs(8);

/// When the leader first heard each sickness that is not in the log yet.
#[derive(Debug, Default)]
pub(super) struct Waiting(BTreeMap<String, Instant>);

impl Waiting {
    /// Takes all changes that a scan has found, and returns those to commit now.
    pub(super) fn due(
        &mut self,
        mut changes: Vec<ProberSickness>,
        now: Instant,
    ) -> Vec<ProberSickness> {
        let earlier = std::mem::take(&mut self.0);
        for change in changes.iter().filter(|change| change.sick) {
            let heard_at = earlier.get(&change.prober).copied().unwrap_or(now);
            self.0.insert(change.prober.clone(), heard_at);
        }
        changes.retain(|change| self.0.get(&change.prober).is_none_or(|at| now - *at >= LASTS));
        changes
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
    fn lasting_sickness_stays_due_until_it_is_committed_and_a_recovery_never_waits() {
        assert_eq!(due_seconds("ssssssssss..r."), [8, 9, 12]);
    }
}
