//! Alerts of probes, which need no SLO: a target is down, it is slow, it loses packets, its
//! certificate expires, or its plugin warns.
//!
//! Each target has its own alerts, so an alert about one target does not hide a problem with
//! another.
//!
//! This file keeps the data that the alert rules need, in one record per check. It also schedules
//! the evaluation of the rules. They are evaluated after a new verdict, a changed certificate or
//! slow runs, and when a time limit is reached. So a probe without such events costs nothing. The
//! rules are in `rules.rs`, and `evidence.rs` evaluates their conditions.

pub(crate) mod certificates;
pub(crate) mod down_zones;
pub(crate) mod evidence;
pub(crate) mod late;
pub(crate) mod mesh;
pub mod packets;
mod pending;
pub(crate) mod returning;
mod rules;
pub(crate) mod slow_zones;
pub(crate) mod warnings;

use probity_proto::check::CheckName;
use probity_proto::reason::Class;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use crate::checks::assign::{self, SlotSpan};
use crate::checks::zones::record;
use crate::slo::{bad_runs, ledger};
use crate::state::facts::Fact;
use crate::state::{State, resource_key};

use evidence::{BUCKETS, bucket_width_us, runs_of};
pub use rules::predicted_us;
pub(crate) use rules::{down_alerts, due_with_labels};

/// Maximum number of checks that one command evaluates. If a whole site fails, thousands can be due
/// at the same moment.
const EVALUATED_PER_COMMAND: usize = 500;

/// The names of a probe's alerts. `None` if there is no such probe.
pub(crate) fn rule_names(state: &State, namespace: &str, probe: &str) -> Option<Vec<String>> {
    let resource =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, probe))?;
    let Some(Spec::Probe(spec)) = &resource.spec else { return None };
    let of_client = certificates::client_rule(spec);
    Some(spec.alerts.iter().chain(&of_client).map(|alert| alert.name.clone()).collect())
}

/// Updates the alert data of a check after its probe changed. The data consists of counts of slow
/// runs, certificate expiry dates, and the time of the next evaluation. A check has this data only
/// while its probe has alert rules.
pub(crate) fn follow_check(state: &mut State, check: &str) {
    let rules = certificates::all_rules(state, check);
    if rules.is_empty() {
        forget(state, check);
        return;
    }
    let old = state.check_alerts.get(check).cloned().unwrap_or_default();
    let conditions = rules.iter().filter_map(|rule| rule.condition.as_ref());
    let slow_runs = conditions.filter_map(|condition| slow_runs(condition, &old)).collect();
    remove_record(state, check);
    let record = CheckAlertsRecord {
        check: check.to_owned(),
        evaluate_at_us: state.now(),
        slow_runs,
        certificates: old.certificates,
        seen_certificates: old.seen_certificates,
        warnings: if warnings::are_watched(&rules) { old.warnings } else { Default::default() },
        packet_windows: packets::windows_for(&rules, old.packet_windows),
    };
    state.index.add_check_alerts(&record);
    state.check_alerts.put(record);
    rules::drop_orphans(state, check, &rules);
}

/// Returns the run counts for a `slowerThan` rule. The counts in `old` are kept if the rule has not
/// changed.
fn slow_runs(condition: &Condition, old: &CheckAlertsRecord) -> Option<SlowRuns> {
    let Condition::SlowerThan(slow) = condition else { return None };
    let width_us = bucket_width_us(slow);
    let known = runs_of(old, slow).cloned();
    let empty = BucketSeries { width_us, keep: BUCKETS as u32, ..BucketSeries::default() };
    Some(known.unwrap_or(SlowRuns {
        limit_us: slow.limit_us,
        series: Some(empty),
        ..SlowRuns::default()
    }))
}

/// Resolves the alerts of a check, and removes the data behind them.
pub(crate) fn forget(state: &mut State, check: &str) {
    if let Some(name) = CheckName::parse(check) {
        let own = state.outages.prefix(&key::prefix(&[name.namespace, name.probe, name.target]));
        state.current.outages.extend(own.map(crate::Record::key));
    }
    if remove_record(state, check) {
        rules::drop_orphans(state, check, &[]);
    }
}

