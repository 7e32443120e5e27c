//! Ledgers whose counts come as points in time: from Prometheus, or from the time slices of a
//! probe.
//!
//! A point replaces the one before it, and the wider buckets are then summed again. So a repeat, a
//! restart or a new leader counts nothing twice, and a late sample repairs its bucket. The leader
//! keeps no progress of its own: [`wanted`] tells it what is left to read.
//!
//! There is one point for each query step. The *surplus* of a step is the amount by which its good
//! or bad events exceed its total; it offsets other steps.

use std::hash::Hasher;

use probity_proto::ResourceKind;
use probity_proto::units::{HOUR_US, SECOND_US};
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

use super::buckets::{self, QUARTER_US, ceil, floor, index_of, step_us};
use super::objectives::Lookup;
use super::retention::Retention;
use super::{
    fault_periods, impossible, late_counts, overlap, packing, partial, policy, recount, unit,
};
use crate::maintenance;
use crate::state::{Rule, State, slos};
use crate::table::path_key;

/// The step that is fine enough for points before [`Wanted::fine_since_us`].
pub const COARSE_STEP_US: u64 = QUARTER_US;
/// Single points can be replaced for this long. Older ones are replaced by whole hours.
pub const REPAIR_US: i64 = HOUR_US as i64;
/// The `DataSource` of a query that names none.
pub const DEFAULT_SOURCE: &str = "prometheus";

/// The possible steps, in seconds. Each divides the wider series.
const STEPS_S: [u64; 5] = [1, 5, 10, 30, 60];
/// The width of the second series, and for how many hours it is kept: the workbook's 6 h, and the
/// hour in which they begin.
const MIDDLE: (u64, u64) = (300 * SECOND_US, 7);
/// The hours of the series with steps, and of that with quarters: the workbook's 3 d.
const FINE_HOURS: u64 = 2;
const QUARTER_HOURS: u64 = 73;
/// Limit for the excluded times of one ledger. Only a new indicator needs the old ones.
const EXCLUDED_MAX: usize = 256;

/// An objective whose counts the leader reads from a source.
#[derive(Debug, Clone, Copy)]
pub struct Wanted<'a> {
    /// The namespace of the SLO.
    pub namespace: &'a str,
    /// The name of the objective.
    pub name: &'a str,
    /// The resolved objective.
    pub spec: &'a SloSpec,
    /// What has been read so far.
    pub feed: &'a Feed,
    /// The length of a point.
    pub step_us: u64,
    /// The oldest time that is needed. It is on the hour.
    pub since_us: i64,
    /// Older points may use [`COARSE_STEP_US`]. It is on the hour.
    pub fine_since_us: i64,
}

/// The objectives on metrics, without the groups, which are read with their objective.
pub(crate) fn with_source(state: &State) -> impl Iterator<Item = (&Resource, &SloSpec)> {
    slos::resolved(state).filter(|(_, spec)| spec.indicator.is_some() && spec.group.is_none())
}

/// Returns all objectives on metrics. One with a calendar waits until its periods are planned.
pub fn wanted(state: &State) -> impl Iterator<Item = Wanted<'_>> {
    with_source(state).filter_map(|(slo, spec)| {
        let ledger = state.ledgers.get(&path_key([&slo.namespace, &slo.name]))?;
        Some(Wanted {
            namespace: &slo.namespace,
            name: &slo.name,
            spec,
            feed: ledger.feed.as_ref()?,
            step_us: step_us(ledger),
            since_us: since_us(state, ledger, spec)?,
            fine_since_us: floor(state.now() - (MIDDLE.1 * HOUR_US) as i64, HOUR_US),
        })
    })
}

/// The start of the budget's window or of the longest window of a rule, on the hour.
fn since_us(state: &State, ledger: &LedgerRecord, spec: &SloSpec) -> Option<i64> {
    let rules_us = policy::longest_us(state, &ledger.namespace, &ledger.slo, spec);
    let start_us = buckets::window(ledger, state.now())?.start;
    Some(floor(start_us.min(state.now() - rules_us as i64), HOUR_US).max(0))
}

