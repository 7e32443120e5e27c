//! Builds the list of a probe's outages, which the charts, the uptime report, the status page and
//! its feed all read.
//!
//! Each target has its own outages, so a dead target does not hide those of the others. The history
//! stores an outage in pieces. This module joins the pieces that touch, and those that only a time
//! without results separates.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use probity_api::{DownPeriod, OutageGap};
use probity_coordinator_node::dates;
use probity_core::history::{DownSpan, Times};

/// With this many outages, a target that has used its share joins additional ones with their
/// neighbours. So a probe has at most twice as many.
pub(super) const OUTAGES_MAX: usize = 5_000;

#[derive(Debug, Default)]
struct Target {
    spans: Vec<DownSpan>,
    /// The parts of the spans in which some runs worked.
    partial: Vec<DownSpan>,
    /// The parts of the spans with recurring errors, oldest first. They can overlap.
    errors: Vec<DownSpan>,
    /// The start and the end of each time without results.
    gaps_ms: BTreeSet<(i64, i64)>,
    /// The ends of the outages that may have lasted longer.
    unseen_ends_ms: BTreeSet<i64>,
    is_ongoing: bool,
}

/// The recorded outages of one probe, while its history is read.
#[derive(Debug)]
pub(super) struct Outages {
    by_target: BTreeMap<String, Target>,
    span_count: usize,
    /// Each target's share of `OUTAGES_MAX`.
    share: usize,
}

impl Outages {
    pub(super) fn new(targets: usize) -> Outages {
        let share = OUTAGES_MAX.div_ceil(targets.max(1));
        Outages { by_target: BTreeMap::new(), span_count: 0, share }
    }

    pub(super) fn add(&mut self, key: &str, times: &Times) {
        if times.outages.is_empty() {
            return;
        }
        let target = self.by_target.entry(key.to_owned()).or_default();
        let limit = if self.span_count < OUTAGES_MAX { OUTAGES_MAX } else { self.share };
        self.span_count -= target.spans.len();
        times.outages.iter().for_each(|span| span.add_to(&mut target.spans, limit));
        self.span_count += target.spans.len();
        times.partial.iter().for_each(|span| span.add_to(&mut target.partial, limit));
        target.errors.extend(times.errors.iter().take(limit.saturating_sub(target.errors.len())));
        target.errors.sort_by_key(|span| span.from_ms);
        let gaps = times.gaps.iter().take(limit.saturating_sub(target.gaps_ms.len()));
        target.gaps_ms.extend(gaps.map(|gap| (gap.from_ms, gap.until_ms)));
        let ends = times.unseen_ends.iter().take(limit.saturating_sub(target.unseen_ends_ms.len()));
        target.unseen_ends_ms.extend(ends.map(|span| span.until_ms));
        target.is_ongoing |= times.is_ongoing;
    }

    /// Lists the outages by target. `targets_in` says how many targets share the time of a span.
    pub(super) fn list(&self, targets_in: impl Fn(&DownSpan) -> f64) -> Vec<DownPeriod> {
        let mut all = Vec::new();
        for (key, target) in &self.by_target {
            let Target { spans, partial, errors, gaps_ms, unseen_ends_ms, is_ongoing } = target;
            for parts in spans.chunk_by(|a, b| gaps_ms.contains(&(a.until_ms, b.from_ms))) {
                let first = partial.partition_point(|span| span.until_ms <= parts[0].from_ms);
                let end_ms = parts[parts.len() - 1].until_ms;
                let own = partial[first..].iter().take_while(|span| span.from_ms < end_ms);
                let is_ongoing = *is_ongoing && parts.last() == spans.last();
                all.push(DownPeriod {
                    partial_parts: own
                        .map(|span| date(span.from_ms)..date(span.until_ms))
                        .collect(),
                    target: key.clone(),
                    error_percent: error_percent(parts, errors),
                    is_ongoing,
                    end_unseen: !is_ongoing && unseen_ends_ms.contains(&end_ms),
                    ..join_parts(parts, targets_in(&parts[0]))
                });
            }
        }
        all
    }
}

/// The error rate of an outage, if it had recurring errors for most of its time.
fn error_percent(parts: &[DownSpan], errors: &[DownSpan]) -> Option<u64> {
    let first = errors.partition_point(|span| span.from_ms < parts[0].from_ms);
    let end_ms = parts[parts.len() - 1].until_ms;
    let mut own = Vec::new();
    for span in errors[first..].iter().take_while(|span| span.from_ms < end_ms) {
        span.append_to(&mut own, OUTAGES_MAX);
    }
    let length_ms = |all: &[DownSpan]| all.iter().map(|s| s.until_ms - s.from_ms).sum::<i64>();
    let errors_ms = length_ms(&own);
    if 2 * errors_ms <= length_ms(parts) {
        return None;
    }
    let down_ms: i64 = own.iter().map(|span| span.down_ms).sum();
    Some((100.0 * down_ms as f64 / errors_ms as f64).round() as u64)
}

