//! Evaluates the alert rules of SLOs.
//!
//! A rule measures the burn rate over a long and a short time window, such as 1 hour and 5 minutes.
//! It compares both rates with its limit. The alert is pending while only the long window exceeds
//! the limit. It fires when both windows do, if there are enough bad runs from enough probers. When
//! the short window drops below the limit again, the alert is cooling down. It becomes inactive
//! when the long window drops below the limit too. An alert never resolves because data is missing.
//!
//! A firing alert opens an episode ([`crate::alerting`]), and the receivers are notified. The
//! episode stays open when the cool-down begins, so intermittent failures cause only one
//! notification. The episode ends once the cool-down has lasted as long as the short window, or
//! earlier if the alert becomes inactive. The receivers then learn that the alert is resolved. If
//! the alert fires again later, it opens a new episode.
//!
//! An SLO is evaluated after new outcomes, or when its next evaluation is due. So the cost depends
//! on the new outcomes, not on the number of SLOs.

use probity_proto::key;
use probity_proto::severity::{TICKET, is_urgent};
use probity_proto::units::HOUR_US;
use probity_proto::v1::alert_evidence::{NoData, Problem};
use probity_proto::v1::*;

use super::conditions::{enough_evidence, has_waited, is_doubtful, is_unnotified, severity};
use super::failures;
use crate::alerting::AlertSource;
use crate::alerting::alerts::definitions;
use crate::alerting::alerts::episodes::{self, Found};
use crate::alerting::conditions::{evidence, firing, past_outages};
use crate::checks::{self, assign, prober_state};
use crate::slo::buckets::{self};
use crate::slo::{self, burn, counts_runs, find, impossible, ledger, partial, policy};
use crate::state::{Rule, State, events};
use crate::table::{Key, path_key};
use crate::{Record, maintenance};

/// Extra time that a prober gets to report a run. After a slot, the no-data rule first waits for
/// the probe's time-out and two probe intervals. Then it waits for this extra time. A run that is
/// still not reported counts as missing.
const OVERDUE_US: i64 = 30 * 1_000_000;

/// The time between two evaluations of an SLO that has no sign of trouble (see `is_quiet`). These
/// evaluations notice when probers stop reporting. All such SLOs are evaluated at the same moments,
/// so one command in the Raft log serves them all.
const QUIET_US: i64 = 10 * 1_000_000;

/// An alert on points does not resolve while more than this share of its data is missing.
const MISSING_PPM: u32 = 500_000;

/// An SLO together with its alert rules, which are in `policy`.
struct SloRules {
    namespace: String,
    name: String,
    service: String,
    spec: SloSpec,
    policy: BurnRatePolicySpec,
}

/// Evaluates the rules of the SLO with this ledger key, and schedules the next evaluation.
pub(crate) fn evaluate_slo(state: &mut State, key: &str) {
    let now = state.now();
    let Some(slo) = rules_of(state, key) else {
        // The SLO is gone, or has no policy for alerts.
        let again = upkeep_at_us(state, key);
        ledger::update(state, key, |l| {
            (l.judge_at_us, l.judged_at_us, l.restless) = (again, now, false)
        });
        return;
    };
    if !counts_runs(&slo.spec) {
        return evaluate_points(state, key, &slo);
    }
    // A paused probe reports nothing, as planned. This neither raises an alert nor ends one.
    let paused = maintenance::pause_of(state, &slo.namespace, &slo.spec.probe).is_some();
    let missing_ppm = if paused { 0 } else { missing_ppm(state, &slo.namespace, &slo.spec.probe) };
    if !is_quiet(state, &slo, missing_ppm) {
        ledger::materialize(state, key, &slo.namespace, &slo.spec.probe);
        let why = (SourceTrouble::Missing, String::new());
        evaluate_no_data(state, &slo, no_data_rule(&slo), missing_ppm, why);
        let no_data = slo.policy.no_data.as_ref();
        let data_missing =
            paused || no_data.is_some_and(|r| r.missing_ppm > 0 && missing_ppm > r.missing_ppm);
        for rule in &slo.policy.rules {
            evaluate_burn_rate(state, &slo, rule, data_missing);
        }
    }
    let restless = !is_quiet(state, &slo, missing_ppm);
    let again = if restless {
        let width = slo.policy.rules.iter().map(policy::bucket_width_us).min();
        // Five times a second is enough, even for a very short window.
        next_multiple(now, width.unwrap_or(60_000_000) as i64).max(now + 200_000)
    } else {
        next_multiple(now, QUIET_US)
    };
    ledger::update(state, key, |l| {
        (l.judge_at_us, l.judged_at_us, l.restless) = (again, now, restless)
    });
}