fn remove_record(state: &mut State, check: &str) -> bool {
    let Some(old) = state.check_alerts.remove(check) else { return false };
    state.index.remove_check_alerts(&old);
    true
}

/// Applies `change` to the data behind a check's alerts, and updates the index of due evaluations.
fn update(state: &mut State, check: &str, change: impl FnOnce(&mut CheckAlertsRecord)) {
    let Some(record) = state.check_alerts.get_mut(check) else { return };
    let before = record.evaluate_at_us;
    change(record);
    let after = record.evaluate_at_us;
    if before != after {
        state.index.move_check_alerts(check, before, after);
    }
}

/// Counts the good runs in `span` for the `slowerThan` alert rules of their check. Each rule has a
/// duration limit, and keeps two counts: slow runs and fast runs. The outages of firing alerts
/// follow all runs.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>) {
    let check = &span.assignment.check;
    let Some(record) = state.check_alerts.get(check) else { return };
    let counts_slow = !record.slow_runs.is_empty();
    // No alert about failures fires while a check is up, unless this command has made it so.
    let is_up = state.checks.get(check).is_none_or(|c| c.verdict() == Verdict::Up);
    let is_bad = span.reason.class() == Class::Bad;
    // A failure that keeps returning fires while its check is up.
    let may_return = is_bad || rules::has_down_alert(state, span.assignment);
    if may_return || counts_slow || !is_up || state.current.turned.contains(check) {
        rules::follow_outages(state, span);
    }
    if may_return {
        let now = state.now();
        update(state, check, |record| record.evaluate_at_us = record.evaluate_at_us.min(now));
    }
    // A percentile is a share of the planned runs.
    if span.is_extra() {
        return;
    }
    if counts_slow && span.reason.class() == Class::Good {
        update(state, check, |record| {
            for runs in &mut record.slow_runs {
                let class = ledger::class_for(span, runs.limit_us);
                bad_runs::count_in_list(&mut runs.outages, span, class);
            }
        });
    }
    change_counts(state, span, |count, slots| *count += slots);
}

/// Counts the packets that `row` reports for `span`. Without an alert, only a run above a limit
/// requires an evaluation.
pub(crate) fn on_packets(state: &mut State, span: &SlotSpan<'_>, row: &ReportRow) {
    let Some(counted) = packets::count(state, span, row) else { return };
    let check = &span.assignment.check;
    if counted == packets::Counted::AboveLimit || rules::has_alert(state, check) {
        let now = state.now();
        update(state, check, |record| record.evaluate_at_us = record.evaluate_at_us.min(now));
    }
}

/// Subtracts good runs and packets that were already counted, because their prober is sick.
pub(crate) fn take_back(state: &mut State, span: &SlotSpan<'_>) {
    packets::take_back(state, span);
    change_counts(state, span, |count, slots| *count = count.saturating_sub(slots));
}

fn change_counts(state: &mut State, span: &SlotSpan<'_>, change: impl Fn(&mut u64, u64)) {
    let check = &span.assignment.check;
    let is_counted = span.reason.class() == Class::Good
        && state.check_alerts.get(check).is_some_and(|record| !record.slow_runs.is_empty());
    if !is_counted {
        return;
    }
    let now = state.now();
    let schedule = assign::schedule(span.assignment);
    // Any new run can end an alert. Without an alert, only slow runs require an evaluation.
    let has_alert = rules::has_alert(state, check);
    let zone =
        (span.slower_than > 0).then(|| record::zone_of(state, &span.assignment.prober).to_owned());
    update(state, check, |record| {
        for runs in &mut record.slow_runs {
            let Some(series) = &mut runs.series else { continue };
            let is_slow = ledger::class_for(span, runs.limit_us) == Class::Bad;
            let (first, end) = (span.first_n, span.first_n + span.count);
            ledger::spread(series, schedule, first, end, |bucket, slots| {
                change(if is_slow { &mut bucket.bad } else { &mut bucket.good }, slots);
            });
            ledger::trim(series, now);
            if is_slow && let Some(zone) = &zone {
                let empty = BucketSeries {
                    width_us: series.width_us,
                    keep: series.keep,
                    ..BucketSeries::default()
                };
                let own = runs.zones.entry(zone.clone()).or_insert(empty);
                ledger::spread(own, schedule, first, end, |bucket, slots| {
                    change(&mut bucket.bad, slots)
                });
            }
            runs.zones.values_mut().for_each(|own| ledger::trim(own, now));
            runs.zones.retain(|_, own| !own.buckets.is_empty());
            if has_alert || series.buckets.iter().any(|bucket| bucket.bad > 0) {
                record.evaluate_at_us = record.evaluate_at_us.min(now);
            }
        }
    });
}

