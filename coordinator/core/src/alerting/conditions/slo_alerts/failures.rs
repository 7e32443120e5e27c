//! Finds the periods of failure behind a burn alert, and whether the failures since some time would
//! fire it alone.

use probity_proto::v1::*;

use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::{definitions, observations};
use crate::slo::bad_times::Points;
use crate::slo::buckets::{self, scaled};
use crate::slo::burn::{self, Burn};
use crate::slo::{self, bad_runs, counts_runs, policy, recency};
use crate::state::State;
use crate::table::path_key;

/// A burn rule, with the present numbers of its windows.
pub(crate) struct Judged {
    pub(crate) alert: AlertRecord,
    pub(crate) spec: SloSpec,
    pub(crate) policy: BurnRatePolicySpec,
    pub(crate) rule: BurnRateRule,
    pub(crate) long: Burn,
    pub(crate) short: Burn,
}

impl Judged {
    /// The rule of an episode. `None` if it is not a burn rule, or is gone.
    pub(crate) fn of(state: &State, episode: &EpisodeRecord) -> Option<Judged> {
        let EpisodeRecord { namespace, slo, rule, .. } = episode;
        let (_, spec) = slo::find(state, namespace, slo)?;
        let alert = state.alerts.get(&path_key([namespace, slo, rule]))?.clone();
        let ledger = state.ledgers.get(&path_key([namespace, slo]))?;
        let policy = policy::of(state, namespace, spec)?;
        let rule = policy.rules.iter().find(|known| known.name == *rule)?.clone();
        let width_us = policy::bucket_width_us(&rule);
        let long = burn::over(state, ledger, spec, width_us, rule.long_us);
        let short = burn::over(state, ledger, spec, width_us, rule.short_us);
        Some(Judged { alert, spec: spec.clone(), policy, rule, long, short })
    }

    fn ledger<'a>(&self, state: &'a State) -> Option<&'a LedgerRecord> {
        state.ledgers.get(&path_key([&self.alert.namespace, &self.alert.slo]))
    }

    /// Whether the alert fires, and not only because data is missing.
    pub(crate) fn is_firing(&self) -> bool {
        self.alert.state() == AlertState::Firing
            && self.short.burn_milli.min(self.long.burn_milli) >= self.rule.burn_rate_milli
    }

    /// How many bad runs or events in the long window fire the rule.
    pub(crate) fn bad_needed(&self) -> u64 {
        let needed = scaled(self.long.bad, self.rule.burn_rate_milli, self.long.burn_milli.max(1));
        needed.max(self.policy.evidence.map_or(0, |least| least.bad_runs.into())).max(1)
    }

    /// Whether the failures after `since_us` alone would fire the rule.
    pub(crate) fn fires_since(&self, state: &State, since_us: i64) -> bool {
        let Judged { spec, rule, long, .. } = self;
        let Some(ledger) = self.ledger(state) else { return false };
        let since_us = since_us.max(state.now() - rule.long_us as i64);
        let rate_milli = rate_since_milli(state, ledger, spec, rule, since_us);
        let is_proved = if counts_runs(spec) {
            (long.bad * rate_milli).div_ceil(long.burn_milli.max(1)) >= self.bad_needed()
        } else {
            let width_us = policy::bucket_width_us(rule);
            !burn::may_be_open(state, ledger, spec, width_us, state.now().abs_diff(since_us))
        };
        rate_milli >= rule.burn_rate_milli && is_proved
    }
}

/// The present period of failure of an objective, as far as it lies after `notified_us`.
pub(crate) fn after(state: &State, judged: &Judged, notified_us: i64) -> Option<BadRuns> {
    let ledger = judged.ledger(state)?;
    let outage = match counts_runs(&judged.spec) {
        true => explaining_after(ledger, judged.short.bad, notified_us),
        false => newest(state, ledger, &judged.spec, &judged.rule),
    };
    let outage = outage.filter(|outage| outage.last_us > notified_us)?;
    Some(BadRuns { first_us: outage.first_us.max(notified_us), ..outage })
}

/// The burn rate that the long window would have with only the failures after `from_us`. The bucket
/// of that time is left out, because it holds earlier ones.
pub(crate) fn rate_since_milli(
    state: &State,
    ledger: &LedgerRecord,
    spec: &SloSpec,
    rule: &BurnRateRule,
    from_us: i64,
) -> u64 {
    if !spec.parts.is_empty() {
        let of_part = |(ledger, spec, weight_milli)| {
            scaled(rate_since_milli(state, ledger, spec, rule, from_us), weight_milli, 1_000)
        };
        return burn::parts(state, ledger, spec).map(of_part).fold(0, u64::saturating_add);
    }
    let width_us = policy::bucket_width_us(rule);
    let end_us = recency::window_end_us(state, ledger, spec, rule.long_us).unwrap_or(state.now());
    let window_us = (end_us - buckets::floor(from_us, width_us) - width_us as i64).max(0) as u64;
    let over = |window_us| burn::over(state, ledger, spec, width_us, window_us);
    let long = over(rule.long_us);
    let new = if window_us == 0 { 0 } else { over(window_us).bad.min(long.bad) };
    scaled(long.burn_milli, new, long.bad.max(1))
}