/// Evaluates an objective that does not count single runs.
fn evaluate_points(state: &mut State, key: &str, slo: &SloRules) {
    let (now, namespace) = (state.now(), &slo.namespace);
    let Some(record) = state.ledgers.get(key) else { return };
    let parts = burn::parts(state, record, &slo.spec).map(|(ledger, spec, _)| (ledger, spec));
    let probes: Vec<(Key, String)> = parts
        .chain([(record, &slo.spec)])
        .filter(|(_, spec)| !spec.probe.is_empty())
        .map(|(ledger, spec)| (ledger.key(), spec.probe.clone()))
        .collect();
    let is_paused = |probe: &str| maintenance::pause_of(state, namespace, probe).is_some();
    let paused = probes.iter().any(|(_, probe)| is_paused(probe));
    let running = probes.iter().filter(|(_, probe)| !is_paused(probe));
    let worst = running.map(|(_, probe)| (missing_ppm(state, namespace, probe), probe)).max();
    let partial = burn::counted(state, record, &slo.spec).find_map(|(l, _)| partial::of_newest(l));
    let missing = burn::source_error(state, record, &slo.spec);
    let is_partial = missing.is_none() && partial.is_some();
    let trouble = if is_partial { SourceTrouble::Partial } else { SourceTrouble::Missing };
    let (missing_ppm, error) = match (missing.or(partial), worst) {
        (Some(error), _) => (1_000_000, error),
        (None, Some((ppm, probe))) if slo.spec.probe.is_empty() => {
            (ppm, format!("the runs of probe {probe} are missing"))
        }
        (None, worst) => (worst.map_or(0, |(ppm, _)| ppm), String::new()),
    };
    let impossible = burn::counted(state, record, &slo.spec).find_map(|(l, _)| impossible::of(l));
    let mut step_us = (buckets::step_us(record) as i64).min(QUIET_US);
    probes.iter().for_each(|(key, probe)| ledger::materialize(state, key, namespace, probe));
    match slo.spec.group {
        // Its objective tells of missing data, and has it evaluated after each read.
        Some(_) => step_us = 6 * QUIET_US,
        None if impossible.is_some() || no_data_rule(slo).is_none() => {
            evaluate_impossible(state, slo, impossible, missing_ppm);
        }
        None => evaluate_no_data(state, slo, no_data_rule(slo), missing_ppm, (trouble, error)),
    }
    for rule in &slo.policy.rules {
        evaluate_burn_rate(state, slo, rule, paused || missing_ppm > MISSING_PPM);
    }
    let again = next_multiple(now, step_us);
    ledger::update(state, key, |l| {
        (l.judge_at_us, l.judged_at_us, l.restless) = (again, now, false)
    });
}

/// When a ledger without alert rules needs attention next.
fn upkeep_at_us(state: &State, key: &str) -> i64 {
    match state.ledgers.get(key) {
        Some(ledger) if ledger.feed.is_some() => next_multiple(state.now(), QUIET_US),
        Some(_) => next_multiple(state.now(), HOUR_US as i64),
        None => ledger::NEVER,
    }
}

fn next_multiple(now: i64, width: i64) -> i64 {
    (now / width + 1) * width
}

fn rules_of(state: &State, key: &str) -> Option<SloRules> {
    let ledger = state.ledgers.get(key)?;
    let (resource, spec) = find(state, &ledger.namespace, &ledger.slo)?;
    let policy = policy::of(state, &resource.namespace, spec)?;
    Some(SloRules {
        namespace: resource.namespace.clone(),
        name: resource.name.clone(),
        service: spec.service.clone(),
        spec: spec.clone(),
        policy,
    })
}

/// Whether the SLO shows no sign of trouble. This requires all of the following:
///
/// - No alert is active.
/// - No alert rule has a bad run in the period that it measures.
/// - `missing_ppm`, the current share of missing data, is zero.
fn is_quiet(state: &State, slo: &SloRules, missing_ppm: u32) -> bool {
    let prefix = key::prefix(&[&slo.namespace, &slo.name]);
    let alive = state.alerts.prefix(&prefix).any(|a| {
        a.state() != AlertState::Inactive || a.missing_since_us != 0 || a.long_burn_milli != 0
    });
    !alive && missing_ppm == 0 && !bad_in_windows(state, slo)
}