/// How much of the past that an objective needs has been read, in parts per million.
pub(crate) fn progress_ppm(state: &State, ledger: &LedgerRecord, spec: &SloSpec) -> u64 {
    let Some(feed) = ledger.feed.as_ref().filter(|_| spec.probe.is_empty()) else {
        return 1_000_000;
    };
    let since_us = since_us(state, ledger, spec).filter(|_| feed.read_until_us != 0);
    match since_us {
        None => 0,
        Some(since_us) if feed.read_from_us <= since_us => 1_000_000,
        Some(since_us) => {
            let read_us = feed.read_until_us.abs_diff(feed.read_from_us);
            buckets::scaled(1_000_000, read_us, feed.read_until_us.abs_diff(since_us))
        }
    }
}

/// The queries of an indicator, each with the path of its field.
pub fn queries(indicator: &IndicatorSpec) -> Vec<(&'static str, &MetricQuery)> {
    let all = match &indicator.kind {
        Some(Kind::Ratio(RatioIndicator { good, bad, total, .. })) => vec![
            ("ratioMetric.good", good.as_ref()),
            ("ratioMetric.bad", bad.as_ref()),
            ("ratioMetric.total", total.as_ref()),
        ],
        Some(Kind::Raw(raw)) => vec![("ratioMetric.raw", raw.ratio.as_ref())],
        Some(Kind::Threshold(query)) => vec![("thresholdMetric", Some(query))],
        Some(Kind::Probe(_)) | None => Vec::new(),
    };
    all.into_iter().filter_map(|(path, query)| Some((path, query?))).collect()
}

/// The name of a query's `DataSource`, or `None` if the source is written in place.
pub fn source_name(query: &MetricQuery) -> Option<&str> {
    let name = if query.source.is_empty() { DEFAULT_SOURCE } else { &query.source };
    query.connection.is_none().then_some(name)
}

/// The server that answers a query.
pub fn source<'a>(
    state: &'a State,
    namespace: &str,
    query: &'a MetricQuery,
) -> Option<&'a DataSourceSpec> {
    source_in(&slos::lookup(state, namespace), query)
}

fn source_in<'a: 'q, 'q>(
    get: &impl Lookup<'a>,
    query: &'q MetricQuery,
) -> Option<&'q DataSourceSpec> {
    let Some(name) = source_name(query) else { return query.connection.as_deref() };
    let Some(Spec::DataSource(source)) = &get(ResourceKind::DataSource, name)?.spec else {
        return None;
    };
    Some(source)
}

/// The widths of a fed ledger's series below an hour, each with the number of buckets to keep. The
/// step is at most a tenth of the shortest window of a rule.
pub(super) fn layout(spec: &SloSpec, rules: &[BurnRateRule]) -> Vec<(u64, u32)> {
    let shortest_us = rules.iter().map(|rule| rule.short_us).min();
    let finest_us = shortest_us.filter(|_| spec.probe.is_empty()).unwrap_or(u64::MAX) / 10;
    let steps = STEPS_S.map(|seconds| seconds * SECOND_US);
    let step_us = steps.into_iter().rfind(|step| *step <= finest_us).unwrap_or(SECOND_US);
    let all = [(step_us, FINE_HOURS), MIDDLE, (QUARTER_US, QUARTER_HOURS)];
    all.map(|(width_us, hours)| (width_us, (hours * HOUR_US / width_us) as u32 + 1)).to_vec()
}

