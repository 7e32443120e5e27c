//! Verdicts: whether a check is up, down or unknown. Its zones decide, or in one zone a quorum of
//! its probers, by their votes ([`crate::checks::votes`]).

use std::collections::BTreeSet;

pub use probity_evaluator::{Explanation, Unit};
use probity_proto::v1::*;
use probity_proto::verdict_line::word;

pub(crate) use super::electorate::{
    counting, deciding, effective_vote, is_trusted, is_witness, probers_down,
};
pub use super::electorate::{from_votes, rule};
use super::pace;
use super::zones::evaluation::Evaluation;
use super::zones::voting;
use crate::pair_key;
use crate::state::facts::{Fact, Moment};
use crate::state::{State, events};

/// Scattered errors go on until a prober has had none for this many intervals.
pub(crate) const RECENT_INTERVALS: u64 = 5;

/// Whether a prober's last bad run is so recent that scattered errors may go on.
pub fn has_failed_recently(state: &State, check: &CheckRecord, voter: &VoterRecord) -> bool {
    let recent_us = RECENT_INTERVALS.saturating_mul(check.interval_us);
    voter.last_bad_at_us >= state.now().saturating_sub_unsigned(recent_us)
}

/// Updates the verdict of a check after a change that was observed at `seen_at_us`.
pub(crate) fn update(state: &mut State, check: &str, seen_at_us: i64, clock_error_us: u64) {
    voting::update(state, check);
    pace::replan(state, check);
    let Some(record) = state.checks.get(check) else { return };
    let old = record.verdict();
    let open = || deciding(state, check);
    let evaluation = Evaluation::of(state, check);
    let new =
        if state.blind_checks.holds(check) { Verdict::Unknown } else { evaluation.verdict(old) };
    if old == new {
        return;
    }
    let probers = open().count();
    let down = probers_down(state, check).count();
    let failing_since_us = evaluation.down_since_us(|_, voter| voter.failing_since_us);
    let (namespace, probe) = (record.namespace.clone(), record.probe.clone());
    let now = state.now();
    // A recovery dates from the first good run, like the end of its outage.
    let up = open().filter(|a| effective_vote(state, check, &a.prober) == Verdict::Up);
    let ends = up.filter_map(|a| state.voters.get(&pair_key(check, &a.prober))?.failures.last());
    let good_us = ends.map(|streak| streak.first_good_us.min(now)).max();
    let has_recovered = (old, new) == (Verdict::Down, Verdict::Up);
    let good_us = good_us.filter(|at| has_recovered && *at > record.failing_since_us);
    if let Some(record) = state.checks.get_mut(check) {
        record.verdict = new as i32;
        record.set_verdict_before_edit(Verdict::Unknown);
        record.verdict_since_us = good_us.unwrap_or(now);
        record.failing_since_us = failing_since_us.filter(|_| new == Verdict::Down).unwrap_or(0);
        record.verdict_seen_at_us = seen_at_us;
        record.verdict_clock_error_us = clock_error_us;
    }
    let mut message = format!("{check}: {} -> {}", word(old), word(new));
    if state.checks.get(check).and_then(super::push_spec).is_none() {
        message += &format!(" ({down} of {probers} probers say down)");
    }
    events::record(state, "verdict", &namespace, &format!("Probe/{probe}"), message);
    let fact = Fact::VerdictChanged {
        check: check.to_owned(),
        verdict: new,
        seen: Moment { at_us: seen_at_us, clock_error_us },
        down,
        probers,
    };
    state.record_fact(fact);
}

/// How the current failures of a check compare with its threshold.
pub fn explain(state: &State, check: &str) -> Explanation {
    Evaluation::of(state, check).explain()
}

/// Whether all probers of a check have results but no vote, because good and bad runs alternate.
pub(crate) fn is_undecided(state: &State, check: &str) -> bool {
    let alternates = |a: &AssignmentRecord| {
        let voter = state.voters.get(&pair_key(check, &a.prober));
        is_trusted(state, &a.prober)
            && a.good.min(a.bad) > 1
            && voter.is_some_and(|v| v.voice() == Verdict::Unknown && v.missed_streak == 0)
    };
    deciding(state, check).next().is_some() && deciding(state, check).all(alternates)
}

/// A problem with a check. The kinds are separate because different people fix them: the owner of
/// the target, of the network, or of the prober.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// A quorum of trusted probers reports the target as down.
    TargetDown {
        /// The probers that report the target as down.
        probers: Vec<String>,
    },
    /// The target is up, but some probers cannot reach it.
    PathBroken {
        /// Zones in which no prober reaches the target.
        zones: Vec<String>,
        /// The probers that cannot reach the target.
        probers: Vec<String>,
    },
    /// A prober does not count, because its own network is broken.
    ProberSick {
        /// Name of the prober.
        prober: String,
        /// Why the prober counts as sick.
        reason: String,
    },
}

/// All problems with a check. They compare probers, so a push check has none.
pub fn findings(state: &State, check: &str) -> Vec<Finding> {
    let record = state.checks.get(check).filter(|record| super::push_spec(record).is_none());
    let Some(record) = record else { return Vec::new() };
    let spread_by = record
        .placement
        .as_ref()
        .map(|p| p.spread_by.as_str())
        .filter(|s| !s.is_empty())
        .unwrap_or("zone");
    let mut found = Vec::new();
    let (mut down, mut up_zones, mut down_zones) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    let assigned: BTreeSet<&String> = counting(state, check).map(|a| &a.prober).collect();
    for prober in assigned.into_iter().filter_map(|name| state.probers.get(name)) {
        let zone = prober.labels.get(spread_by).cloned().unwrap_or_default();
        // The votes turn one after the other when an outage begins or ends. That is not a broken
        // path, so a vote counts here only if the prober's newest run agrees with it.
        let voter = state.voters.get(&pair_key(check, &prober.name));
        let fails = voter.is_some_and(|voter| voter.bad_streak > 0);
        match effective_vote(state, check, &prober.name) {
            Verdict::Up if fails => {}
            Verdict::Down if !fails && record.verdict() != Verdict::Down => {}
            Verdict::Up => drop(up_zones.insert(zone)),
            Verdict::Down => {
                down.push(prober.name.clone());
                down_zones.insert(zone);
            }
            Verdict::Unknown if prober.sick => found.push(Finding::ProberSick {
                prober: prober.name.clone(),
                reason: prober.sick_reason.clone(),
            }),
            Verdict::Unknown => {}
        }
    }
    if record.verdict() == Verdict::Down {
        found.insert(0, Finding::TargetDown { probers: down });
    } else if !down.is_empty() && !up_zones.is_empty() {
        let zones = down_zones.difference(&up_zones).filter(|z| !z.is_empty()).cloned().collect();
        found.insert(0, Finding::PathBroken { zones, probers: down });
    }
    found
}
