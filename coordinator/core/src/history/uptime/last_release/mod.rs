//! Streaks and outages as command version 6 stores them, because its members compare their states.
//! That version takes one bad run for an outage if another prober's bad run came just before it.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_evaluator::timeline::GAP_US_MAX;

use super::outages::Outages;
use crate::history::streaks::{Outcome, Streak};

/// The streak without the number, the pace and the duration of its runs.
pub(super) fn without_counts(streak: Streak<'_>) -> Streak<'_> {
    let outcome = if is_bad(&streak) { Outcome::Bad } else { Outcome::Good };
    Streak { outcome, runs: 0, is_dense: false, ..streak }
}

/// `standing` has the times for which the streaks stand.
pub(super) fn outages(streaks: &[Streak<'_>], standing: &[Range<i64>]) -> Outages {
    let mut all = streaks.to_vec();
    for (streak, time) in all.iter_mut().zip(standing) {
        streak.from_us = time.start;
        streak.until_us = time.end;
    }
    let in_outage = Vec::from_iter(all.iter().map(|s| is_outage(s) || resumes_outage(s, &all)));
    let mut edges = Vec::from_iter(all.iter().flat_map(|s| [s.from_us, s.until_us]));
    edges.sort_unstable();
    edges.dedup();
    let has_failing_zone = |time: &Range<i64>| {
        let mut surplus: BTreeMap<&[u8], i64> = BTreeMap::new();
        for (streak, is_in_outage) in all.iter().zip(&in_outage) {
            if (streak.from_us..streak.until_us).contains(&time.start) {
                *surplus.entry(streak.zone).or_default() += if *is_in_outage { 1 } else { -1 };
            }
        }
        surplus.values().any(|probers| *probers > 0)
    };
    let times_us = edges.windows(2).map(|pair| pair[0]..pair[1]).filter(has_failing_zone);
    Outages { times_us: times_us.collect(), gaps_us: gaps_us(streaks), ..Outages::default() }
}

fn is_bad(streak: &Streak<'_>) -> bool {
    streak.outcome == Outcome::Bad
}

fn is_outage(streak: &Streak<'_>) -> bool {
    is_bad(streak) && streak.is_outage()
}

/// Whether bad runs follow an outage of their zone without a good run in between.
fn resumes_outage(next: &Streak<'_>, all: &[Streak<'_>]) -> bool {
    let earlier = || all.iter().filter(|s| s.zone == next.zone && s.from_us < next.from_us);
    let last_good_us = earlier().filter(|s| !is_bad(s)).map(|s| s.last_us).max();
    let mut open = earlier().filter(|s| is_outage(s) && Some(s.last_us) > last_good_us);
    is_bad(next) && open.any(|s| (0..=GAP_US_MAX).contains(&(next.from_us - s.until_us)))
}

/// The periods without any result that follow a bad run, and that a later result has ended.
fn gaps_us(streaks: &[Streak<'_>]) -> Vec<Range<i64>> {
    let gap_after = |bad: &Streak<'_>| {
        let later = streaks.iter().filter(|s| s.until_us > bad.until_us);
        Some(bad.until_us..later.map(|s| s.from_us).min()?)
    };
    let all = streaks.iter().filter(|s| is_bad(s)).filter_map(gap_after);
    let mut gaps = Vec::from_iter(all.filter(|gap| !gap.is_empty()));
    gaps.sort_by_key(|gap| gap.start);
    gaps.dedup();
    gaps.retain(|gap| gap.end - gap.start <= GAP_US_MAX);
    gaps
}
