//! Turns the timeline of a check into times for each bucket, and into outages.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_proto::times::{HOUR_US, MINUTE_US};
use probity_proto::v1::OpenHistoryRecord;

use super::timeline::{Stretch, Timeline};
use super::times::{DownSpan, TimeCell, Times};
use crate::history::coding::{put_field, take_field};
use crate::history::open::ZONES_MAX;
use crate::history::tier::Tier;

/// For this long and two intervals, another prober can add its results, or turn out to be sick.
const OPEN_US: i64 = 15 * MINUTE_US;
/// The outages of one check between two sweeps of a tier. Further ones are joined with the last.
const OUTAGES_MAX: usize = 100;
/// An outage continues across a time without results, such as a restart, of at most this length.
const GAP_US_MAX: i64 = HOUR_US;
/// If the failing probers fall silent, good runs of any other end their outage after this long.
const OVERDUE_US_MAX: i64 = 2 * MINUTE_US;
const WHOLE_PPM: i64 = 1_000_000;

/// Whether a check can get further results.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Future {
    Runs { interval_us: u64 },
    Deleted,
}

/// Settles what is old enough, and takes the times of one tier out of the record.
pub(crate) fn take_settled(
    record: &mut OpenHistoryRecord,
    tier: Tier,
    future: Future,
    now: i64,
) -> Times {
    match future {
        Future::Runs { interval_us } => {
            // The clock does not count: after a time without coordinators, all reports are late.
            let stretches = Timeline::read(&record.timeline).stretches;
            let newest_us = stretches.iter().map(|s| s.last_us).max().unwrap_or(0).min(now);
            let open_us = OPEN_US.saturating_add_unsigned(interval_us.saturating_mul(2));
            settle(record, newest_us.saturating_sub(open_us) / HOUR_US * HOUR_US);
        }
        Future::Deleted => {
            settle(record, now);
            record.timeline = Vec::new();
        }
    }
    let mut tiers = read_tiers(&record.times);
    let taken = std::mem::take(&mut tiers[tier.id as usize]);
    record.times = write_tiers(&tiers);
    taken
}

/// The times of a record until `now`, with those that are not settled yet.
pub(crate) fn read_open(record: &OpenHistoryRecord, tier: Tier, now: i64) -> Times {
    let mut times = std::mem::take(&mut read_tiers(&record.times)[tier.id as usize]);
    let timeline = Timeline::read(&record.timeline);
    count(&mut times, tier, &timeline, now);
    times.is_ongoing = times.outages.last().is_some_and(|last| is_ongoing(last, &timeline, now));
    times
}

/// Whether an outage ends only because its results do, and a further bad run would continue it.
fn is_ongoing(outage: &DownSpan, timeline: &Timeline<'_>, now: i64) -> bool {
    let all = timeline.aligned();
    let end_us = outage.until_ms * 1_000;
    let has_recovered = |zone: &[u8]| {
        all.iter().filter(|s| !s.is_bad).any(|good| {
            (good.zone == zone && good.from_us >= end_us)
                || good.last_us - good.from_us.max(end_us) > OVERDUE_US_MAX
        })
    };
    let mut last = all.iter().filter(|s| s.until_us.min(now) / 1_000 == outage.until_ms);
    now - end_us <= GAP_US_MAX && last.any(|s| s.is_bad && !has_recovered(s.zone))
}

/// Whether bad runs follow an outage of their zone without a good run in between. After a restart
/// or an edit, a single one is then enough.
fn resumes_outage(next: &Stretch<'_>, all: &[Stretch<'_>]) -> bool {
    let earlier = || all.iter().filter(|s| s.zone == next.zone && s.from_us < next.from_us);
    let last_good_us = earlier().filter(|s| !s.is_bad).map(|s| s.last_us).max();
    let mut open = earlier().filter(|s| s.is_outage() && Some(s.last_us) > last_good_us);
    next.is_bad && open.any(|s| (0..=GAP_US_MAX).contains(&(next.from_us - s.until_us)))
}

/// Moves the time before `until_us` from the timeline into the times.
pub(super) fn settle(record: &mut OpenHistoryRecord, until_us: i64) {
    let mut timeline = Timeline::read(&record.timeline);
    if timeline.stretches.is_empty() || until_us <= timeline.settled_us {
        return;
    }
    let mut tiers = read_tiers(&record.times);
    for (tier, times) in Tier::ALL.into_iter().zip(&mut tiers) {
        count(times, tier, &timeline, until_us);
    }
    timeline.settled_us = until_us;
    record.times = write_tiers(&tiers);
    record.timeline = timeline.write();
}

