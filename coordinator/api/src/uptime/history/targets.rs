//! Finds out how many targets a probe had at each time, because they share its uptime.
//!
//! The history outlives a removed target, but does not store when that was added and removed. Both
//! follow from the time for which it was watched in its first and its last bucket.

use std::cmp::Ordering::{Greater, Less};
use std::collections::BTreeMap;
use std::ops::Range;

use probity_core::history::{TimeCell, Times};

/// The buckets of one target.
#[derive(Debug, Default)]
struct Target {
    /// When a current target was added. `None`: it was removed.
    added_ms: Option<i64>,
    first: Option<TimeCell>,
    last: Option<TimeCell>,
    /// The buckets with downtime.
    down: Vec<TimeCell>,
    /// The end of its last outage. It existed until then, even if some of its results are missing.
    failed_until_ms: i64,
}

impl Target {
    fn lifetime_ms(&self, width_ms: i64, created_ms: i64) -> Option<Range<i64>> {
        let Some((first, last)) = self.first.zip(self.last) else {
            return Some(self.added_ms?..i64::MAX);
        };
        let bucket_ms = first.index * width_ms..(first.index + 1) * width_ms;
        let within = |at_ms: i64| if bucket_ms.contains(&at_ms) { at_ms } else { bucket_ms.start };
        let time_ms = match self.added_ms {
            Some(added_ms) => within(added_ms)..i64::MAX,
            None if first.index == last.index => {
                within(created_ms)..within(created_ms) + first.watched_ms
            }
            None => bucket_ms.end - first.watched_ms..last.index * width_ms + last.watched_ms,
        };
        Some(time_ms.start..time_ms.end.max(self.failed_until_ms))
    }
}

/// The current and the removed targets of one probe, while its history is read.
#[derive(Debug, Default)]
pub(super) struct Targets(BTreeMap<String, Target>);

impl Targets {
    /// Begins with the keys of the current targets, and the times at which they were added.
    pub(super) fn new(current: impl IntoIterator<Item = (String, i64)>) -> Targets {
        let target = |added_ms| Target { added_ms: Some(added_ms), ..Target::default() };
        Targets(current.into_iter().map(|(key, added_ms)| (key, target(added_ms))).collect())
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    pub(super) fn is_removed(&self, key: &str) -> bool {
        self.0.get(key).is_none_or(|target| target.added_ms.is_none())
    }

    pub(super) fn add(&mut self, key: &str, times: &Times) {
        let target = self.0.entry(key.to_owned()).or_default();
        let ends_ms = times.outages.iter().map(|span| span.until_ms);
        target.failed_until_ms = ends_ms.fold(target.failed_until_ms, i64::max);
        for cell in &times.total {
            for (end, inwards) in [(&mut target.first, Greater), (&mut target.last, Less)] {
                match end {
                    Some(end) if end.index == cell.index => end.watched_ms += cell.watched_ms,
                    Some(end) if cell.index.cmp(&end.index) == inwards => {}
                    Some(_) | None => *end = Some(*cell),
                }
            }
        }
        target.down.extend(times.total.iter().filter(|cell| cell.down_ms > 0));
    }

    /// `created_ms` is the creation of the probe.
    pub(super) fn lifetimes(&self, width_ms: i64, created_ms: i64) -> Lifetimes {
        let all = self.0.values();
        let all =
            Vec::from_iter(all.filter_map(|t| Some((t, t.lifetime_ms(width_ms, created_ms)?))));
        let mut lifetimes = Lifetimes {
            starts_ms: all.iter().map(|(_, time)| time.start).collect(),
            ends_ms: all.iter().map(|(_, time)| time.end).collect(),
            down_ms: BTreeMap::new(),
        };
        lifetimes.starts_ms.sort_unstable();
        lifetimes.ends_ms.sort_unstable();
        let removed = all.iter().filter(|(target, _)| target.added_ms.is_none());
        let mut down_ms =
            BTreeMap::from_iter(removed.filter_map(|(t, _)| Some((t.last?.index, 0.0))));
        for (target, time) in &all {
            for cell in &target.down {
                let Some(sum_ms) = down_ms.get_mut(&cell.index) else { continue };
                let start_ms = time.start.max(cell.index * width_ms);
                let middle_ms = start_ms + cell.watched_ms / 2;
                *sum_ms += cell.down_ms as f64 / lifetimes.at(middle_ms) as f64;
            }
        }
        Lifetimes { down_ms, ..lifetimes }
    }
}

/// When the targets of a probe existed.
#[derive(Debug)]
pub(super) struct Lifetimes {
    starts_ms: Vec<i64>,
    ends_ms: Vec<i64>,
    /// The downtime of the probe in each bucket in which a target was removed.
    pub(super) down_ms: BTreeMap<i64, f64>,
}

impl Lifetimes {
    /// The number of targets at a time. It is at least 1.
    pub(super) fn at(&self, at_ms: i64) -> usize {
        let count = |edges: &[i64]| edges.partition_point(|edge_ms| *edge_ms <= at_ms);
        count(&self.starts_ms).saturating_sub(count(&self.ends_ms)).max(1)
    }

    /// The highest number of targets within a time.
    pub(super) fn most_in(&self, time_ms: Range<i64>) -> usize {
        let later = &self.starts_ms[self.starts_ms.partition_point(|ms| *ms <= time_ms.start)..];
        let starts = later.iter().copied().take_while(|start_ms| *start_ms < time_ms.end);
        starts.map(|start_ms| self.at(start_ms)).fold(self.at(time_ms.start), usize::max)
    }
}
