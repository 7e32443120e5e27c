//! Finds a prober on which most checks fail, although they pass on the others of its zone.
//!
//! The cause may be the prober's host, or an allow list of one team. So this never changes a vote
//! (rule R20). It opens a ticket, and spares the error budget of each check that a peer passes.
//! Both end when the prober agrees with its zone again.

use std::collections::BTreeSet;

use probity_proto::v1::*;

use super::comparison::{ALONE_MIN, OTHERS_MIN, compare_votes, is_spared};
use super::{older_unanswered, prober_health};
use crate::checks::{assign, prober_state};
use crate::pair_key;
use crate::state::{Rule, State, events, hosts};

/// Decides whether each suspect prober is an outlier, by comparing its votes with those of other
/// probers. `turned` lists the checks that have a changed vote.
///
/// A prober is a suspect if it finds one of these checks down. A known outlier
/// is a suspect too, because it may have recovered.
pub(crate) fn compare_suspects(state: &mut State, turned: &BTreeSet<String>) {
    if turned.is_empty() {
        return;
    }
    let has_zones = hosts::has_zones(state);
    let probers_down = |check: &String| {
        let open: Vec<&AssignmentRecord> =
            assign::of_check(state, check).filter(|a| a.until_us == 0).collect();
        // With fewer probers a check cannot show whether one of them fails alone.
        let voters = if open.len() > OTHERS_MIN || has_zones { open } else { Vec::new() };
        let down = voters.into_iter().filter(|a| {
            state
                .voters
                .get(&pair_key(check, &a.prober))
                .is_some_and(|v| prober_state::of(v).is_down())
        });
        down.map(|a| a.prober.clone()).collect::<Vec<_>>()
    };
    let mut suspects: BTreeSet<String> = turned.iter().flat_map(probers_down).collect();
    suspects
        .extend(state.probers.iter().filter(|p| p.lonely || p.unanswered).map(|p| p.name.clone()));
    let is_older = !state.follows(Rule::Placement);
    for name in suspects {
        if is_older && (has_zones || state.probers.get(&name).is_some_and(|p| p.unanswered)) {
            follow_answers(state, &name);
        }
        let Some(prober) = state.probers.get(&name).filter(|p| p.alive).cloned() else { continue };
        let compared = compare_votes(state, &name);
        let is_recovering = compared.failing_since.len() < ALONE_MIN;
        let falls_sick = compared.most_fail_alone() && !is_recovering;
        let lonely = if prober.lonely { !compared.has_recovered() } else { falls_sick };
        if lonely != prober.lonely {
            let reason = format!(
                "{} of {} checks fail here but are up elsewhere",
                compared.down_alone, compared.comparable
            );
            let update = if is_older { prober_health::update_sickness } else { update };
            update(state, ProberRecord { lonely, ..prober }, compared.onset(), reason);
        }
    }
}

/// Stores that a prober has been an outlier since `since_us`, or has stopped being one.
fn update(state: &mut State, mut prober: ProberRecord, since_us: i64, reason: String) {
    // Earlier runs may count as missed already.
    let since_us = since_us.max(prober.lonely_changed_at_us).max(prober.sick_until_us);
    let name = prober.name.clone();
    let message =
        if prober.lonely { reason.clone() } else { "agrees with its zone again".to_owned() };
    events::record(state, "prober", "", &format!("Prober/{name}"), message);
    prober.lonely_changed_at_us = state.now();
    if !prober.sick {
        prober.sick_reason = if prober.lonely { reason } else { String::new() };
    }
    state.put_prober(prober);
    prober_health::update_ticket(state, &name);
    let spared = assign::of_prober(state, &name).filter(|a| a.until_us == 0 && is_spared(state, a));
    let voters = spared.filter_map(|a| state.voters.get(&pair_key(&a.check, &name)));
    let failing = voters.filter(|voter| prober_state::of(voter).is_failing());
    for (check, failed_us) in Vec::from_iter(failing.map(|v| (v.check.clone(), v.failing_since_us)))
    {
        prober_health::recount_since_onset(state, &check, &name, since_us.max(failed_us));
    }
}

/// Decides, as 0.5.0 did, whether a prober is sick because no host responds to it.
fn follow_answers(state: &mut State, name: &str) {
    let Some(prober) = state.probers.get(name).filter(|p| p.alive).cloned() else { return };
    if prober.unanswered {
        if older_unanswered::has_ended(state, &prober) {
            let prober = ProberRecord { unanswered: false, ..prober };
            prober_health::update_sickness(state, prober, 0, String::new());
        }
    } else if let Some(found) = older_unanswered::find(state, &prober) {
        let prober = ProberRecord { unanswered: true, ..prober };
        prober_health::update_sickness(state, prober, found.since_us, found.to_string());
    }
}
