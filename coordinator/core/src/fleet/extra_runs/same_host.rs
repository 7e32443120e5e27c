//! Asks for one extra run of a host's other checks when one of them goes down.
//!
//! Six hourly probes of one server would otherwise notice its failure one after the other, and page
//! six times. Only the checks of the same namespace are asked, so no team adds to another's load.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::key;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use crate::addresses;
use crate::checks::pace;
use crate::state::State;
use crate::state::facts::Fact;

/// A check is asked at most once in this time, and the request lapses after it.
const GAP_US: i64 = 5 * MINUTE_US;
/// A check with this interval or a shorter one joins the same page anyway.
const INTERVAL_MIN_US: u64 = MINUTE_US as u64;
/// One command examines this many checks of a namespace. The others wait for their schedule.
const EXAMINED_MAX: usize = 2_000;

/// When a check was asked for an extra run, unless that request has lapsed.
pub(super) fn requested_at_us(state: &State, check: &CheckRecord) -> Option<i64> {
    Some(check.recheck_at_us).filter(|at_us| *at_us != 0 && state.now() - at_us < GAP_US)
}

/// Follows the verdicts that this command has changed.
pub(crate) fn recheck_hosts(state: &mut State) {
    let mut hosts: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for fact in &state.current.facts {
        if let Fact::VerdictChanged { check, verdict: Verdict::Down, .. } = fact
            && let Some(check) = state.checks.get(check)
        {
            hosts.entry(&check.namespace).or_default().extend(addresses::hosts(check));
        }
    }
    // A game day's own fault must not cause pages that its plan did not predict.
    if hosts.is_empty() || state.game_days.iter().any(|day| day.ended_at_us == 0) {
        return;
    }
    let mut names = Vec::new();
    for (namespace, hosts) in hosts {
        let checks = state.checks.prefix(&key::prefix(&[namespace])).take(EXAMINED_MAX);
        let due = checks.filter(|check| {
            check.interval_us > INTERVAL_MIN_US
                && check.verdict() == Verdict::Up
                && requested_at_us(state, check).is_none()
                && addresses::hosts(check).any(|host| hosts.contains(host))
        });
        names.extend(due.map(|check| check.check.clone()));
    }
    let now = state.now();
    for name in names {
        if let Some(check) = state.checks.get_mut(&name) {
            check.recheck_at_us = now;
        }
        pace::replan(state, &name);
    }
}