/// Stores what the alert rules need from the details of `row`.
pub(crate) fn on_details(state: &mut State, a: &AssignmentRecord, row: &ReportRow) {
    keep_certificate(state, a, row);
    if let Some(warnings) = warnings::after_row(state, a, row) {
        let now = state.now();
        update(state, &a.check, |record| {
            record.warnings = warnings;
            record.evaluate_at_us = now;
        });
    }
}

/// Stores the last certificates that the prober saw in `row`. If they have changed, schedules
/// an evaluation of the check's alert rules.
fn keep_certificate(state: &mut State, a: &AssignmentRecord, row: &ReportRow) {
    let newest = row.details.iter().rev().find(|detail| detail.certificate_expires_s != 0);
    let Some(newest) = newest else { return };
    let seen = certificates::of_run(state, a, newest);
    // A probe that an earlier release has stored can have a client certificate, but no record.
    if !seen.is_empty() && state.check_alerts.get(&a.check).is_none() {
        follow_check(state, &a.check);
    }
    let Some(record) = state.check_alerts.get(&a.check) else { return };
    let expires_s = newest.certificate_expires_s;
    let known = record.seen_certificates.iter().filter(|one| one.prober == a.prober);
    let open = || assign::of_check(state, &a.check).filter(|a| a.until_us == 0);
    let has_left = |one: &ProberCertificate| open().all(|a| a.prober != one.prober);
    let is_known = record.certificates.get(&a.prober) == Some(&expires_s) && known.eq(&seen);
    if is_known && !record.seen_certificates.iter().any(has_left)
        || certificates::is_cut_short(record, &a.prober, newest)
    {
        return;
    }
    let now = state.now();
    let probers: Vec<String> = open().map(|a| a.prober.clone()).collect();
    update(state, &a.check, |record| {
        record.certificates.insert(a.prober.clone(), expires_s);
        record.certificates.retain(|prober, _| probers.contains(prober));
        record.seen_certificates.retain(|one| one.prober != a.prober);
        record.seen_certificates.extend(seen);
        record.seen_certificates.retain(|one| probers.contains(&one.prober));
        record.seen_certificates.shrink_to_fit();
        record.evaluate_at_us = now;
    });
}

/// Makes the alerts of a check due, because a second look has ended.
pub(crate) fn on_look(state: &mut State, check: &str) {
    let now = state.now();
    update(state, check, |record| record.evaluate_at_us = record.evaluate_at_us.min(now));
}

/// Evaluates the checks that are due. If there are more than [`EVALUATED_PER_COMMAND`], the next
/// commands evaluate the rest.
pub(crate) fn evaluate(state: &mut State) {
    let now = state.now();
    let turned = state.current.facts.iter().filter_map(|fact| {
        if let Fact::VerdictChanged { check, .. } = fact { Some(check.clone()) } else { None }
    });
    let turned: Vec<String> = turned.collect();
    for check in turned.into_iter().chain(std::mem::take(&mut state.current.zones_turned)) {
        update(state, &check, |record| record.evaluate_at_us = now);
    }
    for _ in 0..EVALUATED_PER_COMMAND {
        let Some((at, check)) = state.index.check_alerts_due.first().cloned() else { return };
        if at > now {
            return;
        }
        let next = rules::evaluate_check(state, &check);
        update(state, &check, |record| record.evaluate_at_us = next);
    }
}

/// Returns the earliest time at which the alert rules of any check must be evaluated. Returns
/// `None` if no evaluation is scheduled.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    state.index.check_alerts_due.first().map(|(at, _)| *at)
}
