//! Reads the verdict of each check and its latest run and packets in each zone, for `/metrics`.
//!
//! The figures come from the details that each vote keeps anyway, so they cost no write.

use probity_coordinator_node::{Live, ProposeError};
use probity_core::checks::details;
use probity_core::{State, assign, history, pair_key};
use probity_proto::reason::Class;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_proto::zone;

use crate::read::incremental::{StateReader, fold};

/// A check, with its latest runs.
#[derive(Debug, Clone, PartialEq)]
pub struct CheckRuns {
    /// The namespace of its probe.
    pub namespace: String,
    /// The name of its probe.
    pub probe: String,
    /// The key of its target.
    pub target: String,
    /// Its current verdict.
    pub verdict: Verdict,
    /// One for each zone that has a current result.
    pub runs: Vec<LatestRun>,
    /// For a ping: the label `zone`, its counters, and the sum of its round trips in microseconds.
    pub packets: Vec<(String, PacketCounts, u64)>,
}

/// The latest run of a check in one zone.
#[derive(Debug, Clone, PartialEq)]
pub struct LatestRun {
    /// The name of the zone.
    pub zone: String,
    /// How long the run took.
    pub duration_us: u64,
    /// The time in each phase. A redirect repeats phases, which add up.
    pub phases_us: Vec<(String, u64)>,
    /// 0 if an HTTP check got no response. `None` for other kinds, or if the status is unknown.
    pub http_status: Option<u32>,
    /// The earliest expiry in the certificate chains of the run.
    pub certificate_expires_s: Option<i64>,
}

pub(crate) async fn read(node: &impl StateReader) -> Result<Vec<CheckRuns>, ProposeError> {
    let add = |all: &mut Vec<CheckRuns>, state: &State, _: &Live<'_>, check: &CheckRecord| {
        all.push(CheckRuns {
            namespace: check.namespace.clone(),
            probe: check.probe.clone(),
            target: check.target_key.clone(),
            verdict: check.verdict(),
            runs: of_zones(state, check),
            packets: history::packet_counters(state, &check.check)
                .map(|(zone, counts, round_trips_us)| (zone.to_owned(), counts, round_trips_us))
                .collect(),
        });
    };
    fold(node, |state| &state.checks, Vec::new(), add).await
}

/// Leaves out the probers that are silent or unhealthy, so that an old figure never looks current.
fn of_zones(state: &State, check: &CheckRecord) -> Vec<LatestRun> {
    let vote = |a: &AssignmentRecord| {
        let prober = state.probers.get(&a.prober).filter(|p| p.alive && !p.sick)?;
        let voter = state.voters.get(&pair_key(&a.check, &a.prober))?;
        (voter.last_reason().class() != Class::Missed).then(|| (zone::of(prober), voter))
    };
    let current = assign::of_check(state, &check.check).filter(|a| a.until_us == 0 && !a.stale);
    let mut votes = Vec::from_iter(current.filter_map(vote));
    votes.sort_unstable_by_key(|(zone, voter)| (*zone, -voter.last_at_us));
    votes.dedup_by_key(|(zone, _)| *zone);
    let kind = check.spec.as_ref().and_then(|spec| spec.kind.as_ref()?.kind.as_ref());
    votes.into_iter().filter_map(|(zone, voter)| latest(zone, voter, kind)).collect()
}

fn latest(zone: &str, voter: &VoterRecord, kind: Option<&Kind>) -> Option<LatestRun> {
    let run = details::of(voter).next_back().filter(|run| run.reason().class() != Class::Missed)?;
    // An older prober reports only an unexpected status.
    let status = if voter.http_status == 0 { run.http_status } else { voter.http_status };
    let lacks_response = run.reason() != Reason::Good && matches!(kind, Some(Kind::Http(_)));
    let mut phases_us: Vec<(String, u64)> = Vec::with_capacity(run.phases.len());
    for phase in run.phases {
        match phases_us.iter_mut().find(|(name, _)| *name == phase.name) {
            Some((_, us)) => *us = us.saturating_add(phase.duration_us),
            None => phases_us.push((phase.name, phase.duration_us)),
        }
    }
    Some(LatestRun {
        zone: zone.to_owned(),
        duration_us: run.duration_us,
        phases_us,
        http_status: (status != 0 || lacks_response).then_some(status),
        certificate_expires_s: Some(run.certificate_expires_s).filter(|at_s| *at_s != 0),
    })
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    fn of_run(run: &RunDetail, http_status: u32) -> Option<LatestRun> {
        let voter =
            VoterRecord { details: vec![run.encode_to_vec()], http_status, ..Default::default() };
        latest("eu", &voter, Some(&Kind::Http(Default::default())))
    }

    #[test]
    fn status_is_zero_without_a_response_and_absent_if_unknown() {
        for (reason, of_detail, of_vote, expected) in [
            (Reason::Good, 0, 204, Some(204)),
            (Reason::Good, 0, 0, None),
            (Reason::StatusMismatch, 503, 0, Some(503)),
            (Reason::ConnectRefused, 0, 0, Some(0)),
        ] {
            let run =
                RunDetail { reason: reason.into(), http_status: of_detail, ..Default::default() };

            assert_eq!(of_run(&run, of_vote).expect("a run").http_status, expected, "{reason:?}");
        }
    }

    #[test]
    fn repeated_phases_add_up() {
        let phase = |name: &str, duration_us| Phase { name: name.into(), start_us: 0, duration_us };
        let phases = vec![phase("connect", 1), phase("tls", 2), phase("connect", 4)];
        let run = RunDetail { reason: Reason::Good.into(), phases, ..RunDetail::default() };

        let found = of_run(&run, 200).expect("a run").phases_us;

        assert_eq!(found, [("connect".to_owned(), 5), ("tls".to_owned(), 2)]);
    }
}
