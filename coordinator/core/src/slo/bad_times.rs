//! Finds outages in a fed ledger, as `bad_runs.rs` does in a stream of runs.
//!
//! Real traffic always has some errors. So a point fails only if its share of errors reaches the
//! rate at which a rule fires. Failing points are an outage only if they have enough errors to keep
//! the rule's short window over its limit. All times are exact to one step.

use std::ops::Range;

use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::buckets::{self, ceil, scaled, step_us};
use super::late_counts::complete_until_us;
use super::open_events::OpenEvents;
use super::{bad_runs, budget, detection_time, feed, packing};

/// An outage is over after this many good steps.
const RECOVERY_STEPS: u64 = 2;
/// With little traffic, the good events must also be so many that the outage would have spoiled
/// this many thousandths of an event. Chance does that in 1 of 150 cases.
const RECOVERY_MILLI_EVENTS: u64 = 5_000;
/// Errors below this burn rate are background, if an outage follows them.
const BACKGROUND_BURN: u64 = 3;
/// An outage begins where the share of errors rises by this factor over the background.
const ONSET_RISE: u64 = 10;

/// The points of a ledger, as one rule sees them.
pub(crate) struct Points<'a> {
    ledger: &'a LedgerRecord,
    feed: &'a Feed,
    rule: &'a BurnRateRule,
    /// The share of errors from which a point fails.
    limit_ppm: u64,
    /// The share of errors below which they can be background.
    background_ppm: u64,
}