fn bad_in_windows(state: &State, slo: &SloRules) -> bool {
    let Some(record) = state.ledgers.get(&path_key([&slo.namespace, &slo.name])) else {
        return false;
    };
    let now = state.now().max(0) as u64;
    slo.policy.rules.iter().any(|rule| {
        let width = policy::bucket_width_us(rule);
        let oldest = (now / width + 1).saturating_sub(rule.long_us.div_ceil(width));
        let series = record.series.iter().find(|s| s.width_us == width);
        series.is_some_and(|s| {
            s.buckets.iter().rev().take_while(|b| b.index >= oldest).any(|b| b.bad > 0)
        })
    })
}

/// Returns the share of the probe's current assignments that deliver no data, in parts per million.
/// An assignment delivers no data if its latest outcome is missed, or if its next report is too
/// late (see `OVERDUE_US`).
fn missing_ppm(state: &State, namespace: &str, probe: &str) -> u32 {
    let now = state.now();
    let (mut pairs, mut missing) = (0u64, 0u64);
    for check in checks::of_probe(state, namespace, probe) {
        for a in checks::verdict::counting(state, &check) {
            pairs += 1;
            let timeout = a.timeout_us as i64;
            let overdue =
                assign::schedule(a).due(a.next_n) + timeout + 2 * a.interval_us as i64 + OVERDUE_US
                    < now;
            let voter = state.voters.get(&crate::pair_key(&check, &a.prober));
            missing +=
                u64::from(overdue || voter.is_some_and(|v| prober_state::of(v).is_missing_runs()));
        }
    }
    (missing * 1_000_000).checked_div(pairs).map_or(1_000_000, |ppm| ppm as u32)
}

fn no_data_rule(slo: &SloRules) -> Option<&NoDataRule> {
    slo.policy.no_data.as_ref().filter(|rule| rule.missing_ppm > 0)
}

/// Impossible data fire the no-data rule, or the default one. They are a guess, so they page only
/// if data is missing too.
fn evaluate_impossible(state: &mut State, slo: &SloRules, seen: Option<String>, missing_ppm: u32) {
    let is_known = state.alerts.holds(&path_key([&slo.namespace, &slo.name, policy::NO_DATA]));
    if seen.is_some() || is_known {
        let mut rule = no_data_rule(slo).cloned().or(policy::workbook().no_data);
        if let Some(rule) = &mut rule
            && missing_ppm <= rule.missing_ppm
            && is_urgent(rule.severity_text())
        {
            TICKET.clone_into(&mut rule.severity_text);
        }
        let missing_ppm = if seen.is_some() { 1_000_000 } else { 0 };
        let why = seen.map(|seen| (SourceTrouble::Impossible, seen)).unwrap_or_default();
        evaluate_no_data(state, slo, rule.as_ref(), missing_ppm, why);
    }
}

/// Evaluates the no-data rule. The rule fires if the share of missing data (`missing_ppm`) stays
/// above the rule's limit for the duration `for_us`.
fn evaluate_no_data(
    state: &mut State,
    slo: &SloRules,
    rule: Option<&NoDataRule>,
    missing_ppm: u32,
    (trouble, source_error): (SourceTrouble, String),
) {
    let Some(rule) = rule else { return };
    let now = state.now();
    let mut alert = alert_of(state, slo, policy::NO_DATA, rule.severity_text());
    let missing = missing_ppm > rule.missing_ppm;
    alert.missing_since_us = match (missing, alert.missing_since_us) {
        (false, _) => 0,
        (true, 0) => now,
        (true, since) => since,
    };
    let over = missing && now - alert.missing_since_us >= rule.for_us as i64;
    let next = match (over, missing) {
        (true, _) => AlertState::Firing,
        (false, true) => AlertState::Pending,
        (false, false) => AlertState::Inactive,
    };
    set_state(state, slo, alert, next, |state, _| {
        let probe = slo.spec.probe.clone();
        let first = checks::records_of_probe(state, &slo.namespace, &probe).next();
        let of_job = first.and_then(checks::push_spec).is_some();
        let trouble = if state.follows(Rule::TypedFacts) { trouble.into() } else { 0 };
        Found::from(Problem::NoData(NoData { probe, missing_ppm, of_job, source_error, trouble }))
    });
}

