//! Decides when the alerts of a probe fire and resolve.
//!
//! An alert exists while it is pending (the target is down, but not for long enough) or firing. It
//! resolves when new data shows that its reason is gone, never because data is missing (rule R10).

use std::collections::BTreeMap;

use probity_proto::ResourceKind;
use probity_proto::check::CheckName;
use probity_proto::key;
use probity_proto::reason::Class;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::evidence::{self, Evidence, Subject};
use super::returning::{self, Awaited};
use super::slow_zones::SlowZones;
use super::{certificates, down_zones, mesh, packets, pending, warnings};
use crate::Record;
use crate::alerting::alerts::definitions::{probe_labels, rules_of};
use crate::alerting::alerts::regional;
use crate::alerting::alerts::{episodes, labels, observations};
use crate::alerting::conditions::{evidence as found, firing, past_outages};
use crate::alerting::{AlertSource, HasSource};
use crate::checks::assign::SlotSpan;
use crate::checks::zones::record;
use crate::checks::{self, looks, pace, prober_state};
use crate::slo::ledger::{self, NEVER};
use crate::state::{State, events, resource_key};
use crate::table::{Key, pair_key, pair_prefix};

/// This many good runs in a row fill all that a vote keeps.
const GOOD_FOR_LONG: u32 = 60;

/// Returns a text that names the check's probe and target as the source of an alert.
fn source_of(name: &CheckName<'_>) -> String {
    typed_source(name).to_string()
}

fn typed_source<'a>(name: &CheckName<'a>) -> AlertSource<'a> {
    AlertSource::Probe { probe: name.probe, target: name.target }
}

/// Evaluates all alert rules of a check. Returns when the next evaluation is due if no new data
/// arrives.
pub(super) fn evaluate_check(state: &mut State, check: &str) -> i64 {
    let Some(name) = CheckName::parse(check) else { return NEVER };
    let subject = Subject { check, source: source_of(&name), name };
    let rules = certificates::all_rules(state, check);
    let again_at = rules.iter().map(|rule| evaluate_rule(state, &subject, rule)).min();
    // A look that is lost must not hold an alert back (rule R17).
    let voters = state.voters.prefix(&pair_prefix(check));
    let awaited = voters.filter_map(|voter| looks::awaited_until_us(state, voter));
    awaited.chain(again_at).min().unwrap_or(NEVER)
}

fn evaluate_rule(state: &mut State, subject: &Subject<'_>, rule: &ProbeAlert) -> i64 {
    let Some(condition) = &rule.condition else { return NEVER };
    if let Some(again_at) = mesh::awaits_group(state, subject.check, rule) {
        return again_at;
    }
    let key = subject.key(&rule.name);
    let evidence = weigh(state, subject, condition, state.alerts.get(&key));
    if matches!(evidence, Evidence::Holds { .. }) && mesh::has_narrowed(state, subject.check, rule)
    {
        end(state, &key, Ending::Replaced);
    }
    let evidence = mesh::unless_reported(state, subject.check, rule, evidence);
    let again_at = follow_evidence(state, subject, rule, evidence);
    let name = regional::name(&rule.name);
    if state.alerts.get(&key).is_some_and(|alert| alert.state() == AlertState::Firing) {
        end(state, &subject.key(&name), Ending::Replaced);
        return again_at;
    }
    let evidence =
        weigh_ticket(state, subject.check, condition, state.alerts.get(&subject.key(&name)));
    let severity = regional::severity_of(&rule.severity).to_owned();
    let ticket = ProbeAlert { name, severity, condition: rule.condition };
    again_at.min(follow_evidence(state, subject, &ticket, evidence))
}

/// The evidence for the ticket about too few zones.
fn weigh_ticket(
    state: &State,
    check: &str,
    condition: &Condition,
    known: Option<&AlertRecord>,
) -> Evidence {
    let absent = Evidence::Absent { until_us: NEVER };
    match condition {
        Condition::DownForUs(for_us) => down_zones::evaluate(state, check, *for_us, known),
        Condition::SlowerThan(slow) => match SlowZones::of(state, check, slow) {
            Some(_)
                if evidence::slower(state, check, slow, AlertState::Inactive)
                    == Evidence::Unknown =>
            {
                Evidence::Unknown
            }
            Some(zones) => zones.for_ticket(known),
            None => absent,
        },
        Condition::CertificateExpiresWithinUs(_)
        | Condition::OverdueRenewal(_)
        | Condition::WarningForUs(_)
        | Condition::Packets(_) => absent,
    }
}