impl<'a> Points<'a> {
    /// `share_milli` is the part of the rule's burn rate that makes a point fail.
    pub(crate) fn of(
        ledger: &'a LedgerRecord,
        spec: &SloSpec,
        rule: &'a BurnRateRule,
        share_milli: u64,
    ) -> Option<Points<'a>> {
        let firing_ppm = detection_time::firing_ratio_ppm(spec.target_ppm, rule);
        let limit_ppm = scaled(firing_ppm, share_milli, 1_000).min(1_000_000);
        let background_ppm = BACKGROUND_BURN * budget::allowed_ppm(spec.target_ppm);
        Some(Points { ledger, feed: ledger.feed.as_ref()?, rule, limit_ppm, background_ppm })
    }

    /// The outage that makes the rule fire now.
    pub(crate) fn newest(&self) -> Option<BadRuns> {
        let end_us = self.feed.read_until_us.saturating_sub_unsigned(self.feed.late_us);
        let end_us = end_us.max(self.feed.data_until_us).min(complete_until_us(self.feed));
        let all = self.bursts(None, end_us - self.rule.long_us as i64);
        let is_recent = |time: &&Range<i64>| time.end > end_us - self.rule.short_us as i64;
        let recent = all.iter().find(is_recent).zip(all.last()).map(|(a, b)| a.start..b.end);
        let outage = self.outages(&all).pop().filter(|time| is_recent(&time));
        Some(self.runs(&self.without_background(outage.or(recent)?), end_us))
    }

    /// Moves the start of an outage past the background errors that led up to it. For a rule with a
    /// low limit, these can look like one burst of several hours.
    fn without_background(&self, time: Range<i64>) -> Range<i64> {
        let ratio_ppm = |c: &Bucket| scaled(1_000_000, c.bad, c.good.saturating_add(c.bad));
        let all = self.counts(&time);
        let is_onset = |point: &Range<i64>| {
            let (before, own) = (self.counts(&(time.start..point.start)), self.counts(point));
            ratio_ppm(&before) < self.background_ppm
                && before.bad < all.bad / 2
                && own.bad >= RECOVERY_MILLI_EVENTS
                && ratio_ppm(&own) >= ONSET_RISE * ratio_ppm(&before)
        };
        let inner = |point: &Range<i64>| time.start < point.start && point.start < time.end;
        let onset = self.failing(time.start).into_iter().filter(inner).find(is_onset);
        onset.map_or(time.start, |point| point.start)..time.end
    }

    /// Returns `known` as it is now, followed by the outages after it.
    pub(crate) fn after(&self, known: BadRuns) -> Vec<BadRuns> {
        let end_us = self.feed.read_until_us;
        let fine_us = self.ledger.series.first().map_or(0, |fine| self.kept_since_us(fine));
        let is_settled = bad_runs::is_over(&known) && known.last_us <= fine_us;
        let mut from_us = known.last_us.max(fine_us);
        let mut first = known.first_us..known.last_us;
        let mut later = if is_settled {
            self.bursts(None, from_us)
        } else {
            // The newest points of the outage may have been repaired since.
            from_us = known.last_us.min(end_us - feed::REPAIR_US).max(known.first_us);
            let seed = Some(first.start..from_us).filter(|seed| !seed.is_empty());
            let mut all = self.bursts(seed, from_us);
            let own = all.iter().take_while(|time| time.start < known.last_us).count();
            first.end = all.drain(..own).next_back().map_or(known.last_us, |time| time.end);
            all
        };
        // Scattered failures go on as long as they come within the rule's short window.
        while let Some(next) = later.first()
            && !is_settled
            && self.joins(&first, next)
        {
            first.end = later.remove(0).end;
        }
        let later = self.outages(&later);
        let until_us = |i: usize| later.get(i).map_or(end_us, |next| next.start);
        let first = match is_settled {
            true => BadRuns { newest_good_us: until_us(0).min(self.feed.data_until_us), ..known },
            false => self.runs(&first, until_us(0)),
        };
        let later = later.iter().enumerate().map(|(i, time)| self.runs(time, until_us(i + 1)));
        std::iter::once(first).chain(later).collect()
    }

    fn counts(&self, time: &Range<i64>) -> Bucket {
        buckets::between(self.ledger, time.start, time.end, self.feed.read_until_us)
    }

    fn fails(&self, counts: &Bucket) -> bool {
        let all = counts.good.saturating_add(counts.bad);
        counts.bad > 0 && scaled(1_000_000, counts.bad, all) >= self.limit_ppm
    }

    /// The first full hour that a series has.
    fn kept_since_us(&self, series: &BucketSeries) -> i64 {
        let kept_us = u64::from(series.keep.saturating_sub(1)) * series.width_us;
        ceil(self.feed.read_until_us - kept_us as i64, HOUR_US)
    }

    /// The failing points after `from_us`, oldest first. Each time is taken from the finest series
    /// that has it.
    fn failing(&self, from_us: i64) -> Vec<Range<i64>> {
        let (mut failing, mut until_us) = (Vec::new(), self.feed.read_until_us);
        let open = OpenEvents::of(self.ledger);
        for series in &self.ledger.series {
            let since_us = self.kept_since_us(series).min(until_us);
            let fails = |bucket: &Bucket| {
                let bad = open.as_ref().map_or(bucket.bad, |o| o.failed(bucket, series.width_us));
                self.fails(&Bucket {
                    bad,
                    good: bucket.good.saturating_add(bucket.bad - bad),
                    ..*bucket
                })
            };
            let recent = packing::since(series, buckets::index_of(from_us, series.width_us));
            for bucket in recent.filter(fails).collect::<Vec<_>>().iter().rev() {
                let start_us = (bucket.index * series.width_us) as i64;
                let end_us = start_us + series.width_us as i64;
                if (since_us..until_us).contains(&start_us) && end_us > from_us {
                    failing.push(start_us..end_us);
                }
            }
            until_us = since_us;
        }
        failing.reverse();
        failing
    }

    /// Joins the failing points after `from_us` that have no recovery between them.
    fn bursts(&self, seed: Option<Range<i64>>, from_us: i64) -> Vec<Range<i64>> {
        let mut bursts = Vec::from_iter(seed);
        for point in self.failing(from_us) {
            match bursts.last_mut() {
                Some(last) if !self.has_recovered(last, point.start) => last.end = point.end,
                Some(_) | None => bursts.push(point),
            }
        }
        bursts
    }

    /// Whether the points from the end of `burst` until `until_us` show that it is over.
    fn has_recovered(&self, burst: &Range<i64>, until_us: i64) -> bool {
        let least_us = RECOVERY_STEPS * step_us(self.ledger);
        if until_us - burst.end < least_us as i64 {
            return false;
        }
        let (during, after) = (self.counts(burst), self.counts(&(burst.end..until_us)));
        let spoiled = scaled(after.good, during.bad, during.good.saturating_add(during.bad));
        after.planned >= least_us
            && (self.feed.unit() == CountUnit::Time || spoiled >= RECOVERY_MILLI_EVENTS)
    }

    /// Whether the errors of a time are enough to keep the rule's short window over its limit.
    fn is_large(&self, time: &Range<i64>) -> bool {
        let (own, end_us) = (self.counts(time), self.feed.read_until_us);
        let long = self.counts(&(end_us - self.rule.long_us as i64..end_us));
        let usual = scaled(long.good.saturating_add(long.bad), self.rule.short_us, long.planned);
        self.fails(&own) && own.bad >= scaled(usual, self.limit_ppm, 1_000_000)
    }

    /// Whether two bursts are parts of the same scattered failures.
    fn joins(&self, earlier: &Range<i64>, later: &Range<i64>) -> bool {
        let is_thin = |time: &Range<i64>| {
            let own = self.counts(time);
            own.bad < own.good && (!self.is_large(time) || !self.has_recovered(time, later.start))
        };
        later.start - earlier.end < self.rule.short_us as i64
            && !self.is_large(later)
            && is_thin(earlier)
            && self.fails(&self.counts(&(earlier.start..later.end)))
    }

    fn outages(&self, bursts: &[Range<i64>]) -> Vec<Range<i64>> {
        let mut outages: Vec<Range<i64>> = Vec::new();
        for burst in bursts {
            match outages.last_mut() {
                Some(last) if self.joins(last, burst) => last.end = burst.end,
                Some(_) | None => outages.push(burst.clone()),
            }
        }
        outages.retain(|time| self.is_large(time));
        outages
    }

    /// Describes an outage. It has good counts after it only if it is over by `until_us`.
    fn runs(&self, time: &Range<i64>, until_us: i64) -> BadRuns {
        let (during, step_us) = (self.counts(time), step_us(self.ledger));
        let mut runs = BadRuns {
            first_us: time.start,
            last_us: time.end,
            bad: during.bad,
            good_between: during.good,
            interval_us: step_us,
            ..BadRuns::default()
        };
        let until_us = until_us.min(self.feed.data_until_us).min(complete_until_us(self.feed));
        if self.has_recovered(time, until_us) {
            let after = self.counts(&(time.end..until_us));
            let next = self.counts(&(time.end..time.end + (RECOVERY_STEPS * step_us) as i64));
            let unseen_us = if next.planned > 0 { 0 } else { until_us - after.planned as i64 };
            (runs.good_after, runs.newest_good_us) = (after.good, until_us);
            runs.first_good_us = time.end.max(unseen_us);
        }
        runs
    }
}