fn read_tiers(mut bytes: &[u8]) -> [Times; 2] {
    Tier::ALL.map(|_| Times::read(take_field(&mut bytes).unwrap_or_default()))
}

fn write_tiers(tiers: &[Times; 2]) -> Vec<u8> {
    let mut out = Vec::new();
    if tiers.iter().any(|times| !times.total.is_empty()) {
        tiers.iter().for_each(|times| put_field(&mut out, &times.write()));
    }
    out.shrink_to_fit();
    out
}

/// Counts each period in which no result changes.
fn count(times: &mut Times, tier: Tier, timeline: &Timeline<'_>, until_us: i64) {
    let from_us = timeline.settled_us;
    let stretches = timeline.aligned();
    let edges = stretches.iter().flat_map(|stretch| [stretch.from_us, stretch.until_us]);
    let mut edges: Vec<i64> = edges.map(|at_us| at_us.max(from_us).min(until_us)).collect();
    edges.sort_unstable();
    edges.dedup();
    let in_outage = stretches.iter().map(|s| s.is_outage() || resumes_outage(s, &stretches));
    let in_outage = Vec::from_iter(in_outage);
    for pair in edges.windows(2) {
        let all = stretches.iter().zip(in_outage.iter().copied());
        let standing = all.filter(|(s, _)| (s.from_us..s.until_us).contains(&pair[0]));
        // This limits the work after a long pause.
        let start_us = pair[0].max(pair[1] - tier.span_us_max);
        count_period(times, tier, standing, start_us / 1_000..pair[1] / 1_000);
    }
    add_gaps(times, timeline, until_us);
}

/// Adds each gap that begins by `until_us` in full, because its bad run then leaves the timeline.
fn add_gaps(times: &mut Times, timeline: &Timeline<'_>, until_us: i64) {
    for Range { start, end } in timeline.gaps_us() {
        if start <= until_us && end - start <= GAP_US_MAX && times.gaps.len() < OUTAGES_MAX {
            times.gaps.push(DownSpan { from_ms: start / 1_000, until_ms: end / 1_000, down_ms: 0 });
        }
    }
}

/// The probers of one zone that have a result.
#[derive(Default)]
struct Probers {
    all: i64,
    bad: i64,
    in_outage: i64,
}

impl Probers {
    fn add(&mut self, stretch: &Stretch<'_>) {
        self.all += 1;
        self.bad += i64::from(stretch.is_bad);
    }

    fn down_ppm(&self) -> i64 {
        WHOLE_PPM * self.bad / self.all
    }
}

/// `standing` has the stretches of the period, and whether each is part of an outage.
fn count_period<'a>(
    times: &mut Times,
    tier: Tier,
    standing: impl Iterator<Item = (&'a Stretch<'a>, bool)>,
    period_ms: Range<i64>,
) {
    let mut zones: BTreeMap<&[u8], Probers> = BTreeMap::new();
    let mut labels: BTreeMap<&[u8], Probers> = BTreeMap::new();
    for (stretch, is_in_outage) in standing {
        let zone = zones.entry(stretch.zone).or_default();
        zone.add(stretch);
        zone.in_outage += i64::from(is_in_outage);
        labels.entry(stretch.label).or_default().add(stretch);
    }
    if zones.is_empty() || period_ms.is_empty() {
        return;
    }
    let down_ppm = zones.values().map(Probers::down_ppm).sum::<i64>() / zones.len() as i64;
    let down_ms = spread(&mut times.total, tier, &period_ms, down_ppm);
    for (label, probers) in labels {
        let label = String::from_utf8_lossy(label).into_owned();
        if times.zones.len() < ZONES_MAX || times.zones.contains_key(&label) {
            spread(times.zones.entry(label).or_default(), tier, &period_ms, probers.down_ppm());
        }
    }
    if zones.values().any(|probers| 2 * probers.in_outage > probers.all) {
        let span = DownSpan { from_ms: period_ms.start, until_ms: period_ms.end, down_ms };
        span.add_to(&mut times.outages, OUTAGES_MAX);
    }
}