/// A number that changes when the points of an objective must be read again. A changed target does
/// not change it, and neither do new credentials.
pub(super) fn fingerprint<'a>(get: &impl Lookup<'a>, spec: &SloSpec, step_us: u64) -> u64 {
    let mut hasher = siphasher::sip::SipHasher13::new();
    let mut add = |bytes: &[u8]| {
        hasher.write(&(bytes.len() as u64).to_le_bytes());
        hasher.write(bytes);
    };
    let own = spec.objectives.first().cloned().unwrap_or_default();
    let counting = ObjectiveSpec {
        threshold: own.threshold,
        slice_target_ppm: own.slice_target_ppm,
        slice_us: own.slice_us,
        ..ObjectiveSpec::default()
    };
    add(&counting.encode_to_vec());
    add(&spec.method.to_le_bytes());
    if let Some(indicator) = &spec.indicator {
        add(&without_remarks(indicator).encode_to_vec());
        add(&spec.calendar.clone().unwrap_or_default().encode_to_vec());
        add(&step_us.to_le_bytes());
        for source in queries(indicator).iter().filter_map(|(_, q)| source_in(get, q)) {
            add(source.url.as_bytes());
            add(source.tenant.as_bytes());
        }
    }
    hasher.finish()
}

/// The indicator without the fields that change no count.
fn without_remarks(indicator: &IndicatorSpec) -> IndicatorSpec {
    let mut kind = indicator.kind.clone();
    if let Some(Kind::Ratio(RatioIndicator { good, bad, total, .. })) = &mut kind {
        for query in [good, bad, total].into_iter().flatten() {
            query.error_labels.clear();
        }
    }
    IndicatorSpec { description: String::new(), kind }
}

/// Returns the feed for a ledger, and whether its counts still hold.
pub(super) fn renewed(
    old: Option<Feed>,
    spec: &SloSpec,
    fingerprint: u64,
    now: i64,
) -> (Feed, bool) {
    let mut old = old.unwrap_or_default();
    if (old.fingerprint, old.unit()) == (fingerprint, unit(spec)) {
        return (old, true);
    }
    let new = Feed {
        unit: unit(spec) as i32,
        // The time tells this feed from one of an SLO that was purged.
        revision: (old.revision + 1).max(now as u64),
        fingerprint,
        excluded: std::mem::take(&mut old.excluded),
        seen_until_us: old.seen_until_us,
        ..Feed::default()
    };
    (new, false)
}

fn time_of(counts: &ObjectiveCounts) -> TimeRange {
    let length_us = (counts.points.len() as u64).saturating_mul(counts.step_us);
    TimeRange {
        from_us: counts.from_us,
        until_us: counts.from_us.saturating_add_unsigned(length_us),
    }
}

/// Whether the ledger of their objective can take these counts.
pub(crate) fn accepts(state: &State, counts: &ObjectiveCounts) -> bool {
    let ledger = state.ledgers.get(&path_key([&counts.namespace, &counts.slo]));
    let Some(ledger) = ledger.filter(|ledger| ledger.deleted_at_us == 0) else { return false };
    ledger.feed.as_ref().is_some_and(|feed| feed.revision == counts.revision)
        && (counts.points.is_empty() || fits(ledger, counts, time_of(counts).until_us, state.now()))
}

/// Stores accepted counts in the ledger `key`, which is that of their objective or of their group.
pub(crate) fn put(state: &mut State, key: &str, counts: &ObjectiveCounts) {
    let time = time_of(counts);
    let Some(ledger) = state.ledgers.get(key) else { return };
    let points = informative(ledger, counts);
    let found = slos::find(state, &ledger.namespace, &ledger.slo);
    let needed_us = found.and_then(|(_, spec)| since_us(state, ledger, spec)).unwrap_or(0);
    let is_rechecked = counts.is_rechecked && state.follows(Rule::RecheckedLabels);
    // Such a finding is dated so that the next read without it ends it.
    let brevity_us = if is_rechecked { impossible::KEPT_US } else { 0 };
    let Some(feed) = state.ledgers.get_mut(key).and_then(|l| l.feed.as_mut()) else { return };
    if points.is_empty() {
        return feed.error.clone_from(&counts.error);
    }
    if time.until_us >= feed.read_until_us {
        feed.error.clone_from(&counts.error);
        feed.warning.clone_from(&counts.warning);
        feed.late_us = counts.late_us;
        impossible::note(feed, counts, time.until_us - brevity_us);
    }
    feed.counting = counts.counting;
    partial::note(feed, time, &counts.partial);
    partial::clear(feed, TimeRange { from_us: 0, until_us: needed_us });
    let seen = points.iter().rposition(|point| point.covered_us > 0 || counts.has_series);
    if let Some(last) = seen {
        let until_us = time.from_us + (last as i64 + 1) * counts.step_us as i64;
        feed.seen_until_us = feed.seen_until_us.max(until_us);
    }
    if let Some(ledger) = state.ledgers.get_mut(key) {
        late_counts::note(ledger, counts, &points);
        recount::note(ledger, counts, time, needed_us);
    }
    replace(state, key, counts.from_us, counts.step_us, &points);
}

