//! Creates the ledger of an objective, and adapts it to a changed objective.
//!
//! A ledger keeps its counts if their meaning stays the same: after a new target, window or policy.
//! After a new indicator or budgeting method, the counts start again, and the periods keep theirs.

use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::buckets::{self, QUARTER_US};
use super::objectives::Lookup;
use super::{feed, identities, periods, policy};
use crate::state::{Rule, State, slos};
use crate::table::path_key;

/// The number of quarters that a ledger of runs with a calendar keeps besides those at its edges.
const QUARTERS_KEPT: u32 = 8;

/// Creates or adapts a ledger. It has one series of time buckets for each bucket width that the
/// objective needs, such as one hour. A series that is still needed keeps its counts.
pub(crate) fn ensure(state: &mut State, namespace: &str, name: &str, spec: &SloSpec) {
    let (now, key) = (state.now(), path_key([namespace, name]));
    let rules = policy::readers(state, namespace, name, spec);
    let hourly = hours_kept(spec, &rules);
    let wanted = widths(spec, &rules, hourly);
    let step_us = wanted[0].0;
    identities::revive(state, &key);
    let known = state.ledgers.get(&key).filter(|ledger| !identities::has_only_periods(ledger));
    let (feed, keeps_counts) =
        next_feed(state, &slos::lookup(state, namespace), known, spec, step_us);
    let ends_periods = known.is_some_and(|old| {
        // In its first day, a ledger on metrics has only what the source can give again.
        let is_new = spec.probe.is_empty() && old.created_at_us > now - periods::SETTLE_US;
        !is_new && (!keeps_counts || old.calendar != spec.calendar)
    });
    if ends_periods && state.follows(Rule::CountsOutlastEdits) {
        periods::cut(state, &key);
    }
    if !keeps_counts {
        periods::close(state, &key, now);
    }
    let mut old = match state.ledgers.get(&key) {
        Some(old) => old.clone(),
        None => first_ledger(state, namespace, name, spec),
    };
    if !keeps_counts {
        let LedgerRecord { periods, calendar, .. } = old;
        old = LedgerRecord { periods, calendar, ..empty(namespace, name, now) };
    }
    let series = |(width_us, keep)| {
        let mut series = buckets::with_width(&old, width_us).cloned().unwrap_or_default();
        if let Some(steps) = old.series.first().filter(|steps| steps.width_us != step_us)
            && feed.is_some()
            && width_us == step_us
        {
            series.buckets = buckets::resampled(steps, step_us);
        }
        BucketSeries { width_us, keep, ..series }
    };
    let series = wanted.into_iter().map(series).collect();
    let needs_quarters = feed.is_some() || spec.calendar.is_some();
    let excluded = excluded(old.excluded.take(), needs_quarters, hourly);
    // Evaluate the SLO at once, because its rules may have changed.
    let (window_us, judge_at_us) = (spec.window_us, now);
    let mut new = LedgerRecord { series, excluded, feed, window_us, judge_at_us, ..old };
    new.deleted_at_us = 0;
    new.expires_at_us = 0;
    periods::follow(&mut new, spec, now, state.calendar().ahead_us());
    if let Some(old) = state.ledgers.get(&key) {
        state.index.remove_ledger(old);
    }
    state.index.add_ledger(&new);
    state.ledgers.put(new);
}