/// The evidence for the alert with the written severity.
fn weigh(
    state: &State,
    subject: &Subject<'_>,
    condition: &Condition,
    known: Option<&AlertRecord>,
) -> Evidence {
    let now = state.now();
    let was = known.map_or(AlertState::Inactive, AlertRecord::state);
    match condition {
        Condition::DownForUs(for_us) => {
            let since = known.map(|alert| alert.failing_since_us);
            let in_a_row = evidence::down(state, subject.check, *for_us, known);
            let awaited = if was == AlertState::Firing { Awaited::Counts } else { Awaited::Waits };
            let fails_now =
                |runs: &BadRuns| runs.good_after == 0 || looks::fails_partly(state, subject.check);
            match returning::failures(state, subject.check, *for_us, awaited) {
                Some(runs) if was == AlertState::Firing || fails_now(&runs) => {
                    Evidence::Holds { since_us: since.unwrap_or(runs.first_us), fires_at_us: now }
                }
                Some(_) | None => in_a_row,
            }
        }
        Condition::CertificateExpiresWithinUs(within_us) => {
            evidence::certificate(state, subject.check, *within_us)
        }
        Condition::OverdueRenewal(owner) => certificates::evaluate(state, subject.check, *owner),
        Condition::SlowerThan(slow) => {
            let together = evidence::slower(state, subject.check, slow, was);
            match SlowZones::of(state, subject.check, slow) {
                Some(zones) if together != Evidence::Unknown => zones.for_alert(known),
                Some(_) | None => together,
            }
        }
        Condition::WarningForUs(for_us) => warnings::evaluate(state, subject.check, *for_us, was),
        Condition::Packets(rule) => packets::evaluate(state, subject.check, rule, known),
    }
}

/// Fires or ends an alert. Returns when it is due next.
fn follow_evidence(
    state: &mut State,
    subject: &Subject<'_>,
    rule: &ProbeAlert,
    evidence: Evidence,
) -> i64 {
    let Some(condition) = &rule.condition else { return NEVER };
    let now = state.now();
    let key = subject.key(&rule.name);
    let known = state.alerts.get(&key);
    let was = known.map_or(AlertState::Inactive, AlertRecord::state);
    let (next, since_us, again_at) = match evidence {
        Evidence::Unknown => return NEVER,
        Evidence::Absent { until_us } => (AlertState::Inactive, 0, until_us),
        Evidence::Holds { since_us, fires_at_us }
            if was == AlertState::Firing || fires_at_us <= now =>
        {
            (AlertState::Firing, since_us, NEVER)
        }
        Evidence::Holds { since_us, fires_at_us } => (AlertState::Pending, since_us, fires_at_us),
    };
    let has_new_start =
        was == AlertState::Pending && known.is_some_and(|alert| alert.failing_since_us < since_us);
    if has_new_start
        && !regional::is_name(&rule.name)
        && let Some(check) = state.checks.get_mut(subject.check)
    {
        // The verdict has missed a recovery that was reported late.
        check.failing_since_us = check.failing_since_us.max(since_us);
    }
    if next != was || has_new_start {
        pace::replan(state, subject.check);
        let alert = AlertRecord {
            namespace: subject.name.namespace.to_owned(),
            slo: subject.source.clone(),
            source: Some(typed_source(&subject.name).record()),
            rule: rule.name.clone(),
            severity_text: rule.severity.clone(),
            state: next as i32,
            since_us: now,
            failing_since_us: since_us,
            ..AlertRecord::default()
        };
        match next {
            // Only alerts of SLOs cool down.
            AlertState::Inactive | AlertState::CoolingDown => {
                let ending = ending_of(state, subject.check, condition, &key);
                end(state, &key, ending);
            }
            AlertState::Pending => {
                state.alerts.put(alert);
            }
            AlertState::Firing => fire(state, subject, condition, alert),
        }
    }
    firing::follow_severity(state, &key, &rule.severity);
    again_at
}