fn explaining_after(ledger: &LedgerRecord, bad: u64, notified_us: i64) -> Option<BadRuns> {
    let notified = ledger.outages.partition_point(|outage| outage.last_us <= notified_us);
    bad_runs::explaining(&ledger.outages[notified..], bad)
}

/// Returns the outage that explains the `bad` runs of a short window. An outage that an episode has
/// recorded as over does not date a later one.
pub(super) fn explaining(
    state: &State,
    ledger: &LedgerRecord,
    spec: &SloSpec,
    bad: u64,
) -> Option<BadRuns> {
    let episodes = definitions::episodes_of_probe(state, &ledger.namespace, &spec.probe);
    let own = episodes.filter(|episode| episode.outage.is_some());
    let (past, open): (Vec<_>, Vec<_>) = own.partition(|episode| episode.is_over());
    let ends =
        past.iter().filter_map(|e| e.outage).map(|runs| runs.last_us + runs.interval_us as i64);
    // The first alert dates the incident, so it explains nine tenths of the runs, and not half.
    let wanted = if open.is_empty() { scaled(bad, 9, 5) } else { bad };
    let found =
        [wanted, bad].map(|bad| explaining_after(ledger, bad, ends.clone().max().unwrap_or(0)));
    let earliest = found.into_iter().flatten().min_by_key(|runs| runs.first_us);
    earliest.or_else(|| bad_runs::explaining(&ledger.outages, bad))
}

/// The period that makes a rule fire now, for an objective that does not count single runs.
pub(super) fn newest(
    state: &State,
    ledger: &LedgerRecord,
    spec: &SloSpec,
    rule: &BurnRateRule,
) -> Option<BadRuns> {
    if spec.parts.is_empty() {
        return Points::of(ledger, spec, rule, 1_000)?.newest();
    }
    // If the sum reaches the rule's rate, at least one part reaches its share of it.
    let weights: u64 = spec.parts.iter().map(|part| part.weight_milli).sum();
    let share_milli = 1_000_000 / weights.max(1);
    let of_part = |(ledger, spec, _): (&LedgerRecord, &SloSpec, u64)| {
        if ledger.feed.is_some() {
            return Points::of(ledger, spec, rule, share_milli)?.newest();
        }
        let short = burn::over(state, ledger, spec, policy::bucket_width_us(rule), rule.short_us);
        bad_runs::explaining(&ledger.outages, short.bad).filter(|_| short.bad > 0)
    };
    let all: Vec<BadRuns> = burn::parts(state, ledger, spec).filter_map(of_part).collect();
    let last = *all.iter().max_by_key(|runs| (!bad_runs::is_over(runs), runs.last_us))?;
    let overlapping = all.iter().filter(|runs| runs.last_us >= last.first_us);
    Some(BadRuns { first_us: overlapping.map(|runs| runs.first_us).min()?, ..last })
}

/// Brings the outages of an alert's open episode up to date.
pub(super) fn follow(state: &mut State, alert: &AlertRecord, spec: &SloSpec, rule: &BurnRateRule) {
    let ledger = state.ledgers.get(&path_key([&alert.namespace, &alert.slo]));
    let Some((ledger, episode)) = ledger.zip(state.episodes.get(&alert.episode)) else { return };
    if episode.over_at_us != 0 {
        return;
    }
    let found = match (episode.outage, Points::of(ledger, spec, rule, 1_000)) {
        (Some(known), Some(points)) => points.after(known),
        (Some(known), None) => of_composite(known, newest(state, ledger, spec, rule)),
        (None, _) => Vec::from_iter(newest(state, ledger, spec, rule)),
    };
    if found[..] == *episode.outage.as_slice() {
        return;
    }
    if episode.held_by_maintenance {
        state.current.recheck_source(&alert.namespace, &alert.slo);
    }
    observations::update_periods(state, &alert.episode, found);
}

fn of_composite(known: BadRuns, newest: Option<BadRuns>) -> Vec<BadRuns> {
    match newest {
        Some(new) if bad_runs::is_over(&known) && new.first_us > known.last_us => vec![known, new],
        Some(new) if new.last_us >= known.last_us => {
            vec![BadRuns { first_us: known.first_us.min(new.first_us), ..new }]
        }
        Some(_) | None => vec![known],
    }
}