/// Returns the feed that a ledger has under `spec`, and whether its counts still hold.
pub(super) fn next_feed<'a>(
    state: &State,
    get: &impl Lookup<'a>,
    ledger: Option<&LedgerRecord>,
    spec: &SloSpec,
    step_us: u64,
) -> (Option<Feed>, bool) {
    let old = ledger.and_then(|ledger| ledger.feed.clone());
    if slos::counts_runs(spec) || !spec.parts.is_empty() {
        return (None, old.is_none());
    }
    let old_step_us = ledger.map_or(step_us, buckets::step_us);
    let fingerprint = feed::fingerprint(get, spec, old_step_us);
    let (mut feed, keeps_counts) = feed::renewed(old, spec, fingerprint, state.now());
    if old_step_us != step_us {
        feed.revision += 1;
        feed.fingerprint = feed::fingerprint(get, spec, step_us);
        feed.read_until_us = buckets::floor(feed.read_until_us, step_us);
        feed.data_until_us = feed.data_until_us.min(feed.read_until_us);
    }
    if feed.group_by != spec.group_by {
        // The past is read again for the new groups.
        feed.revision += 1;
        feed.group_by.clone_from(&spec.group_by);
        feed.groups.clear();
        feed.read_from_us = 0;
        feed.read_until_us = 0;
        feed.data_until_us = 0;
    }
    (Some(feed), keeps_counts)
}

fn empty(namespace: &str, name: &str, now: i64) -> LedgerRecord {
    LedgerRecord {
        namespace: namespace.to_owned(),
        slo: name.to_owned(),
        created_at_us: now,
        planned_through_us: now,
        ..LedgerRecord::default()
    }
}

/// A further objective on the same runs begins with the counts of the first one.
fn first_ledger(state: &State, namespace: &str, name: &str, spec: &SloSpec) -> LedgerRecord {
    let first = slos::slo_name(name);
    let counts_the_same = |(_, other): (_, &SloSpec)| {
        slos::counts_runs(other) && slos::counts_runs(spec) && other.probe == spec.probe
    };
    match state.ledgers.get(&path_key([namespace, first])) {
        Some(ledger) if slos::find(state, namespace, first).is_some_and(counts_the_same) => {
            LedgerRecord { slo: name.to_owned(), periods: Vec::new(), ..ledger.clone() }
        }
        Some(_) | None => empty(namespace, name, state.now()),
    }
}

/// How many hourly buckets a ledger keeps. They must last until its longest period has settled.
pub(super) fn hours_kept(spec: &SloSpec, rules: &[BurnRateRule]) -> u32 {
    // A month can be a thirtieth longer than its usual length.
    let period_us = (spec.window_us + spec.window_us / 30).max(periods::MONTH_US);
    let mut kept_us = period_us + periods::SETTLE_US as u64;
    if !slos::counts_runs(spec) {
        kept_us = rules.iter().map(|rule| rule.long_us).fold(kept_us, u64::max);
    }
    u32::try_from(kept_us.div_ceil(HOUR_US) + 2).unwrap_or(u32::MAX)
}

/// The widths of a ledger's series, each with the number of buckets to keep, narrowest first.
fn widths(spec: &SloSpec, rules: &[BurnRateRule], hourly: u32) -> Vec<(u64, u32)> {
    let mut wanted = vec![(HOUR_US, hourly)];
    if slos::counts_runs(spec) {
        wanted.extend(spec.calendar.as_ref().map(|_| (QUARTER_US, QUARTERS_KEPT)));
        wanted.extend(rules.iter().map(|rule| {
            let width = policy::bucket_width_us(rule);
            (width, u32::try_from(rule.long_us.div_ceil(width) + 2).unwrap_or(u32::MAX))
        }));
    } else if spec.parts.is_empty() {
        wanted.extend(feed::layout(spec, rules));
    }
    wanted.sort_unstable_by_key(|(width, keep)| (*width, std::cmp::Reverse(*keep)));
    wanted.dedup_by_key(|(width, _)| *width);
    wanted
}

/// Adapts the series of excluded counts. Hours can become quarters, but not the other way round.
fn excluded(old: Option<BucketSeries>, needs_quarters: bool, hourly: u32) -> Option<BucketSeries> {
    let mut series = old.or_else(|| needs_quarters.then(BucketSeries::default))?;
    if needs_quarters && series.width_us != QUARTER_US {
        series.buckets.iter_mut().for_each(|bucket| bucket.index *= HOUR_US / QUARTER_US);
        series.width_us = QUARTER_US;
    }
    series.keep = hourly.saturating_mul((HOUR_US / series.width_us.max(1)) as u32);
    Some(series)
}
