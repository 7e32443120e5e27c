//! Keeps each episode of a burn alert to one failure, although the alert can fire for hours.
//!
//! When the outage is over, the episode stops following the runs, and only its budget recovers. If
//! failures that it has not told of would fire its rule alone, a new episode replaces it. These are
//! a later outage, a relapse after an acknowledgement, or further targets of a list.

use probity_proto::bugs::{self, Bug};
use probity_proto::key;
use probity_proto::v1::*;

use super::outages;
use crate::alerting::course::{self, Course};
use crate::alerting::incidents::closing;
use crate::alerting::outage::{self, Status};
use crate::alerting::{HasSource, episodes, evidence, news};
use crate::slo::buckets::{self, scaled};
use crate::slo::burn::{self, Burn};
use crate::slo::{bad_runs, counts_runs, policy, recency, target_failures};
use crate::state::State;
use crate::table::path_key;

/// A rule that has just been evaluated.
pub(super) struct Judged<'a> {
    pub(super) spec: &'a SloSpec,
    pub(super) policy: &'a BurnRatePolicySpec,
    pub(super) rule: &'a BurnRateRule,
    pub(super) long: Burn,
    pub(super) short: Burn,
}

impl Judged<'_> {
    /// How many bad runs or events in the long window fire the rule.
    fn bad_needed(&self) -> u64 {
        let needed = scaled(self.long.bad, self.rule.burn_rate_milli, self.long.burn_milli.max(1));
        needed.max(self.policy.evidence.map_or(0, |least| least.bad_runs.into())).max(1)
    }
}

/// Failures that an episode has not told of.
struct Untold {
    onset_us: i64,
    /// Oldest first.
    periods: Vec<BadRuns>,
}

/// Ends the outage of the alert with this key, or replaces its episode, if either is due.
pub(super) fn follow(state: &mut State, key: &str, judged: &Judged<'_>) {
    episodes::follow_severity(state, key, judged.rule.severity_text());
    let Some(alert) = state.alerts.get(key) else { return };
    let Some(episode) = state.episodes.get(&alert.episode) else { return };
    let id = episode.id.clone();
    if episode.incident == 0 {
        // A new alert is about the targets that have caused most of it.
        let onset_us = onset_of_targets(state, episode, judged, judged.bad_needed() / 2);
        if let Some((episode, onset_us)) = state.episodes.get_mut(&id).zip(onset_us) {
            episode.onset_us = onset_us;
        }
    } else if is_calm(state, episode, judged) {
        closing::mark_over(state, &id);
    } else if alert.state() == AlertState::Firing
        && judged.short.burn_milli.min(judged.long.burn_milli) >= judged.rule.burn_rate_milli
        && !bugs::is_active(Bug::BurnNeverRenewed)
        && let Some(untold) = untold(state, alert, episode, judged)
    {
        renew(state, alert.clone(), judged, untold);
    }
}

/// Whether the results have been good for long enough, and the fastest rule sees no burn.
fn is_calm(state: &State, episode: &EpisodeRecord, judged: &Judged<'_>) -> bool {
    let status = outage::newest(state, episode).map(|outage| outage.status);
    let Some(Status::Recovered { since_us }) = status else { return false };
    let fastest =
        judged.policy.rules.iter().min_by_key(|rule| rule.short_us).unwrap_or(judged.rule);
    let alert = state.alerts.get(&path_key([&episode.namespace, &episode.slo, &fastest.name]));
    state.now() - since_us.max(episode.fired_at_us) >= closing::calm_us(episode)
        && alert.is_none_or(|alert| alert.short_burn_milli < fastest.burn_rate_milli)
}

