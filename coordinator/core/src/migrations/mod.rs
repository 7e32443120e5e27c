//! Converts what earlier releases have stored, so that the other modules see only today's form.
//!
//! Most conversions wait until the command version is raised, because a member may return to the
//! last release until then. Only the records of releases up to 0.3.0 are converted before the first
//! command. The end of an older log is applied under the rules that remain (`state/rules.rs`).
//! The members may have saved at different entries, so their states can differ afterwards. As in
//! each upgrade, they take the leader's state when the command version is raised.

mod episodes;
mod former_words;
mod grants;
pub(crate) mod jitter;
mod pages;
mod probers;
mod ratios;
mod revocations;
mod typed_facts;
mod zones;

use probity_proto::check::CheckName;
use probity_proto::v1::*;

use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::built_in::blind;
use crate::alerting::conditions::slo_alerts;
use crate::alerting::{self, AlertSource, HasSource};
use crate::checks::older_documents;
use crate::fleet::{push, rebalance, service_names};
use crate::ranking::NODE_LABEL;
use crate::state::{State, desired_changes};
use crate::table::{Record, pair_prefix};

/// More revisions than the end of a log can make. The older rules may have made more than today's,
/// and a prober with a later revision would raise `ProbityWentBack`.
const REVISION_JUMP: u64 = 1 << 20;

/// Whether the state has the command version of a release up to 0.6.0.
fn is_older(state: &State) -> bool {
    matches!(state.meta().version, 1..=6)
}

/// Gives the records of an older release today's shape.
pub(crate) fn convert(state: &mut State) {
    // The records of 0.4.0 lack only their zones, which `zones.rs` adds later.
    if !matches!(state.meta().version, 1..=3) {
        return;
    }
    if !state.meta().is_converted {
        convert_records(state);
        state.meta_mut().is_converted = true;
    }
    // 0.4.0 sets `is_converted` too, but stores no outages until the version is raised.
    if state.outages.is_empty() && state.episodes.iter().any(|episode| !episode.is_over()) {
        alerting::outages::migrate(state);
        alerting::examine_all(state);
    }
}

fn convert_records(state: &mut State) {
    if state.meta().version == 1 {
        date_deliveries(state);
        episodes::type_alerts(state);
        episodes::form_incidents(state);
    }
    if state.meta().version <= 2 {
        slo_alerts::migrate(state);
        adopt_blind_checks(state);
    }
    date_pending_alerts(state);
}

/// Remembers the pages at the end of an older log that today's rules have not sent.
pub(crate) fn on_effects_done(state: &mut State, done: &[EffectDone]) {
    if !is_older(state) {
        return;
    }
    for effect in done {
        pages::note(state, effect);
    }
}

/// Decides again what an older release has planned. This waits until the command version is
/// raised, because the rows at the end of the log name the assignments of that release.
pub(crate) fn plan_again(state: &mut State) {
    if !is_older(state) {
        return;
    }
    pages::resolve_noted(state);
    state.meta_mut().desired_revision += REVISION_JUMP;
    desired_changes::mark_all_changed(state);
    if state.meta().version >= 5 {
        return;
    }
    if state.meta().version == 4 {
        ratios::mark_differences(state);
        return;
    }
    forget_failures(state);
    ratios::mark_all(state);
    alerting::examine_all(state);
    if state.meta().version > 2 {
        return;
    }
    // 0.1.0 and 0.2.0 read some cron patterns differently.
    push::on_dates_moved(state);
    if state.probers.iter().any(|prober| !prober.alive || prober.sick) {
        rebalance::place_all(state);
    }
}

/// Adds what the records of the command version `before` lack. Call this after the version is
/// raised. The end of an older log can also raise it to a version that is not the current one.
pub(crate) fn complete(state: &mut State, before: u32) {
    let gained = before + 1..=state.meta().version;
    if gained.contains(&6) {
        older_documents::migrate(state);
    }
    if gained.contains(&5) {
        zones::add_zones(state);
    }
    if gained.contains(&6) {
        probers::end_suspicions(state);
        probers::date_joins(state);
        if state.checks.iter().any(service_names::applies_to) {
            rebalance::place_all(state);
        }
    }
    // 0.6.0 could give a check two probers of one node.
    if gained.contains(&7) && state.probers.iter().any(|p| p.labels.contains_key(NODE_LABEL)) {
        rebalance::place_all(state);
    }
    if gained.contains(&8) {
        former_words::replace(state);
        typed_facts::fill(state);
        revocations::end_tokens_of_names(state);
        grants::keep_stored_uses(state);
        jitter::date_correction(state);
    }
    revocations::complete(state);
}

/// The release 4742b6e stored when a notification was delivered, but not when it was attempted.
/// Without that time, the receiver looks as if it was never notified.
fn date_deliveries(state: &mut State) {
    let undated = state.outbox.iter().filter(|r| r.attempted_at_us == 0 && r.delivered_at_us != 0);
    for key in undated.map(Record::key).collect::<Vec<_>>() {
        if let Some(row) = state.outbox.get_mut(&key) {
            row.attempted_at_us = row.delivered_at_us;
        }
    }
}

/// Takes over the blind checks of 0.2.0, which has one timer and one page for each namespace.
fn adopt_blind_checks(state: &mut State) {
    let old = state.blind_checks.iter().filter(|blind| blind.tell_at_us == 0);
    for mut record in old.cloned().collect::<Vec<_>>() {
        let check = state.checks.get(&record.check);
        let Some(old) = check.and_then(|c| state.blindness.get(&c.namespace)).cloned() else {
            continue;
        };
        record.since_us = old.since_us;
        record.tell_at_us = old.page_at_us;
        blind::adopt(state, &old.paged_in, &mut record);
        state.blind_checks.put(record);
    }
    for old in state.blindness.iter().cloned().collect::<Vec<_>>() {
        state.blindness.put(BlindnessRecord { paged_in: String::new(), ..old });
    }
}

/// Dates each pending alert no later than the newest bad run of its check. Releases up to 0.3.0
/// date it from the present if a good run has followed the bad ones in one report.
fn date_pending_alerts(state: &mut State) {
    let corrected = |alert: &AlertRecord| {
        let AlertSource::Probe { probe, target } = alert.source() else { return None };
        let check = CheckName { namespace: &alert.namespace, probe, target }.to_string();
        let voters = state.voters.prefix(&pair_prefix(&check));
        let failing_since_us = voters.map(|voter| voter.last_bad_at_us).max()?;
        (1..alert.failing_since_us)
            .contains(&failing_since_us)
            .then(|| AlertRecord { failing_since_us, ..alert.clone() })
    };
    let pending = state.alerts.iter().filter(|alert| alert.state() == AlertState::Pending);
    for alert in pending.filter_map(corrected).collect::<Vec<_>>() {
        state.alerts.put(alert);
    }
}

/// Removes the failures that 0.3.0 has stored in checks. Outages hold them now.
fn forget_failures(state: &mut State) {
    let failing = state.checks.iter().filter(|c| !c.failures.is_empty() || !c.rises.is_empty());
    for name in failing.map(|check| check.check.clone()).collect::<Vec<_>>() {
        if let Some(check) = state.checks.get_mut(&name) {
            check.failures.clear();
            check.rises.clear();
        }
    }
}
