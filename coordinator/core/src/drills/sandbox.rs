//! A state that holds only one copy of a check, with its alert rules.
//!
//! The code that counts real rows and evaluates real rules runs on it unchanged. Its ledgers start
//! empty, which the rules read as a past without a bad run. It has no routes, so its episodes
//! notify nobody. Between commands, its records are stored in the copy.

use probity_proto::severity::is_urgent;
use probity_proto::slots::{EXTRA_RUNS, Schedule};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{drill_mode, zone};

use super::records;
use crate::alerting::conditions::{probe_alerts, slo_alerts};
use crate::checks::zones::record;
use crate::checks::{assign, pace, prober_state};
use crate::fleet::{extra_runs, rows};
use crate::slo::{layout, ledger, policy};
use crate::state::{CurrentCommand, State};
use crate::table::{Record, Table};

/// The state of one copy.
pub(super) struct Sandbox(pub(super) State);

impl Sandbox {
    /// Copies the drilled check and its rules. The target is up when the copy's stage begins.
    pub(super) fn new(real: &State, drill: &DrillRecord, copy: &DrillCopy) -> Sandbox {
        let phase_of = |prober: &str, interval_us| phase_us(drill, copy, prober, interval_us);
        Sandbox::with_phases(real, drill, copy, phase_of)
    }

    /// Like `new`. `phase_of` gets a prober and the interval.
    pub(super) fn with_phases(
        real: &State,
        drill: &DrillRecord,
        copy: &DrillCopy,
        phase_of: impl Fn(&str, u64) -> u64,
    ) -> Sandbox {
        let mut state = State::new();
        state.meta_mut().version = real.meta().version;
        state.meta_mut().time_us = copy.since_us;
        let resources = records::rules(real, drill);
        for resource in resources.iter().map(|resource| only_rules(resource)) {
            state.put_resource(resource);
        }
        let original = real.checks.get(&drill.check).cloned().unwrap_or_default();
        let timeout_us = original.spec.as_ref().map_or(0, |spec| spec.timeout_us);
        let (spec, extra_pace_us) = only_repeats(&original);
        let mut check =
            CheckRecord { spec, extra_pace_us, verdict: Verdict::Up as i32, ..original };
        for zone in check.zones.iter_mut().flat_map(|zones| &mut zones.all) {
            zone.set_vote(ZoneVote::Works);
            zone.failing_since_us = 0;
        }
        for (id, a) in (1..).zip(&copy.assignments) {
            let (prober, interval_us) = (a.prober.clone(), check.interval_us.max(1));
            let phase_us = phase_of(&prober, interval_us);
            let first_n = Schedule { interval_us, phase_us }.first_at_or_after(copy.since_us);
            let assignment = AssignmentRecord {
                id,
                check: check.check.clone(),
                prober: prober.clone(),
                interval_us,
                phase_us,
                from_us: copy.since_us,
                first_n,
                next_n: first_n,
                timeout_us,
                thresholds_us: check.thresholds_us.clone(),
                ..AssignmentRecord::default()
            };
            state.index.add(&assignment);
            state.assignments.put(assignment);
            state.put_prober(only_zone(real, &prober));
            state.voters.put(prober_state::assume_up(check.check.clone(), prober));
        }
        state.index.grants.add_check(&check);
        state.checks.put(check);
        probe_alerts::follow_check(&mut state, &drill.check);
        add_fast_past(&mut state, &drill.check);
        for resource in resources {
            if let Some(Spec::Slo(slo)) = &resource.spec {
                layout::ensure(&mut state, &resource.namespace, &resource.name, slo);
            }
        }
        Sandbox(state)
    }

    pub(super) fn load(copy: &DrillCopy) -> Sandbox {
        let mut state = State::default();
        // Without its records a sandbox has no rules, so the copy ends without a page.
        let is_whole = copy.sandbox.iter().all(|r| state.load(r.table, &r.key, &r.value).is_ok());
        Sandbox(if is_whole && !state.meta.is_empty() { state } else { State::new() })
    }

    pub(super) fn store(self, copy: &mut DrillCopy) {
        let due = [slo_alerts::next_deadline(&self.0), probe_alerts::next_deadline(&self.0)];
        copy.evaluate_at_us = due.into_iter().flatten().min().unwrap_or(ledger::NEVER);
        let kept = self.0.rows().filter(|(table, ..)| *table != EventRecord::TABLE);
        copy.sandbox = kept
            .map(|(table, key, value)| DrillSandboxRow { table, key: key.into(), value })
            .collect();
    }