/// The points of `counts`. One from a partial answer has no data if the ledger knows more.
fn informative(ledger: &LedgerRecord, counts: &ObjectiveCounts) -> Vec<CountPoint> {
    let mut points = counts.points.clone();
    if !counts.partial.is_empty()
        && let Some(series) = buckets::with_width(ledger, counts.step_us)
    {
        let first = index_of(counts.from_us, counts.step_us);
        for known in packing::since(series, first) {
            let Some(point) = points.get_mut((known.index - first) as usize) else { break };
            let closes_events = counts.counting() == Counting::GoodApart && point.good > known.good;
            if (point.bad, point.good) < (known.bad, known.good) && !closes_events {
                *point = CountPoint::default();
            }
        }
    }
    points
}

/// Whether points leave no gap, and are enough to sum each wider bucket that they touch.
fn fits(ledger: &LedgerRecord, counts: &ObjectiveCounts, until_us: i64, now: i64) -> bool {
    let Some(feed) = &ledger.feed else { return false };
    let (from_us, step_us) = (counts.from_us, counts.step_us);
    let is_kept = |at_us: i64| {
        floor(at_us, HOUR_US) == at_us
            || step_us == buckets::step_us(ledger) && at_us >= feed.read_until_us - REPAIR_US
    };
    let touches = from_us <= feed.read_until_us && until_us >= feed.read_from_us;
    step_us <= QUARTER_US
        && buckets::with_width(ledger, step_us).is_some()
        && from_us >= 0
        && floor(from_us, step_us) == from_us
        && until_us <= now
        && (touches || feed.read_until_us == 0)
        && is_kept(from_us)
        && is_kept(until_us)
}