fn evaluate_burn_rate(state: &mut State, slo: &SloRules, rule: &BurnRateRule, data_missing: bool) {
    let now = state.now();
    let Some(record) = state.ledgers.get(&path_key([&slo.namespace, &slo.name])) else {
        return;
    };
    let width = policy::bucket_width_us(rule);
    let long = burn::over(state, record, &slo.spec, width, rule.long_us);
    let short = burn::over(state, record, &slo.spec, width, rule.short_us);
    let severity = severity(state, record, &slo.spec, rule, &long);
    let mut alert = alert_of(state, slo, &rule.name, severity);
    let is_doubtful = is_doubtful(state, record, &slo.spec, rule);
    if !is_doubtful || long.bad.min(short.bad) > 0 {
        alert.long_burn_milli = long.burn_milli;
        alert.short_burn_milli = short.burn_milli;
    }
    let long_over = long.burn_milli >= rule.burn_rate_milli;
    let is_stuck = long_over
        && is_unnotified(&alert, rule, now)
        && burn::has_stuck_events(record, &slo.spec, rule, &long);
    let short_over = short.burn_milli >= rule.burn_rate_milli || is_stuck;
    // With an open episode, the receivers have not got a resolve, so for them the alert still
    // fires.
    let is_known = !alert.episode.is_empty();
    // After a pause, the short window is empty until the first run.
    // A source that works can have no traffic, which hides a recovery only while errors are recent.
    let (is_runs, is_empty) = (counts_runs(&slo.spec), short.good + short.bad == 0);
    let is_unread = slo::feed::progress_ppm(state, record, &slo.spec) < 1_000_000;
    let data_missing = data_missing || is_empty && (is_runs || is_unread || long.bad > 0);
    let data_missing = data_missing || is_doubtful;
    let has_waited = has_waited(&mut alert, rule, long_over && short_over, is_doubtful, now);
    // Runs that are not reported yet count as good, so that they cannot fire an alert. They must
    // not end one either, for example when the first reports arrive after a restore.
    let still_fails = is_runs && short.reported_milli(&slo.spec) >= rule.burn_rate_milli;
    let next = match alert.state() {
        AlertState::Firing if short_over || still_fails || data_missing => AlertState::Firing,
        AlertState::CoolingDown if is_known && data_missing => AlertState::CoolingDown,
        _ if !long_over => AlertState::Inactive,
        AlertState::Firing => AlertState::CoolingDown,
        AlertState::CoolingDown if is_known && short_over => AlertState::Firing,
        before @ (AlertState::Inactive | AlertState::Pending | AlertState::CoolingDown) => {
            if short_over && has_waited && is_proved(state, slo, record, rule, &long, is_stuck) {
                AlertState::Firing
            } else if before == AlertState::CoolingDown {
                AlertState::CoolingDown
            } else {
                AlertState::Pending
            }
        }
    };
    let has_cooled = alert.state() == AlertState::CoolingDown
        && next == AlertState::CoolingDown
        && !data_missing
        && now - alert.since_us >= rule.short_us as i64;
    if is_known && has_cooled {
        end_episode(state, slo, &mut alert);
    }
    if is_known && !is_runs {
        failures::follow(state, &alert, &slo.spec, rule);
    }
    set_state(state, slo, alert, next, |state, alert| {
        if is_stuck {
            let over_long = BurnRateRule { short_us: rule.long_us, ..rule.clone() };
            return evidence::of_burn(state, alert, &slo.spec, &over_long, None);
        }
        evidence::of_burn(state, alert, &slo.spec, rule, outage(state, slo, rule, &short))
    });
    follow_episode(state, &path_key([&slo.namespace, &slo.name, &rule.name]), severity);
}

/// Has the outages of an alert examined, after its rule was evaluated.
fn follow_episode(state: &mut State, key: &str, severity: &str) {
    firing::follow_severity(state, key, severity);
    let episode = state.alerts.get(key).and_then(|alert| state.episodes.get(&alert.episode));
    let Some(episode) = episode else { return };
    state.current.episodes.insert(episode.id.clone());
}

/// The outage that makes a rule fire now.
fn outage(
    state: &State,
    slo: &SloRules,
    rule: &BurnRateRule,
    short: &burn::Burn,
) -> Option<BadRuns> {
    let ledger = state.ledgers.get(&path_key([&slo.namespace, &slo.name]))?;
    match counts_runs(&slo.spec) {
        true => failures::explaining(state, ledger, &slo.spec, short.bad),
        false => failures::newest(state, ledger, &slo.spec, rule),
    }
}

