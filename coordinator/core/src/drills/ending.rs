//! Ends drills, and alerts when a way to fail that used to page no longer does.

use probity_proto::key;
use probity_proto::v1::alert_evidence::{DrillRegressed, Problem};
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::drill_told::Status;
use probity_proto::v1::*;

use super::{assignments, notices, records};
use crate::alerting::built_in::{self, BuiltInAlert};
use crate::number_key;
use crate::state::State;

/// Removes the copies of a drill, and stores its result. `stop` says why it ends early.
pub(super) fn end(state: &mut State, mut drill: DrillRecord, stop: Option<DrillDoubt>) {
    let run = state.drill_runs.remove(&number_key(drill.run)).unwrap_or_default();
    for mut copy in run.copies {
        assignments::withdraw(state, &mut copy);
    }
    for finding in &mut drill.findings {
        finding.told.retain(|notified| notified.status() != Status::Sending);
        let name = records::finding_name(finding);
        let unknown = || Outcome::Unknown(stop.clone().unwrap_or_default());
        match finding.outcome.get_or_insert_with(unknown) {
            Outcome::Paged(_) => {
                drill.regressed.retain(|other| *other != name);
                drill.have_paged.push(name);
            }
            Outcome::Gap(_) if !finding.accepted.is_empty() => {
                drill.regressed.retain(|other| *other != name);
            }
            // A person has chosen the hold, and it ends by itself.
            Outcome::Gap(gap) if *gap == DrillGap::Held as i32 => {}
            Outcome::Gap(_) if drill.have_paged.contains(&name) => drill.regressed.push(name),
            Outcome::Obstacle(_) | Outcome::Unsupported(_) | Outcome::Survived(_) => {
                drill.regressed.retain(|other| *other != name);
            }
            Outcome::Gap(_) | Outcome::Unknown(_) => {}
        }
    }
    if stop.is_none() {
        let present: Vec<String> = drill.findings.iter().map(records::finding_name).collect();
        drill.regressed.retain(|name| present.contains(name));
    }
    for names in [&mut drill.have_paged, &mut drill.regressed] {
        names.sort();
        names.dedup();
    }
    (drill.ended_at_us, drill.stop) = (state.now(), stop);
    notices::on_end(state, &drill);
    update_alert(state, &drill);
    state.drills.put(drill);
    state.meta_mut().drills_may_begin = true;
    records::wake(state);
}

/// Ends the chosen drills that run or wait, in one namespace or in all. Returns their number.
pub(super) fn stop_all(
    state: &mut State,
    namespace: Option<&str>,
    is_chosen: impl Fn(&DrillRecord) -> bool,
    stop: &DrillDoubt,
) -> usize {
    let prefix = namespace.map(|namespace| key::prefix(&[namespace])).unwrap_or_default();
    let open = state.drills.prefix(&prefix).filter(|d| d.ended_at_us == 0 && is_chosen(d));
    let open: Vec<DrillRecord> = open.cloned().collect();
    let count = open.len();
    open.into_iter().for_each(|drill| end(state, drill, Some(stop.clone())));
    count
}

/// Only a scheduled probe alerts: a person who starts a drill sees its result.
pub(super) fn update_alert(state: &mut State, drill: &DrillRecord) {
    let ticket = BuiltInAlert::DrillRegressed { namespace: &drill.namespace, probe: &drill.probe };
    if drill.regressed.is_empty() {
        built_in::resolve(state, ticket);
    } else if records::next_at_us(state, drill).is_some() {
        let modes = drill.regressed.clone();
        built_in::open(state, ticket, Problem::DrillRegressed(DrillRegressed { modes }));
    }
}
