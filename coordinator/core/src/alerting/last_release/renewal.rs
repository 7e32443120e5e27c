//! Keeps each episode of a burn alert to one failure, although the alert can fire for hours.
//!
//! When the outage is over, the episode stops following the runs, and only its budget recovers. If
//! failures that it has not told of would fire its rule alone, a new episode replaces it. These are
//! a later outage, a relapse after an acknowledgement, or further targets of a list.

use probity_proto::v1::*;

use super::closing;
use crate::alerting::course::{self, Course};
use crate::alerting::outage::{self, Status};
use crate::alerting::slo_alerts::failures::{self, Judged};
use crate::alerting::{HasSource, episodes, evidence};
use crate::slo::{burn, counts_runs, last_release, policy};
use crate::state::State;
use crate::table::path_key;

/// Failures that an episode has not told of.
struct Untold {
    onset_us: i64,
    /// Oldest first.
    periods: Vec<BadRuns>,
}

/// Ends the outage of the alert with this key, or replaces its episode, if either is due.
pub(crate) fn follow(state: &mut State, key: &str, judged: &Judged) {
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
        && let Some(untold) = untold(state, alert, episode, judged)
    {
        renew(state, alert.clone(), judged, untold);
    }
}

/// Whether the results have been good for long enough, and the fastest rule sees no burn.
fn is_calm(state: &State, episode: &EpisodeRecord, judged: &Judged) -> bool {
    let status = outage::newest(state, episode).map(|outage| outage.status);
    let Some(Status::Recovered { since_us }) = status else { return false };
    let fastest =
        judged.policy.rules.iter().min_by_key(|rule| rule.short_us).unwrap_or(&judged.rule);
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
    judged: &Judged,
) -> Option<Untold> {
    let newest = episode.outage?;
    let ledger = state.ledgers.get(&path_key([&episode.namespace, &episode.slo]))?;
    let acknowledged_us = course::acknowledged_until_us(episode);
    let targets = || outage::checks_of(state, &episode.namespace, episode.source());
    let (told_us, periods) = match acknowledged_us {
        _ if episode.is_over() => {
            (newest.last_us, vec![failures::after(state, judged, newest.last_us)?])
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
        || failures::rate_since_milli(state, ledger, &judged.spec, &judged.rule, from_us)
            >= judged.rule.burn_rate_milli;
    let onset_us = periods.last()?.first_us;
    let since_us = state.now().abs_diff(from_us);
    let width_us = policy::bucket_width_us(&judged.rule);
    if !counts_runs(&judged.spec)
        && burn::may_be_open(state, ledger, &judged.spec, width_us, since_us)
    {
        return None;
    }
    fires.then_some(Untold { onset_us, periods })
}

/// The latest time since which targets have begun to fail that have `bad` bad runs together.
fn onset_of_targets(
    state: &State,
    episode: &EpisodeRecord,
    judged: &Judged,
    bad: u64,
) -> Option<i64> {
    if !counts_runs(&judged.spec) {
        return None;
    }
    last_release::onset_us(state, &episode.namespace, &judged.spec, judged.rule.long_us, bad)
}

fn renew(state: &mut State, alert: AlertRecord, judged: &Judged, untold: Untold) {
    let Untold { onset_us, mut periods } = untold;
    if let Some(old) = state.episodes.get_mut(&alert.episode) {
        // A relapse moves to the new episode.
        old.earlier_outages.retain(|runs| !periods.contains(runs));
        if old.outage.as_ref() == periods.last() && !old.earlier_outages.is_empty() {
            old.outage = old.earlier_outages.pop();
        }
    }
    let found = evidence::of_burn(state, &alert, &judged.spec, &judged.rule, periods.pop());
    let id = episodes::replace(state, alert, Ending::Replaced, found);
    if let Some(new) = state.episodes.get_mut(&id) {
        new.onset_us = onset_us;
        new.earlier_outages = periods;
    }
}
