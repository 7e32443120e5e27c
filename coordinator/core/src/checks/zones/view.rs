//! Reads how a check stands in each of its zones, for tables, pages and `status`.

use std::collections::BTreeSet;

use probity_proto::v1::*;
use probity_proto::zone;

use super::record;
use crate::checks::assign;
use crate::pair_key;
use crate::state::State;

/// How a check stands in one zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// The zone votes "up".
    Up,
    /// The zone votes "down".
    Down,
    /// The zone runs the check, but has no vote: it is new, or its runs are missed.
    Unknown,
    /// All its probers are silent.
    Silent,
    /// Its probers are sick.
    Sick,
    /// The check fails for this reason, and has never worked here. The zone does not count.
    NeverWorked(Reason),
    /// Its hosts lack something that the check needs, such as a secret.
    CannotRun(Reason),
    /// The probe lists the zone, but no suitable prober is known there.
    NoProber,
}

/// One check in one zone.
#[derive(Debug, Clone)]
pub struct ZoneView<'a> {
    /// The name of the zone.
    pub zone: &'a str,
    /// How the check stands there.
    pub condition: Condition,
    /// Whether the zone's runs vote, and cost budget.
    pub counts: bool,
    /// When its failure began. A silent zone keeps this.
    pub failing_since_us: Option<i64>,
    /// The vote with the zone's newest run.
    pub newest: Option<&'a VoterRecord>,
}

/// The zones that run a check or should do so, sorted by name. A push check has none, and neither
/// has any check before command version 5.
pub fn of_check<'a>(state: &'a State, check: &'a CheckRecord) -> Vec<ZoneView<'a>> {
    let open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
    let probers: Vec<&ProberRecord> = open.filter_map(|a| state.probers.get(&a.prober)).collect();
    let placed = record::all(check).iter().filter(|zone| zone.is_placed);
    let mut all: Vec<_> = placed.map(|zone| of_zone(state, check, zone, &probers)).collect();
    // With a count, only some of the listed zones run the check. A paused check has none.
    let placement = check.placement.iter().filter(|p| p.count == 0 && check.awaited_from_us != 0);
    for zone in placement.flat_map(|placement| &placement.zones) {
        let is_label = probers.iter().any(|prober| prober.labels.get(zone::LABEL) == Some(zone));
        if !is_label && all.iter().all(|known| known.zone != zone) {
            let condition = Condition::NoProber;
            all.push(ZoneView {
                zone,
                condition,
                counts: true,
                failing_since_us: None,
                newest: None,
            });
        }
    }
    all.sort_unstable_by_key(|view| view.zone);
    all
}

fn of_zone<'a>(
    state: &'a State,
    check: &CheckRecord,
    zone: &'a ZoneRecord,
    probers: &[&ProberRecord],
) -> ZoneView<'a> {
    let own = || probers.iter().filter(|prober| zone::of(prober) == zone.name);
    let working = || own().filter(|prober| prober.alive && !prober.sick);
    let inabilities: Option<Vec<Reason>> = working().map(|p| record::inability(check, p)).collect();
    let counts = record::counts(check, &zone.name);
    let condition = match inabilities.as_deref() {
        Some([]) if own().any(|prober| prober.alive) => Condition::Sick,
        Some([]) => Condition::Silent,
        Some([reason, ..]) => Condition::CannotRun(*reason),
        None if !counts && zone.obstacle() != Reason::Good => {
            Condition::NeverWorked(zone.obstacle())
        }
        None => match zone.vote() {
            ZoneVote::Works => Condition::Up,
            ZoneVote::Fails => Condition::Down,
            ZoneVote::None => Condition::Unknown,
        },
    };
    let voters = working().filter_map(|p| state.voters.get(&pair_key(&check.check, &p.name)));
    ZoneView {
        zone: &zone.name,
        condition,
        counts,
        failing_since_us: Some(zone.failing_since_us).filter(|at_us| *at_us != 0),
        newest: voters.max_by_key(|voter| (voter.missed_streak == 0, voter.last_at_us)),
    }
}

/// The zones of the fleet. The probers that are for faults only form none.
pub fn of_fleet(state: &State) -> BTreeSet<&str> {
    state.probers.iter().filter(|prober| !zone::is_for_faults_only(prober)).map(zone::of).collect()
}