/// Makes one outage of at least one part. `targets` share the time of the probe.
pub(super) fn join_parts(parts: &[DownSpan], targets: f64) -> DownPeriod {
    let own_ms: i64 = parts.iter().map(|part| part.down_ms.min(part.until_ms - part.from_ms)).sum();
    let shared_ms = (own_ms as f64 / targets).round() as i64;
    let gap =
        |pair: &[DownSpan]| OutageGap { start: date(pair[0].until_ms), end: date(pair[1].from_ms) };
    DownPeriod {
        start: date(parts[0].from_ms),
        end: date(parts[parts.len() - 1].until_ms),
        down_seconds: shared_ms as f64 / 1e3,
        target_down_seconds: (own_ms != shared_ms).then_some(own_ms as f64 / 1e3),
        gaps: parts.windows(2).map(gap).collect(),
        ..DownPeriod::default()
    }
}

fn date(at_ms: i64) -> Timestamp {
    dates::of_ledger(at_ms * 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(from_s: i64, until_s: i64) -> DownSpan {
        let [from_ms, until_ms] = [from_s, until_s].map(|seconds| seconds * 1_000);
        DownSpan { from_ms, until_ms, down_ms: until_ms - from_ms }
    }

    fn times(outages: &[DownSpan]) -> Times {
        Times { outages: outages.to_vec(), ..Times::default() }
    }

    #[test]
    fn dead_target_does_not_hide_the_outages_of_another() {
        let mut outages = Outages::new(2);
        outages.add("old", &times(&[span(0, 60)]));
        outages.add("old", &Times { is_ongoing: true, ..times(&[span(60, 120)]) });
        outages.add("shop", &times(&[span(25, 50), span(75, 100)]));

        let list = outages.list(|_| 2.0);

        let found = list.iter().map(|o| (o.target.as_str(), o.own_down_seconds(), o.is_ongoing));
        let expected = [("old", 120.0, true), ("shop", 25.0, false), ("shop", 25.0, false)];
        assert_eq!(Vec::from_iter(found), expected);
    }

    #[test]
    fn time_without_results_does_not_split_an_outage() {
        let mut outages = Outages::new(1);
        // Good runs follow the second gap.
        let gaps = vec![span(100, 150), span(200, 250)];
        outages.add("", &Times { gaps, ..times(&[span(0, 100), span(150, 200), span(300, 310)]) });

        let list = outages.list(|_| 1.0);

        assert_eq!(Vec::from_iter(list.iter().map(|outage| outage.down_seconds)), [150.0, 10.0]);
        let remarks = Vec::from_iter(list.iter().map(DownPeriod::remark));
        assert_eq!(remarks, ["partly without data", ""]);
    }

    #[test]
    fn only_an_outage_that_is_over_has_an_unseen_end() {
        let mut outages = Outages::new(1);
        let spans = [span(0, 100), span(200, 250), span(300, 310)];
        let unseen_ends = vec![span(99, 100), span(309, 310)];
        outages.add("", &Times { unseen_ends, is_ongoing: true, ..times(&spans) });

        let list = outages.list(|_| 1.0);

        let remarks = Vec::from_iter(list.iter().map(DownPeriod::remark));
        assert_eq!(remarks, ["may have lasted longer", "", ""]);
    }

    #[test]
    fn outage_has_an_error_rate_if_errors_fill_most_of_it() {
        let errors = |from_s, until_s| {
            let whole = span(from_s, until_s);
            vec![DownSpan { down_ms: whole.down_ms * 3 / 10, ..whole }]
        };
        let mut outages = Outages::new(1);
        outages.add("", &Times { errors: errors(0, 400), ..times(&[span(0, 400)]) });
        outages.add("", &Times { errors: errors(300, 480), ..times(&[span(300, 480)]) });
        outages.add("", &Times { errors: errors(900, 960), ..times(&[span(900, 1_500)]) });

        let list = outages.list(|_| 1.0);

        let remarks = Vec::from_iter(list.iter().map(DownPeriod::remark));
        assert_eq!(remarks, ["errors in 30 % of runs for 8 min", ""]);
    }

    #[test]
    fn flapping_target_leaves_room_for_the_others() {
        let many = Vec::from_iter((0..6_000).map(|n| span(10 * n, 10 * n + 5)));
        let mut outages = Outages::new(2);

        outages.add("flapping", &times(&many));
        outages.add("shop", &times(&many[..3]));

        assert_eq!(outages.list(|_| 2.0).len(), OUTAGES_MAX + 3);
    }
}