/// Adds a period to its buckets, and returns its downtime.
fn spread(cells: &mut Vec<TimeCell>, tier: Tier, period_ms: &Range<i64>, down_ppm: i64) -> i64 {
    let width_ms = tier.width_us / 1_000;
    let mut sum_ms = 0;
    for index in period_ms.start / width_ms..=(period_ms.end - 1) / width_ms {
        let start_ms = index * width_ms;
        let watched_ms = period_ms.end.min(start_ms + width_ms) - period_ms.start.max(start_ms);
        let down_ms = (watched_ms * down_ppm + WHOLE_PPM / 2) / WHOLE_PPM;
        sum_ms += down_ms;
        match cells.last_mut().filter(|cell| cell.index == index) {
            Some(cell) => {
                cell.watched_ms += watched_ms;
                cell.down_ms += down_ms;
            }
            None => cells.push(TimeCell { index, watched_ms, down_ms }),
        }
    }
    sum_ms
}

#[cfg(test)]
mod tests {
    use probity_proto::times::SECOND_US;

    use super::*;

    /// One prober with a run every 5 s. Each stretch is bad or not, and has its seconds.
    fn record_of(stretches: &[(bool, i64, i64)]) -> OpenHistoryRecord {
        let mut timeline = Timeline::default();
        for &(is_bad, from_s, until_s) in stretches {
            let [from_us, last_us, until_us] =
                [from_s, until_s - 5, until_s].map(|s| s * SECOND_US);
            timeline.add(Stretch {
                prober: b"a",
                label: b"eu",
                zone: b"eu",
                is_bad,
                from_us,
                last_us,
                until_us,
            });
        }
        OpenHistoryRecord { timeline: timeline.write(), ..OpenHistoryRecord::default() }
    }

    #[test]
    fn gap_is_read_once_wherever_the_timeline_is_settled() {
        for settled_s in [0, 50, 100, 120, 150, 300] {
            let mut record = record_of(&[(true, 10, 100), (true, 150, 200)]);

            settle(&mut record, settled_s * SECOND_US);

            let gap = DownSpan { from_ms: 100_000, until_ms: 150_000, down_ms: 0 };
            assert_eq!(read_open(&record, Tier::HOURS, HOUR_US).gaps, [gap], "{settled_s}");
        }
    }

    #[test]
    fn long_gap_is_not_stored() {
        let mut record = record_of(&[(true, 10, 100), (true, 4_000, 5_000)]);

        settle(&mut record, 2 * HOUR_US);

        assert_eq!(read_open(&record, Tier::HOURS, 2 * HOUR_US).gaps, []);
    }

    #[test]
    fn outage_is_ongoing_until_a_good_run_or_a_long_silence() {
        let failing = record_of(&[(true, 10, 100)]);
        let recovered = record_of(&[(true, 10, 100), (false, 100, 105)]);
        for (record, now_s, expected) in [
            (&failing, 98, true),
            (&failing, 110, true),
            (&failing, 300, true),
            (&failing, 4_000, false),
            (&recovered, 102, false),
        ] {
            let times = read_open(record, Tier::HOURS, now_s * SECOND_US);

            assert_eq!(times.is_ongoing, expected, "at {now_s} s");
        }
    }

    #[test]
    fn first_run_after_a_restart_or_an_edit_decides_whether_the_outage_lasts() {
        for (case, prober, zone, is_bad, runs_s, expected) in [
            ("restart", b"a", b"eu", true, [115, 115], (true, 117)),
            ("long restart", b"a", b"eu", true, [900, 900], (true, 902)),
            ("recovery in a restart", b"a", b"eu", false, [115, 115], (false, 100)),
            ("new prober fails", b"b", b"eu", true, [100, 100], (true, 102)),
            ("new prober succeeds", b"b", b"eu", false, [100, 100], (false, 100)),
            ("good zone reports first", b"b", b"us", false, [900, 900], (true, 100)),
            ("only a good zone is left", b"b", b"us", false, [0, 300], (false, 100)),
        ] {
            let mut record = record_of(&[(true, 10, 100)]);
            let mut timeline = Timeline::read(&record.timeline);
            let [from_us, last_us] = runs_s.map(|s: i64| s * SECOND_US);
            let until_us = last_us + 5 * SECOND_US;
            timeline.add(Stretch { prober, label: zone, zone, is_bad, from_us, last_us, until_us });
            record.timeline = timeline.write();

            let times = read_open(&record, Tier::HOURS, last_us + 2 * SECOND_US);

            let end_s = times.outages.last().expect("an outage").until_ms / 1_000;
            assert_eq!((times.is_ongoing, end_s), expected, "{case}");
        }
    }

    #[test]
    fn single_bad_run_after_a_recovery_does_not_resume_the_outage() {
        let record = record_of(&[(true, 10, 100), (false, 100, 105), (true, 120, 125)]);

        let times = read_open(&record, Tier::HOURS, 122 * SECOND_US);

        assert_eq!((times.is_ongoing, times.outages.len()), (false, 1));
    }
}