/// Returns the failures that an episode has not told of, if they alone would fire its rule, or
/// have made it fire again after the outage was over.
fn untold(
    state: &State,
    alert: &AlertRecord,
    episode: &EpisodeRecord,
    judged: &Judged<'_>,
) -> Option<Untold> {
    let newest = episode.outage?;
    let ledger = state.ledgers.get(&path_key([&episode.namespace, &episode.slo]))?;
    let acknowledged_us = course::acknowledged_until_us(episode);
    let targets = || outage::checks_of(state, &episode.namespace, episode.source());
    let (told_us, periods) = match acknowledged_us {
        _ if episode.is_over() => {
            (newest.last_us, vec![outage_after(state, ledger, judged, newest.last_us)?])
        }
        Some(until_us) if newest.first_us > until_us => {
            let all = episode.earlier_outages.iter().copied().chain([newest]);
            let (seen, later): (Vec<_>, Vec<_>) = all.partition(|runs| runs.first_us <= until_us);
            (seen.last().map_or(until_us, |runs| runs.last_us), later)
        }
        // A full outage of the only target cannot grow.
        _ if newest.good_between == 0 && targets().len() == 1 => return None,
        Some(_) | None => {
            // The probers reach the targets of one outage over a whole interval.
            let round_us = newest.first_us.max(episode.onset()) + 2 * newest.interval_us as i64;
            let told_us = acknowledged_us.unwrap_or(episode.fired_at_us).max(round_us);
            let onset_us = onset_of_targets(state, episode, judged, judged.bad_needed())?;
            return (onset_us > told_us).then(|| Untold { onset_us, periods: vec![newest] });
        }
    };
    let from_us = told_us.max(state.now() - judged.rule.long_us as i64);
    let counted: u64 = periods.iter().filter(|p| p.first_us > from_us).map(|p| p.bad).sum();
    let fires = episode.over_since().is_some_and(|over_us| alert.since_us > over_us)
        || judged.spec.parts.is_empty() && counted >= judged.bad_needed()
        || rate_since_milli(state, ledger, judged.spec, judged.rule, from_us)
            >= judged.rule.burn_rate_milli;
    let onset_us = periods.last()?.first_us;
    let since_us = state.now().abs_diff(from_us);
    let width_us = policy::bucket_width_us(judged.rule);
    if !counts_runs(judged.spec)
        && burn::may_be_open(state, ledger, judged.spec, width_us, since_us)
    {
        return None;
    }
    fires.then_some(Untold { onset_us, periods })
}

/// The burn rate that the long window would have with only the failures after `from_us`. The bucket
/// of that time is left out, because it holds earlier ones.
fn rate_since_milli(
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

/// The present outage of an objective, as far as it lies after `told_us`.
fn outage_after(
    state: &State,
    ledger: &LedgerRecord,
    judged: &Judged<'_>,
    told_us: i64,
) -> Option<BadRuns> {
    let outage = match counts_runs(judged.spec) {
        true => explaining_after(ledger, judged.short.bad, told_us),
        false => outages::newest(state, ledger, judged.spec, judged.rule),
    };
    let outage = outage.filter(|outage| outage.last_us > told_us)?;
    Some(BadRuns { first_us: outage.first_us.max(told_us), ..outage })
}

fn explaining_after(ledger: &LedgerRecord, bad: u64, told_us: i64) -> Option<BadRuns> {
    let told = ledger.outages.partition_point(|outage| outage.last_us <= told_us);
    bad_runs::explaining(&ledger.outages[told..], bad)
}

/// Returns the outage that explains the `bad` runs of a short window. An outage that an episode has
/// recorded as over does not date a later one.
pub(super) fn explaining(
    state: &State,
    ledger: &LedgerRecord,
    spec: &SloSpec,
    bad: u64,
) -> Option<BadRuns> {
    let episodes = state.episodes.prefix(&key::prefix(&[&ledger.namespace]));
    let own =
        episodes.filter(|e| e.outage.is_some() && news::probe_of(state, e) == Some(&spec.probe));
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

/// The latest time since which targets have begun to fail that have `bad` bad runs together.
fn onset_of_targets(
    state: &State,
    episode: &EpisodeRecord,
    judged: &Judged<'_>,
    bad: u64,
) -> Option<i64> {
    if !counts_runs(judged.spec) {
        return None;
    }
    target_failures::onset_us(state, &episode.namespace, judged.spec, judged.rule.long_us, bad)
}

fn renew(state: &mut State, alert: AlertRecord, judged: &Judged<'_>, untold: Untold) {
    let Untold { onset_us, mut periods } = untold;
    if let Some(old) = state.episodes.get_mut(&alert.episode) {
        // A relapse moves to the new episode.
        old.earlier_outages.retain(|runs| !periods.contains(runs));
        if old.outage.as_ref() == periods.last() && !old.earlier_outages.is_empty() {
            old.outage = old.earlier_outages.pop();
        }
    }
    let found = evidence::of_burn(state, &alert, judged.spec, judged.rule.short_us, periods.pop());
    let id = episodes::replace(state, alert, Ending::Replaced, found);
    if let Some(new) = state.episodes.get_mut(&id) {
        new.onset_us = onset_us;
        new.earlier_outages = periods;
    }
}
