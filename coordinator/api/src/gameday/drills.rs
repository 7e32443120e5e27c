//! Turns the record of a drill into its API object.

use probity_api::{self as wire, DrillOutcome, DrillReceiverState, Object};
use probity_core::drills::{self, words};
use probity_core::{State, checks};
use probity_proto::check::CheckName;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::drill_told::Status;
use probity_proto::v1::*;

use crate::read::convert::{seconds_u, text, time, timestamp};
use crate::read::item::named;
use crate::read::owner_texts::find_display_name;

pub(crate) fn drill(state: &State, drill: &DrillRecord) -> Object<wire::Drill> {
    let (options, no_spec) = (drill.options.clone().unwrap_or_default(), CheckSpec::default());
    let check = checks::records_of_probe(state, &drill.namespace, &drill.probe).next();
    let spec = check.and_then(|check| check.spec.as_ref()).unwrap_or(&no_spec);
    let mut object = named("Drill", &drill.namespace, &drill.probe).with(wire::Drill {
        number: drill.number,
        target: CheckName::parse(&drill.check).and_then(|name| text(name.target)),
        probers: drill.probers.clone(),
        quick: options.quick,
        owner: text(&options.owner),
        deliver: match options.delivery() {
            DrillDelivery::None => "none".to_owned(),
            DrillDelivery::Marked => "marked".to_owned(),
            DrillDelivery::Diverted => options.receiver,
        },
        actor: drill.actor.clone(),
        started_at: timestamp(drill.started_at_us),
        ended_at: time(drill.ended_at_us),
        result: match drills::result(drill) {
            GameDayResult::None => None,
            GameDayResult::Passed => Some(wire::GameDayResult::Passed),
            GameDayResult::Failed => Some(wire::GameDayResult::Failed),
            GameDayResult::Aborted => Some(wire::GameDayResult::Aborted),
            GameDayResult::Inconclusive => Some(wire::GameDayResult::Inconclusive),
        },
        reason: drill.stop.as_ref().map(words::doubt),
        outdated: drills::is_outdated(state, drill),
        next_at: drills::next_at_us(state, drill).map(timestamp),
        modes: drill.findings.iter().map(|finding| mode(drill, finding, spec)).collect(),
    });
    object.metadata.display_name = find_display_name(state, &drill.namespace, &drill.probe);
    object
}

fn mode(drill: &DrillRecord, finding: &DrillFinding, spec: &CheckSpec) -> wire::DrilledMode {
    let (why, fix) = words::explain(drill, finding, spec).unzip();
    let name = drills::finding_name(finding);
    let outcome = match finding.outcome {
        None => DrillOutcome::Running,
        Some(Outcome::Paged(_)) => DrillOutcome::Paged,
        Some(Outcome::Gap(_)) if !finding.accepted.is_empty() => DrillOutcome::Accepted,
        Some(Outcome::Gap(_)) => DrillOutcome::Gap,
        Some(Outcome::Survived(_)) => DrillOutcome::Survived,
        Some(Outcome::Unknown(_)) => DrillOutcome::Unknown,
        Some(Outcome::Obstacle(_) | Outcome::Unsupported(_)) => DrillOutcome::NotShown,
    };
    let arrives = outcome == DrillOutcome::Paged
        || finding.outcome == Some(Outcome::Gap(DrillGap::TooLate as i32));
    wire::DrilledMode {
        regressed: outcome == DrillOutcome::Gap && drill.regressed.contains(&name),
        mode: drills::mode_name(finding),
        host: text(&finding.host),
        step: text(&finding.step),
        paged_seconds: drills::paged_us(finding).filter(|_| arrives).map(seconds_u),
        title: words::title(finding, spec),
        outcome,
        seen_seconds: finding.seen_us.map(seconds_u),
        fired_seconds: finding.fired_us.map(seconds_u),
        computed: finding.computed,
        alert: text(&finding.alert),
        told: finding.told.iter().map(receiver).collect(),
        still_told: still_told(finding),
        sometimes: finding.outcome == Some(Outcome::Gap(DrillGap::Sometimes as i32)),
        why,
        fix: fix.flatten().map(|fix| wire::DrillFix {
            action: fix.action,
            line: fix.line,
            tested_receiver: fix.tested_receiver,
        }),
    }
}

fn still_told(finding: &DrillFinding) -> Vec<String> {
    let gaps =
        [DrillGap::BrokenReceiver, DrillGap::DeadEnd].map(|gap| Some(Outcome::Gap(gap as i32)));
    if !gaps.contains(&finding.outcome) || !finding.accepted.is_empty() {
        return Vec::new();
    }
    let works = |notified: &&DrillTold| {
        !matches!(notified.status(), Status::Broken | Status::Missing)
            && notified.onward.as_ref().is_none_or(|route| !route.is_dead_end)
    };
    finding.told.iter().filter(works).map(|notified| notified.receiver.clone()).collect()
}

fn receiver(notified: &DrillTold) -> wire::DrillReceiver {
    let is_missing = notified.status() == Status::Missing;
    wire::DrillReceiver {
        receiver: notified.receiver.clone(),
        state: match notified.status() {
            Status::Untested => DrillReceiverState::Untested,
            Status::Worked => DrillReceiverState::Worked,
            Status::Sending => DrillReceiverState::Sending,
            Status::Accepted => DrillReceiverState::Accepted,
            Status::Broken | Status::Missing => DrillReceiverState::Broken,
        },
        wait_seconds: Some(drills::wait_us(notified)).filter(|us| *us > 0).map(seconds_u),
        routed_to: notified.onward.as_ref().and_then(|route| text(&route.receivers)),
        routes_error: notified.onward.as_ref().and_then(|route| text(&route.error)),
        status: Some(notified.code).filter(|code| *code != 0),
        error: text(if is_missing { "the receiver does not exist" } else { &notified.error }),
    }
}
