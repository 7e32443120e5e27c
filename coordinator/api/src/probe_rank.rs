//! Finds the status of a probe for the overview. This runs for every probe, so it reads the votes
//! only of checks that are new or in doubt.

use std::collections::BTreeSet;

use probity_core::{State, alerting, assign, checks, maintenance, pair_prefix, verdict};
use probity_pages::ProbeState;
use probity_proto::v1::{CheckRecord, Resource, Verdict};

/// How many doubted checks of one probe are searched for a broken path.
const DOUBTED_MAX: usize = 50;

/// The status of a probe, without the details of its row.
#[derive(Debug, Default)]
pub struct Ranked {
    pub(crate) state: ProbeState,
    /// The namespace and the name.
    pub(crate) key: (String, String),
    pub(crate) worst_check: String,
    pub(crate) targets: usize,
    pub(crate) targets_down: usize,
    /// How many targets are up, including those that some probers cannot reach.
    pub(crate) targets_up: usize,
    pub(crate) down_since_us: Option<i64>,
}

/// `doubted` has the checks for which a prober votes "down".
pub(crate) fn rank_probe(state: &State, probe: &Resource, doubted: &BTreeSet<String>) -> Ranked {
    let Resource { namespace, name, .. } = probe;
    let mut ranked = Ranked { key: (namespace.clone(), name.clone()), ..Ranked::default() };
    let mut searched = 0;
    for check in checks::records_of_probe(state, namespace, name) {
        ranked.targets += 1;
        ranked.targets_up += usize::from(check.verdict() == Verdict::Up);
        let is_down = shown_verdict(state, check) == Verdict::Down;
        let shown = if is_down { Verdict::Down } else { check.verdict() };
        let own = match shown {
            Verdict::Up if searched < DOUBTED_MAX && doubted.contains(&check.check) => {
                searched += 1;
                rank_doubted(state, check)
            }
            Verdict::Up => ProbeState::Up,
            Verdict::Down if alerting::is_standby(state, check) => continue,
            Verdict::Down => {
                let first_us = ranked.down_since_us.unwrap_or(i64::MAX);
                ranked.down_since_us = Some(first_us.min(check.verdict_since_us));
                ranked.targets_down += 1;
                ProbeState::Down
            }
            Verdict::Unknown => rank_unknown(state, check),
        };
        if ranked.worst_check.is_empty() || own < ranked.state {
            ranked.state = own;
            ranked.worst_check.clone_from(&check.check);
        }
    }
    if maintenance::pause_of(state, namespace, name).is_some() {
        ranked.state = ProbeState::Paused;
    }
    ranked
}

/// An edit of a probe changes nothing for users, so a page keeps the verdict until the next one.
pub fn shown_verdict(state: &State, check: &CheckRecord) -> Verdict {
    let awaits_runs = check.verdict() == Verdict::Unknown
        && state.blind_checks.get(&check.check).is_none()
        && maintenance::pause_of_check(state, check).is_none();
    if awaits_runs { check.verdict_before_edit() } else { check.verdict() }
}

fn rank_doubted(state: &State, check: &CheckRecord) -> ProbeState {
    let is_broken = |finding| matches!(finding, verdict::Finding::PathBroken { .. });
    if verdict::findings(state, &check.check).into_iter().any(is_broken) {
        return ProbeState::Degraded;
    }
    ProbeState::Up
}

fn rank_unknown(state: &State, check: &CheckRecord) -> ProbeState {
    if maintenance::pause_of_check(state, check).is_some() {
        return ProbeState::Paused;
    }
    if check.verdict_since_us != 0
        || assign::of_check(state, &check.check).all(|a| a.until_us != 0)
        || state.push_checks.get(&check.check).is_some_and(|job| !job.problem.is_empty())
    {
        return ProbeState::NoData;
    }
    let prefix = pair_prefix(&check.check);
    ProbeState::of_first_runs(state.voters.prefix(&prefix).map(|v| v.last_reason().class()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edited_probe_stays_down_until_its_next_verdict() {
        let mut state = State::new();
        let probe = Resource {
            namespace: "shop".to_owned(),
            name: "web".to_owned(),
            ..Resource::default()
        };
        state.checks.put(CheckRecord {
            check: "shop/web".to_owned(),
            namespace: "shop".to_owned(),
            probe: "web".to_owned(),
            verdict_before_edit: Verdict::Down as i32,
            ..CheckRecord::default()
        });

        let ranked = rank_probe(&state, &probe, &BTreeSet::new());

        assert_eq!((ranked.state, ranked.targets_down), (ProbeState::Down, 1));
    }
}