/// Whether the errors of the `long` window are real, and enough for an alert.
fn is_proved(
    state: &State,
    slo: &SloRules,
    record: &LedgerRecord,
    rule: &BurnRateRule,
    long: &burn::Burn,
    is_stuck: bool,
) -> bool {
    let width_us = policy::bucket_width_us(rule);
    let may_be_open = !counts_runs(&slo.spec)
        && !is_stuck
        && burn::may_be_open(state, record, &slo.spec, width_us, rule.long_us);
    !may_be_open && enough_evidence(state, record, &slo.spec, &slo.policy, rule, long)
}

fn alert_of(state: &State, slo: &SloRules, rule: &str, severity: &str) -> AlertRecord {
    let known = state.alerts.get(&path_key([&slo.namespace, &slo.name, rule])).cloned();
    let mut alert = known.unwrap_or_else(|| AlertRecord {
        namespace: slo.namespace.clone(),
        slo: slo.name.clone(),
        source: Some(AlertSource::Slo(&slo.name).record()),
        rule: rule.to_owned(),
        since_us: state.now(),
        ..AlertRecord::default()
    });
    alert.severity_text = severity.to_owned();
    alert
}

/// Stores an alert in its next state, and opens or ends its episode. `gather` finds the evidence
/// for an alert that starts to fire.
fn set_state(
    state: &mut State,
    slo: &SloRules,
    mut alert: AlertRecord,
    next: AlertState,
    gather: impl FnOnce(&State, &AlertRecord) -> Found,
) {
    if alert.state() != next {
        alert.state = next as i32;
        alert.since_us = state.now();
        let is_known = !alert.episode.is_empty();
        match next {
            AlertState::Firing if is_known => {
                episodes::fire_again(state, &alert.episode);
                record_event(state, slo, format!("{} fires again", alert.rule));
            }
            AlertState::Firing => {
                let found = gather(state, &alert);
                let labels =
                    definitions::slo_labels(&slo.policy, &slo.service, &slo.name, &alert.rule);
                let mut annotations = slo.policy.annotations.clone();
                let rule = slo.policy.rules.iter().filter(|rule| rule.name == alert.rule);
                annotations.extend(rule.flat_map(|rule| rule.annotations.clone()));
                alert.episode = firing::open(state, &alert, labels, annotations, found);
                episodes::record_firing(state, &alert.episode);
            }
            AlertState::CoolingDown => {
                episodes::cool_down(state, &alert.episode);
                record_event(state, slo, format!("{} is cooling down", alert.rule));
            }
            AlertState::Inactive | AlertState::Pending if is_known => {
                end_episode(state, slo, &mut alert);
            }
            AlertState::Inactive | AlertState::Pending => {}
        }
    }
    let key = path_key([&alert.namespace, &alert.slo, &alert.rule]);
    if state.alerts.get(&key) != Some(&alert) {
        state.alerts.put(alert);
    }
}

/// Ends the alert's episode. The receivers are then told that the alert is resolved.
fn end_episode(state: &mut State, slo: &SloRules, alert: &mut AlertRecord) {
    past_outages::report_undelivered(state, &alert.episode);
    episodes::resolve(state, &std::mem::take(&mut alert.episode));
    record_event(state, slo, format!("{} resolved", alert.rule));
}

fn record_event(state: &mut State, slo: &SloRules, message: String) {
    events::record(state, "alert", &slo.namespace, &format!("SLO/{}", slo.name), message);
}

/// Resolves and removes an SLO's alerts if their rules no longer exist. If the SLO itself was
/// deleted, this affects all of its alerts.
pub(crate) fn drop_orphans(state: &mut State, namespace: &str, name: &str) {
    let policy =
        find(state, namespace, name).and_then(|(_, spec)| policy::of(state, namespace, spec));
    let is_wanted = |rule: &str| {
        policy
            .as_ref()
            .is_some_and(|p| rule == policy::NO_DATA || p.rules.iter().any(|r| r.name == rule))
    };
    let orphans: Vec<Key> = state
        .alerts
        .prefix(&key::prefix(&[namespace, name]))
        .filter(|alert| !is_wanted(&alert.rule))
        .map(Record::key)
        .collect();
    for key in orphans {
        if let Some(alert) = state.alerts.remove(&key)
            && !alert.episode.is_empty()
        {
            episodes::end(state, &alert.episode, Ending::Deleted);
        }
    }
}
