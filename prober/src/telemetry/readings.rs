//! Keeps what the last run of each command and journey measured, for `/metrics`.
//!
//! The values of a check end when its next run is overdue, so an old value never looks present.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use probity_otel::Reading;

/// Limits the series of all checks together. The values of further checks are not shown.
const SERIES_MAX: usize = 50_000;

/// The values of one run.
#[derive(Debug)]
pub(crate) struct LastRun {
    pub(crate) readings: Vec<Reading>,
    pub(crate) steps_us: Vec<(String, u64)>,
    pub(crate) until: Instant,
}

impl LastRun {
    fn series(&self) -> usize {
        self.readings.iter().map(|found| 1 + found.limits.len()).sum::<usize>()
            + self.steps_us.len()
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Readings {
    by_check: BTreeMap<String, Arc<LastRun>>,
    series: usize,
    /// The values that did not fit.
    pub(crate) dropped: u64,
}

impl Readings {
    pub(crate) fn put(&mut self, check: &str, run: LastRun, now: Instant) {
        self.series -= self.by_check.remove(check).map_or(0, |old| old.series());
        if self.series + run.series() > SERIES_MAX {
            self.by_check.retain(|_, run| run.until > now);
            self.series = self.by_check.values().map(|run| run.series()).sum();
        }
        if self.series + run.series() > SERIES_MAX {
            self.dropped += run.series() as u64;
        } else if run.series() > 0 {
            self.series += run.series();
            self.by_check.insert(check.to_owned(), Arc::new(run));
        }
    }

    pub(crate) fn present(&self, now: Instant) -> impl Iterator<Item = (&String, &Arc<LastRun>)> {
        self.by_check.iter().filter(move |(_, run)| run.until > now)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn values_end_with_a_run_that_has_none_or_when_they_are_old() {
        let now = Instant::now();
        let until = now + Duration::from_secs(1);
        let run =
            |n| LastRun { readings: Vec::new(), steps_us: vec![Default::default(); n], until };
        let mut all = Readings::default();

        all.put("a/full", run(SERIES_MAX), now);
        all.put("a/late", run(2), now);

        assert_eq!((all.present(now).count(), all.dropped), (1, 2));
        assert_eq!(all.present(until).count(), 0);
        all.put("a/full", run(0), now);
        assert_eq!(all.present(now).count(), 0);
    }
}
