//! Follows the outages behind the alerts of objectives that do not count single runs: those on
//! metrics, those with time slices, and composites.

use probity_proto::v1::*;

use crate::slo::bad_times::Points;
use crate::slo::{bad_runs, burn, policy};
use crate::state::State;
use crate::table::path_key;

/// The outage that makes a rule fire now.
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
    let mut found = match (episode.outage, Points::of(ledger, spec, rule, 1_000)) {
        (Some(known), Some(points)) => points.after(known),
        (Some(known), None) => of_composite(known, newest(state, ledger, spec, rule)),
        (None, _) => Vec::from_iter(newest(state, ledger, spec, rule)),
    };
    if found[..] == *episode.outage.as_slice() {
        return;
    }
    let Some(episode) = state.episodes.get_mut(&alert.episode) else { return };
    episode.outage = found.pop();
    episode.earlier_outages.extend(found);
    bad_runs::limit(&mut episode.earlier_outages);
    if episode.held_by_maintenance {
        state.current.recheck_holds(&[&alert.namespace, &alert.slo]);
    }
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