/// Why the condition of an alert has ended. Only successful runs are a recovery.
fn ending_of(state: &State, check: &str, condition: &Condition, key: &Key) -> Ending {
    let fired_us = state.alerts.get(key).map_or(0, |alert| alert.since_us);
    let voters = state.voters.prefix(&pair_prefix(check));
    let failed_us = voters.map(|voter| voter.last_bad_at_us).fold(fired_us, i64::max);
    let mut zones = state.checks.get(check).into_iter().flat_map(record::all);
    let is_removed = zones.any(|zone| !zone.is_placed && zone.removed_at_us >= failed_us);
    if is_removed && matches!(condition, Condition::DownForUs(_))
        || state.alerts.get(key).is_some_and(|alert| packets::has_lost_zone(state, check, alert))
    {
        return Ending::ZoneRemoved;
    }
    Ending::Recovered
}

/// Whether a check has an alert that is pending or firing.
pub(super) fn has_alert(state: &State, check: &str) -> bool {
    alerts_of(state, check).next().is_some()
}

/// Whether the check of an assignment has a `downFor` alert that is pending or firing. Most checks
/// have had no bad run for long, which is quicker to find out.
pub(super) fn has_down_alert(state: &State, a: &AssignmentRecord) -> bool {
    let voter = state.voters.get(&pair_key(&a.check, &a.prober));
    voter.is_none_or(|voter| {
        voter.recent.len() != 1 || !prober_state::of(voter).has_passed(GOOD_FOR_LONG)
    }) && down_alerts(state, &a.check).next().is_some()
}

/// The `downFor` alerts of a check that are pending or firing.
pub(crate) fn down_alerts<'a>(
    state: &'a State,
    check: &'a str,
) -> impl Iterator<Item = &'a AlertRecord> {
    alerts_of(state, check).filter(move |alert| {
        let is_own = |rule: &&ProbeAlert| rule.name == regional::written(&alert.rule);
        let rule = rules_of(state, check).iter().find(is_own);
        rule.is_some_and(|rule| matches!(rule.condition, Some(Condition::DownForUs(_))))
    })
}

fn alerts_of<'a>(state: &'a State, check: &str) -> impl Iterator<Item = &'a AlertRecord> + use<'a> {
    let prefix = CheckName::parse(check)
        .map(|name| key::prefix(&[name.namespace, &source_of(&name)]))
        .unwrap_or_default();
    state.alerts.prefix(&prefix)
}

/// Counts the runs of `span` in the outages of the check's firing alerts.
pub(super) fn follow_outages(state: &mut State, span: &SlotSpan<'_>) {
    let a = span.assignment;
    let Some(check) = state.checks.get(&a.check) else { return };
    let voter = state.voters.get(&pair_key(&a.check, &a.prober));
    let failing_since_us = voter.map_or(0, |voter| voter.failing_since_us);
    let counted = |alert: &AlertRecord| {
        let mut rules = rules_of(state, &a.check).iter();
        let rule = rules.find(|rule| rule.name == regional::written(&alert.rule))?;
        let is_of_zones = regional::is_name(&alert.rule)
            || check.verdict() == Verdict::Down && span.reason == Reason::Good;
        let is_elsewhere = is_of_zones && !record::speaks_for_failing(state, check, &a.prober);
        let start_us = state.episodes.get(&alert.episode)?.outage?.first_us;
        let class = match rule.condition.as_ref()? {
            Condition::DownForUs(_) if is_elsewhere => None,
            // This prober failed before the outage, so its own path to the target is broken.
            Condition::DownForUs(_) if failing_since_us != 0 && failing_since_us < start_us => None,
            Condition::DownForUs(_) => Some(span.reason.class()),
            Condition::SlowerThan(slow) if span.reason.class() == Class::Good => {
                Some(ledger::class_for(span, slow.limit_us))
            }
            Condition::SlowerThan(_)
            | Condition::CertificateExpiresWithinUs(_)
            | Condition::OverdueRenewal(_)
            | Condition::WarningForUs(_)
            | Condition::Packets(_) => None,
        };
        Some((alert.episode.clone(), class?))
    };
    let episodes: Vec<_> = alerts_of(state, &a.check).filter_map(counted).collect();
    for (id, class) in episodes {
        observations::count_runs(state, &id, span, class);
    }
}

fn fire(state: &mut State, subject: &Subject<'_>, condition: &Condition, mut alert: AlertRecord) {
    let found = found::of_probe_alert(state, &alert, subject.check, condition);
    let name = &subject.name;
    let labels = labels_of(name.probe, name.target, &alert, condition);
    alert.episode = firing::open(state, &alert, labels, BTreeMap::new(), found);
    episodes::record_firing(state, &alert.episode);
    state.alerts.put(alert);
}

