//! Joins the findings of the probers that see a check fail.
//!
//! A wrong cause is worse than none. So a finding stands for the check only if more than half of
//! the probers that have one agree on its cause and on what fails.

use std::collections::BTreeMap;

use probity_proto::v1::*;

use crate::checks::zones::record;
use crate::checks::{looks, prober_state, verdict};
use crate::pair_key;
use crate::state::State;

/// The evidence of an alert keeps the looks of this many probers.
const LOOKS_MAX: usize = 5;

/// The present looks of the probers that see a check fail, and the zones from which it works.
pub(crate) fn of_check(state: &State, check: &str) -> (Vec<ProberLook>, Vec<String>) {
    let mut found = Vec::new();
    let mut zones_work: BTreeMap<&str, bool> = BTreeMap::new();
    for a in verdict::deciding(state, check) {
        let Some(voter) = state.voters.get(&pair_key(check, &a.prober)) else { continue };
        let fails = prober_state::of(voter).is_failing() || looks::sees_share(a, voter);
        if fails && found.len() < LOOKS_MAX {
            found.extend(looks::present(a, voter).cloned());
        }
        // The probers notice a failure one after the other.
        let since_us = state.checks.get(check).map_or(0, |check| check.failing_since_us);
        let works =
            prober_state::of(voter).has_passed(2) && since_us != 0 && voter.last_at_us > since_us;
        if let Some(zone) = Some(record::zone_of(state, &a.prober)).filter(|zone| !zone.is_empty())
        {
            *zones_work.entry(zone).or_insert(true) &= works && !fails;
        }
    }
    let is_of_path = |look: &ProberLook| {
        look.look.as_ref().is_some_and(|look| look.repeats.is_none_or(|r| r.good == 0))
    };
    zones_work.retain(|_, works| *works && !found.is_empty() && found.iter().all(is_of_path));
    (found, zones_work.into_keys().map(str::to_owned).collect())
}

/// The newest look with the finding that most probers have, and these probers.
pub(crate) fn common(looks: &[ProberLook]) -> Option<(&SecondLook, Vec<&str>)> {
    let key = |look: &ProberLook| {
        let finding = look.look.as_ref()?.finding.as_ref()?;
        // Each sample of a share can meet other addresses.
        let subjects = if finding.cause() == Cause::Share { &[][..] } else { &finding.subjects };
        Some((finding.cause, subjects.to_vec()))
    };
    let agreeing = |one: &ProberLook| looks.iter().filter(|other| key(other) == key(one)).count();
    let newest = looks.iter().max_by_key(|look| (agreeing(look), look.at_us))?;
    if 2 * agreeing(newest) <= looks.len() {
        return None;
    }
    let same = looks.iter().filter(|look| key(look) == key(newest));
    Some((newest.look.as_ref()?, same.map(|look| look.prober.as_str()).collect()))
}

/// The failing part that an episode can share with others.
pub fn shared_part(episode: &EpisodeRecord) -> Option<(Cause, &[String], u32)> {
    let observed = episode.evidence.as_ref()?.observed.as_ref()?;
    common(&observed.looks)?.0.finding.as_ref()?.shared_part()
}