    /// Counts `rows` at the time `now`, and evaluates the rules. The sandbox numbers the copy's
    /// assignments from 1.
    pub(super) fn step(&mut self, now: i64, rows: &[ReportRow]) {
        let state = &mut self.0;
        state.meta_mut().time_us = now.max(state.now());
        for row in rows {
            rows::count_row(state, row);
        }
        slo_alerts::evaluate(state);
        probe_alerts::evaluate(state);
        extra_runs::plan(state);
        state.current = CurrentCommand::default();
        state.open_history = Table::default();
    }

    /// Whether a run was bad, or slower than a limit of a rule.
    pub(super) fn has_seen(&self) -> bool {
        let is_slow = |voter: &VoterRecord| voter.recent.iter().any(|run| run.slower_than > 0);
        self.0.assignments.iter().any(|a| a.bad > 0) || self.0.voters.iter().any(is_slow)
    }

    /// The alerts that the fault has fired, oldest first. An alert about missing runs is not one.
    pub(super) fn fired(&self) -> Vec<&EpisodeRecord> {
        let mut all: Vec<_> = self.0.episodes.iter().collect();
        all.retain(|episode| episode.rule != policy::NO_DATA);
        all.sort_by_key(|episode| episode.number);
        // An alert that flaps counts once, but a page that replaces its ticket counts too.
        let mut known = std::collections::BTreeSet::new();
        all.retain(|episode| {
            let is_page = is_urgent(episode.severity_text());
            known.insert((&episode.slo, &episode.rule, is_page))
        });
        all
    }
}

/// Spreads the copies over the interval, so that they do not run together with the real check.
pub(super) fn phase_us(drill: &DrillRecord, copy: &DrillCopy, prober: &str, interval: u64) -> u64 {
    let name = format!("{}#{}", drill.check, copy.finding);
    crate::ranking::score(&name, prober) % interval / 1_000 * 1_000
}

/// A small request in place of the real one, and the pace of its extra runs. The request has a
/// second look if a look repeats the real one.
pub(super) fn only_repeats(check: &CheckRecord) -> (Option<CheckSpec>, Option<u64>) {
    let is_repeated = check.spec.as_ref().is_some_and(|spec| {
        let look = spec.second_look();
        look != LookMode::None
            && drill_mode::kind(spec).is_some_and(|k| k.has_looks() && k.allows_extra_runs(look))
    });
    let spec = CheckSpec {
        kind: Some(CheckKind { kind: Some(check_kind::Kind::Tcp(TcpCheck::default())) }),
        second_look: if is_repeated { LookMode::Safe } else { LookMode::None } as i32,
        ..CheckSpec::default()
    };
    (Some(spec), Some(pace::of_check(check).unwrap_or(0)))
}

/// Copies the zone of a prober, and whether it makes extra runs.
pub(super) fn only_zone(real: &State, name: &str) -> ProberRecord {
    let able = real.probers.get(name).into_iter().flat_map(|prober| &prober.capabilities);
    let able = able.filter(|able| able.name == EXTRA_RUNS);
    ProberRecord {
        name: name.to_owned(),
        labels: [(zone::LABEL.to_owned(), record::zone_of(real, name).to_owned())].into(),
        capabilities: able.cloned().collect(),
        alive: true,
        ..ProberRecord::default()
    }
}

/// Copies a resource without its document, targets and requests, which can be large.
fn only_rules(resource: &Resource) -> Resource {
    let spec = if let Some(Spec::Probe(probe)) = &resource.spec {
        let (alerts, interval_us) = (probe.alerts.clone(), probe.interval_us);
        Some(Spec::Probe(ProbeSpec { alerts, interval_us, ..ProbeSpec::default() }))
    } else {
        resource.spec.clone()
    };
    Resource {
        kind: resource.kind.clone(),
        namespace: resource.namespace.clone(),
        name: resource.name.clone(),
        labels: resource.labels.clone(),
        spec,
        ..Resource::default()
    }
}

/// Fills the windows of `slowerThan` rules with fast runs. Such a rule waits for half a window of
/// runs, which a healthy check has already.
fn add_fast_past(state: &mut State, check: &str) {
    let now = state.now();
    let Some(record) = state.check_alerts.get_mut(check) else { return };
    for series in record.slow_runs.iter_mut().filter_map(|runs| runs.series.as_mut()) {
        let window_us = series.width_us.saturating_mul(series.keep.into()).min(now as u64);
        for a in state.assignments.iter() {
            let schedule = assign::schedule(a);
            let first = schedule.first_at_or_after(now - window_us as i64);
            ledger::spread(series, schedule, first, a.first_n, |bucket, n| bucket.good += n);
        }
    }
}