fn labels_of(
    probe: &str,
    target: &str,
    alert: &AlertRecord,
    condition: &Condition,
) -> labels::Labels {
    let mut labels = probe_labels(probe, target, regional::written(&alert.rule), condition);
    if regional::is_name(&alert.rule) {
        regional::mark(&mut labels);
    }
    labels
}

/// Removes an alert, and resolves it if it fires.
fn end(state: &mut State, key: &Key, ending: Ending) {
    let Some(alert) = state.alerts.remove(key) else { return };
    if alert.episode.is_empty() {
        return;
    }
    past_outages::report_undelivered(state, &alert.episode);
    episodes::end(state, &alert.episode, ending);
    if let AlertSource::Probe { probe, .. } = alert.source() {
        let is_deleted =
            state.episodes.get(&alert.episode).is_some_and(|e| e.ending() == Ending::Deleted);
        let verb = if is_deleted {
            "was deleted"
        } else if ending == Ending::Replaced {
            if regional::is_name(&alert.rule) { "has widened" } else { "has narrowed" }
        } else if ending == Ending::ZoneRemoved {
            "ended because a failing zone was removed"
        } else {
            "resolved"
        };
        let (subject, message) = (format!("Probe/{probe}"), format!("{} {verb}", alert.rule));
        events::record(state, "alert", &alert.namespace, &subject, message);
    }
}

/// Ends a check's alerts if their rule is not in `rules`.
pub(super) fn drop_orphans(state: &mut State, check: &str, rules: &[ProbeAlert]) {
    let Some(name) = CheckName::parse(check) else { return };
    let prefix = key::prefix(&[name.namespace, &source_of(&name)]);
    let is_orphan = |alert: &&AlertRecord| {
        !rules.iter().any(|rule| rule.name == regional::written(&alert.rule))
    };
    let orphans: Vec<Key> =
        state.alerts.prefix(&prefix).filter(is_orphan).map(Record::key).collect();
    orphans.iter().for_each(|key| end(state, key, Ending::Deleted));
}

/// When a pending `downFor` alert is due, and the labels that it will have.
pub(crate) fn due_with_labels(
    state: &State,
    alert: &AlertRecord,
) -> Option<(i64, BTreeMap<String, String>)> {
    let AlertSource::Probe { probe, target } = alert.source() else { return None };
    let check = CheckName { namespace: &alert.namespace, probe, target }.to_string();
    let rule =
        rules_of(state, &check).iter().find(|rule| rule.name == regional::written(&alert.rule))?;
    let condition @ Condition::DownForUs(for_us) = rule.condition.as_ref()? else { return None };
    let mut labels = labels_of(probe, target, alert, condition);
    let severity =
        if regional::is_name(&alert.rule) { &alert.severity_text } else { &rule.severity };
    episodes::add_labels(&mut labels, &alert.namespace, severity);
    labels::add_of_source(state, &mut labels, &alert.namespace, alert.source());
    Some((alert.failing_since_us.saturating_add_unsigned(*for_us), labels))
}

/// Predicts the time from the start of a full outage until a probe's alert fires. Returns `None` if
/// the alert does not exist, or does not depend on outages.
pub fn predicted_us(state: &State, namespace: &str, probe: &str, rule: &str) -> Option<u64> {
    let resource =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, probe))?;
    let Some(Spec::Probe(spec)) = &resource.spec else { return None };
    let rule = spec.alerts.iter().find(|alert| alert.name == rule)?;
    match rule.condition.as_ref()? {
        Condition::DownForUs(for_us) => {
            let down_after = spec.verdict.map_or(1, |verdict| verdict.down_after.max(1));
            // The first failure comes after half an interval on average. The verdict needs
            // `down_after` failures in a row.
            let check = checks::records_of_probe(state, namespace, probe).next();
            let pace_us = check.and_then(pace::of_check);
            let round_us = pace_us.unwrap_or(spec.interval_us);
            let verdict_us = u64::from(down_after - 1) * round_us;
            let shown_us = pending::shown_after_us(spec, round_us, *for_us);
            Some(spec.interval_us / 2 + verdict_us.max(shown_us))
        }
        Condition::CertificateExpiresWithinUs(_)
        | Condition::OverdueRenewal(_)
        | Condition::SlowerThan(_)
        | Condition::WarningForUs(_)
        | Condition::Packets(_) => None,
    }
}
