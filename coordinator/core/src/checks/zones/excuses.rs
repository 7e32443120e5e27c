//! Decides whether a zone that fails alone raises no alert. A person has chosen each excuse: the
//! probe accepts that gap, or a game day disturbs the network of the zone's own prober.
//!
//! The second excuse ends with the first bad run after the game day. A zone that is the only one
//! left has no excuse (rule R17).

use probity_proto::footprint::{self, Failing};
use probity_proto::v1::*;
use probity_proto::zone;

use crate::checks::results;
use crate::pair_key;
use crate::state::{State, slos};

/// Whether the failure that these probers of one zone see raises no alert by itself.
pub(crate) fn is_excused(state: &State, check: &CheckRecord, voters: &[&AssignmentRecord]) -> bool {
    check.zones.as_ref().is_some_and(|zones| zones.accepts_one_zone)
        || state.faults.iter().any(|fault| voters.iter().any(|a| explains(state, fault, check, a)))
}

/// Whether the runs of all probers on a host go through this fault.
pub(crate) fn covers_host(spec: &FaultSpec) -> bool {
    ["network.", "dns.", "http.", "tls."].iter().any(|family| spec.kind.starts_with(family))
        && spec.kind != "network.watch"
        && !["pod", "container", "process"].iter().any(|key| spec.params.contains_key(*key))
}

/// Whether a prober runs on the host whose network a fault disturbs.
pub(crate) fn is_inside(state: &State, fault: &FaultRecord, prober: &str) -> bool {
    let host = |name| state.probers.get(name).map(zone::host_of);
    fault.spec.as_ref().is_some_and(covers_host) && host(&fault.prober) == host(prober)
}

fn explains(state: &State, fault: &FaultRecord, check: &CheckRecord, a: &AssignmentRecord) -> bool {
    if !is_inside(state, fault, &a.prober) {
        return false;
    }
    let voter = state.voters.get(&pair_key(&a.check, &a.prober));
    let Some((day, voter)) = state.game_days.get(&fault.game_day).zip(voter) else { return false };
    let from_us = fault.created_at_us.saturating_sub_unsigned(a.timeout_us);
    let until_us = if day.ended_at_us == 0 { i64::MAX } else { day.ended_at_us };
    let is_older = (1..from_us).contains(&voter.failing_since_us);
    (from_us..until_us).contains(&newest_failure_us(a, voter))
        && !is_older
        && day.plan.as_ref().is_some_and(|plan| !expects_failure(state, plan, check))
}

/// When a prober's newest bad or slow run was due.
fn newest_failure_us(a: &AssignmentRecord, voter: &VoterRecord) -> i64 {
    let Some(slow) = voter.recent.iter().rposition(|run| run.slower_than > 0) else {
        return voter.last_bad_at_us;
    };
    let later: u64 = voter.recent[slow + 1..].iter().map(|run| u64::from(run.count)).sum();
    voter.last_bad_at_us.max(results::planned_at_us(voter) - (later * a.interval_us) as i64)
}

/// Whether a plan expects a check to go down, or an alert of it to fire.
pub(crate) fn expects_failure(state: &State, plan: &GameDayPlan, check: &CheckRecord) -> bool {
    let mut probes =
        footprint::failing(&plan.expect, &plan.alert_sources).map(|failing| match failing {
            Failing::Probe { name, .. } => name,
            Failing::AlertOf(name) => {
                slos::find(state, &plan.namespace, name).map_or(name, |(_, slo)| &slo.probe)
            }
        });
    plan.namespace == check.namespace && probes.any(|probe| probe == check.probe)
}
