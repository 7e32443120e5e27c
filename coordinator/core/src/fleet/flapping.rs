//! Handles a prober whose link keeps failing, but never for long enough to count as silent.
//!
//! The prober gets one ticket, which resolves when it has stayed connected for 10 minutes. A run
//! that got no response during a cut costs no uptime or error budget, if all other zones stayed
//! connected and passed the check. The prober cannot decide that by itself: it also reaches nothing
//! when a data centre fails with its coordinators. The run still votes and alerts (rule R20).

use probity_proto::times::SECOND_US;
use probity_proto::v1::alert_evidence::{ProberSilent, Problem};
use probity_proto::v1::{AssignmentRecord, ProberRecord};

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::checks::assign::SlotSpan;
use crate::checks::zones::record;
use crate::checks::{prober_state, verdict};
use crate::pair_key;
use crate::state::State;
use crate::state::presence::silent_alert_at;

/// A cut begins up to this long before the leader notices it.
const DETECTION_US: i64 = 10 * SECOND_US;
/// A few restarts in a row are usual during a set-up or an upgrade.
const RECONNECTS_MIN: u32 = 5;

/// Counts the return of a prober. Call this before its record is stored.
pub(super) fn on_return(state: &mut State, prober: &mut ProberRecord, absent: &ProberRecord) {
    if state.now() < silent_alert_at(absent) {
        prober.cut_from_us = absent.since_us - DETECTION_US;
        prober.cut_until_us = state.now();
    }
    prober.reconnects = prober.reconnects.saturating_add(1);
    if prober.reconnects >= RECONNECTS_MIN {
        let found =
            ProberSilent { since_us: state.now(), zone: None, reconnects: prober.reconnects };
        let ticket = BuiltInAlert::ProberFlapping { prober: &prober.name };
        built_in::open(state, ticket, Problem::ProberSilent(found));
    }
}

/// Ends the count and the ticket of a prober that has stayed connected.
pub(super) fn on_stable(state: &mut State, prober: &ProberRecord) {
    built_in::resolve(state, BuiltInAlert::ProberFlapping { prober: &prober.name });
    state.put_prober(ProberRecord { reconnects: 0, ..prober.clone() });
}

/// Whether these runs failed while only their zone was cut off. Call this before they vote.
pub(super) fn is_spared(state: &State, span: &SlotSpan<'_>) -> bool {
    if !span.reason.is_no_response() {
        return false;
    }
    let a = span.assignment;
    let Some(prober) = state.probers.get(&a.prober) else {
        return false;
    };
    let cut_us = prober.cut_from_us..prober.cut_until_us;
    let voter = |a: &AssignmentRecord| state.voters.get(&pair_key(&a.check, &a.prober));
    let failed_before = voter(a)
        .is_some_and(|v| prober_state::of(v).is_failing() && v.failing_since_us < cut_us.start);
    if failed_before || !cut_us.contains(&span.first_us()) || !cut_us.contains(&span.last_us()) {
        return false;
    }
    let own_zone = record::zone_of(state, &a.prober);
    let others = verdict::counting(state, &a.check);
    let mut others = others.filter(|b| record::zone_of(state, &b.prober) != own_zone).peekable();
    let passed = |other: &AssignmentRecord| {
        voter(other)
            .is_some_and(|v| prober_state::of(v).is_passing() && v.last_bad_at_us < cut_us.start)
    };
    let is_cut_too = |other: &ProberRecord| {
        probity_proto::zone::of(other) != own_zone
            && (other.cut_until_us > cut_us.start || !other.alive && other.since_us > cut_us.start)
    };
    others.peek().is_some() && others.all(passed) && !state.probers.iter().any(is_cut_too)
}