/// Replaces points, and sums the wider buckets again. A bucket never loses data: a source that has
/// forgotten its past does not erase what was read before.
pub(super) fn replace(
    state: &mut State,
    key: &str,
    from_us: i64,
    step: u64,
    points: &[CountPoint],
) {
    let until_us = from_us + (points.len() as u64 * step) as i64;
    let excluded_now = excluded_times(state, key, from_us);
    let Some(ledger) = state.ledgers.get(key) else { return };
    let retention = Retention::of(state, ledger, buckets::end_us(ledger, 0).max(until_us));
    let in_composite = overlap::composite(state, ledger).is_some();
    // Packed buckets are dropped once an hour.
    let repacks = packing::reaches(ledger, from_us) || floor(until_us, HOUR_US) > from_us;
    let Some(ledger) = state.ledgers.get_mut(key) else { return };
    if repacks {
        packing::unpack(ledger);
    }
    let LedgerRecord { feed: Some(feed), series, excluded, .. } = ledger else { return };
    let Some(position) = series.iter().position(|series| series.width_us == step) else { return };
    let Some((base, wider)) = series[position..].split_first_mut() else { return };
    let points = (from_us..).step_by(step as usize).zip(points.iter().copied());
    let points: Vec<_> = points.filter(|(_, point)| point.covered_us > 0).collect();
    for &(start_us, CountPoint { good, bad, covered_us, surplus, .. }) in &points {
        let index = index_of(start_us, step);
        let planned = covered_us.min(step);
        *buckets::at(base, index) = Bucket { index, planned, good, bad, missed: surplus };
        feed.data_until_us = feed.data_until_us.max(start_us + step as i64);
    }
    if in_composite {
        overlap::remember(feed, &points, step as i64);
    }
    remember_excluded(&mut feed.excluded, excluded_now);
    let touched =
        |width_us| (floor(from_us, width_us)..ceil(until_us, width_us)).step_by(width_us as usize);
    for series in wider {
        let width_us = series.width_us;
        for start_us in touched(width_us) {
            let summed = buckets::sum_times(base, start_us, start_us + width_us as i64, i64::MAX);
            let summed = buckets::offset_surplus(summed, feed.counting());
            let index = index_of(start_us, width_us);
            if summed.planned > 0 && summed.planned >= buckets::sum(series, index, index).planned {
                *buckets::at(series, index) = Bucket { index, ..summed };
            }
        }
    }
    if let Some(series) = excluded {
        touched(QUARTER_US).for_each(|start_us| exclude(series, base, feed, start_us));
    }
    if feed.read_until_us == 0 || from_us < feed.read_from_us {
        feed.read_from_us = from_us;
    }
    feed.read_until_us = feed.read_until_us.max(until_us);
    let end_us = feed.read_until_us;
    // A longer window must read the hours again that the ledger has dropped.
    let kept_hours = series.last().map_or(0, |hourly| hourly.keep);
    let kept_since_us = floor(end_us, HOUR_US) - i64::from(kept_hours) * HOUR_US as i64;
    feed.read_from_us = feed.read_from_us.max(kept_since_us);
    retention.trim(ledger);
    if repacks {
        packing::pack(ledger);
    }
}

/// Sums the excluded points of the quarter of an hour that begins at `start_us`. A point that is
/// partly excluded counts whole, because its failures most likely lie in the excluded part.
fn exclude(series: &mut BucketSeries, base: &BucketSeries, feed: &Feed, start_us: i64) {
    let times = &feed.excluded;
    let (index, end_us) = (index_of(start_us, QUARTER_US), start_us + QUARTER_US as i64);
    let (mut total, mut done_us) = (Bucket::default(), start_us);
    for time in times.iter().filter(|time| time.from_us < end_us && time.until_us > start_us) {
        let from_us = floor(time.from_us, base.width_us).max(done_us);
        done_us = ceil(time.until_us, base.width_us).min(end_us);
        let part = buckets::sum_times(base, from_us, done_us, i64::MAX);
        total = buckets::zip(total, part, u64::saturating_add);
    }
    if total.planned > 0 && total.planned >= buckets::sum(series, index, index).planned {
        *buckets::at(series, index) =
            Bucket { index, missed: 0, ..buckets::offset_surplus(total, feed.counting()) };
    }
}

/// The past times after `from_us` that maintenance and game days exclude from a budget.
fn excluded_times(state: &State, key: &str, from_us: i64) -> Vec<TimeRange> {
    let ledger = state.ledgers.get(key);
    let Some((slo, _)) = ledger.and_then(|l| slos::find(state, &l.namespace, &l.slo)) else {
        return Vec::new();
    };
    let of_days = fault_periods::excluded_times(state, slo, from_us);
    let all = maintenance::excluded_times(state, slo, from_us).into_iter().chain(of_days);
    all.map(|time| TimeRange { from_us: time.start, until_us: time.end.min(state.now()) })
        .filter(|time| time.from_us < time.until_us)
        .collect()
}

fn remember_excluded(known: &mut Vec<TimeRange>, new: Vec<TimeRange>) {
    known.extend(new);
    buckets::join_times(known);
    known.drain(..known.len().saturating_sub(EXCLUDED_MAX));
}
