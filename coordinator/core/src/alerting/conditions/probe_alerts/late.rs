//! Records the outages that were over when their runs were reported, such as one during which no
//! coordinator ran.
//!
//! Each `downFor` rule that would have fired gets an episode that is resolved at once, so the
//! outage has an incident. That episode notifies no receiver: `past_outages.rs` sends a ticket.

use std::collections::BTreeMap;

use probity_evaluator::alert::NEXT_RUN_US;
use probity_proto::check::CheckName;
use probity_proto::key;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use crate::alerting::AlertSource;
use crate::alerting::alerts::definitions::{probe_labels, rules_of};
use crate::alerting::alerts::{episodes, observations};
use crate::alerting::conditions::{evidence, firing, past_outages};
use crate::checks::failures::{self, Failure};
use crate::checks::links;
use crate::slo;
use crate::state::State;
use crate::table::path_key;

/// A decision is overdue after this time and one interval. Earlier, the outage was just too short.
const OVERDUE_US: i64 = 10 * 1_000_000;

/// Examines the streaks of bad runs that have ended during this command.
pub(crate) fn record_outages(state: &mut State) {
    for (check, during) in std::mem::take(&mut state.current.ended_failures) {
        for failure in failures::find(state, &check, &during) {
            let good_us = failure.runs.first_good_us.min(state.now());
            if let Some(record) = state.checks.get_mut(&check)
                && record.verdict() == Verdict::Up
            {
                record.verdict_since_us = record.verdict_since_us.max(good_us);
            }
            // A link has had no alert if another one has reported its failure (`mesh.rs`).
            if state.checks.get(&check).and_then(links::of).is_some() {
                continue;
            }
            for rule in rules_of(state, &check).to_vec() {
                record(state, &check, &rule, &failure);
            }
            report_for_slos(state, &check, &failure);
        }
    }
}

fn is_overdue(state: &State, due_us: i64, failure: &Failure) -> bool {
    state.now() - due_us > OVERDUE_US.saturating_add_unsigned(failure.runs.interval_us)
}

/// Reports a failure that the SLOs of its probe have learnt of too late for an alert. If the
/// probe has `downFor`, that rule says which failures matter.
fn report_for_slos(state: &mut State, check: &str, failure: &Failure) {
    let Some(CheckName { namespace, probe, .. }) = CheckName::parse(check) else { return };
    let is_down_for = |rule: &ProbeAlert| matches!(rule.condition, Some(Condition::DownForUs(_)));
    if rules_of(state, check).iter().any(is_down_for) {
        return;
    }
    let alerting = || slo::of_probe(state, namespace, probe).filter(|(_, slo)| !slo.no_alerts);
    let episodes = |slo: &Resource| state.episodes.prefix(&key::prefix(&[namespace, &slo.name]));
    let is_reported = alerting().flat_map(|(slo, _)| episodes(slo)).any(|e| {
        // An alert that fires after the recovery wakes nobody.
        let is_in_time = e.fired_at_us < state.now();
        e.outage.is_some()
            && (e.resolved_at_us == 0 || e.resolved_at_us > failure.since_us)
            && is_in_time
    });
    if !is_reported && alerting().next().is_some() && is_overdue(state, failure.until_us, failure) {
        past_outages::report(state, namespace, probe, &failure.runs);
    }
}

fn record(state: &mut State, check: &str, rule: &ProbeAlert, failure: &Failure) {
    let Some(condition @ Condition::DownForUs(for_us)) = &rule.condition else { return };
    let Some(CheckName { namespace, probe, target }) = CheckName::parse(check) else { return };
    let source = AlertSource::Probe { probe, target };
    let key = path_key([namespace, &source.to_string(), &rule.name]);
    // An alert that became pending only after the failure does not fire for it.
    let came_late =
        |a: &AlertRecord| a.state() == AlertState::Pending && a.since_us >= failure.until_us;
    let is_noticed = state
        .alerts
        .get(&key)
        .is_some_and(|a| a.failing_since_us < failure.until_us && !came_late(a));
    // The failure lasted until its first good run at most, and until its last bad run at least.
    let is_shown = failure.runs.last_us.abs_diff(failure.since_us) >= *for_us
        || failure.runs.interval_us > NEXT_RUN_US as u64;
    if is_noticed || !is_shown || failure.until_us.abs_diff(failure.since_us) < *for_us {
        return;
    }
    let alert = AlertRecord {
        namespace: namespace.to_owned(),
        slo: source.to_string(),
        source: Some(source.record()),
        rule: rule.name.clone(),
        severity_text: rule.severity.clone(),
        ..AlertRecord::default()
    };
    let covers = |e: &&EpisodeRecord| {
        e.began_at_us < failure.until_us
            && e.outage.map_or(e.resolved_at_us, |runs| runs.last_us) >= failure.runs.first_us
    };
    let known = state.episodes.prefix(&format!("{}#", &*key)).find(covers);
    if let Some(id) = known.filter(|episode| !episode.reported_late).map(|e| e.id.clone()) {
        // The alert may have resolved when only a part of these runs was reported.
        observations::add_late_runs(state, &id, failure.runs);
        return;
    }
    let found = evidence::of_past_outage(state, &alert, failure.runs);
    let id = known.map(|episode| episode.id.clone()).unwrap_or_else(|| {
        let labels = probe_labels(probe, target, &rule.name, condition);
        // A game day must not take this for an alert that has fired.
        let facts = state.current.facts.len();
        let id = firing::open(state, &alert, labels, BTreeMap::new(), found.clone());
        episodes::resolve(state, &id);
        state.current.facts.truncate(facts);
        state.current.has_quiet_episodes = true;
        id
    });
    // Each further prober adds its runs.
    observations::describe_late_outage(state, &id, found);
    if is_overdue(state, failure.since_us.saturating_add_unsigned(*for_us), failure) {
        past_outages::report(state, namespace, probe, &failure.runs);
    }
}
