//! Decides whether the alerts in a sandbox would reach a person, by the real routes, receivers,
//! silences and maintenances.

use probity_proto::severity::is_urgent;
use probity_proto::v1::drill_told::Status;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::sandbox::Sandbox;
use crate::alerting::reach::{self, Answers, ReceiverReach};
use crate::alerting::{HasSource, holds};
use crate::state::State;
use crate::state::resource_change::{After, Change};

/// Returns the first alert that would page, or else the gap of the alert that came closest. Writes
/// that alert into `finding`. `since_us` is the start of the fault.
pub(super) fn find_page(
    real: &State,
    (sandbox, since_us): (&Sandbox, i64),
    delivery: DrillDelivery,
    finding: &mut DrillFinding,
) -> Result<EpisodeRecord, DrillGap> {
    let mut closest = None;
    for episode in sandbox.fired() {
        let told = receivers(real, episode);
        // A drill that notifies the real receivers finds out by itself whether they work.
        let may_work = |told: &DrillTold| match told.status() {
            Status::Missing => false,
            Status::Broken => delivery == DrillDelivery::Marked,
            Status::Untested | Status::Worked | Status::Sending | Status::Accepted => true,
        };
        let gap = if !is_urgent(episode.severity_text()) {
            Some(gap_before_alert(sandbox, finding))
        } else if told.is_empty() {
            Some(DrillGap::NoRoute)
        } else if !told.iter().any(may_work) {
            Some(DrillGap::BrokenReceiver)
        } else if !holds::of_episode(real, episode).is_empty() {
            Some(DrillGap::Held)
        } else {
            None
        };
        if gap.is_none() || gap > closest {
            closest = gap;
            finding.alert = episode.source().alert_name(&episode.rule).into();
            finding.severity = episode.severity_text().to_owned();
            finding.fired_us = Some((episode.fired_at_us - since_us).max(0) as u64);
            finding.seen_us = finding.seen_us.or(finding.fired_us);
            finding.told = told;
        }
        if gap.is_none() {
            return Ok(episode.clone());
        }
    }
    Err(closest.unwrap_or_else(|| gap_before_alert(sandbox, finding)))
}

/// Says why no urgent alert fires.
fn gap_before_alert(sandbox: &Sandbox, finding: &DrillFinding) -> DrillGap {
    if !sandbox.0.assignments.iter().any(|a| a.bad > 0) {
        return if sandbox.has_seen() { DrillGap::OnlySlow } else { DrillGap::Unseen };
    }
    let pages_when_down = |alert: &ProbeAlert| {
        is_urgent(&alert.severity) && matches!(alert.condition, Some(Condition::DownForUs(_)))
    };
    let has_rule = sandbox.0.resources.iter().any(|resource| {
        matches!(&resource.spec, Some(Spec::Probe(p)) if p.alerts.iter().any(pages_when_down))
    });
    if has_rule && finding.zone.is_some() { DrillGap::Outvoted } else { DrillGap::NoAlert }
}

fn receivers(state: &State, episode: &EpisodeRecord) -> Vec<DrillTold> {
    let after = After { state, change: &Change::default() };
    let (labels, answers) = (episode.labels.clone(), Answers::of(state));
    let reach = reach::of_alert(&after, &episode.namespace, &episode.rule, labels, &answers);
    reach.receivers.iter().map(told).collect()
}

fn told(receiver: &ReceiverReach) -> DrillTold {
    let status = match (receiver.exists, receiver.failure(), &receiver.last) {
        (false, ..) => Status::Missing,
        (true, Some(_), _) => Status::Broken,
        (true, None, Some(_)) => Status::Worked,
        (true, None, None) => Status::Untested,
    };
    DrillTold {
        receiver: receiver.name.clone(),
        status: status as i32,
        code: receiver.last.as_ref().map_or(0, |last| last.status),
        error: receiver.failure().unwrap_or_default().to_owned(),
    }
}
