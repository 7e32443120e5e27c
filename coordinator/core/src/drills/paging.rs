//! Decides whether the alerts in a sandbox would reach a person, by the real routes, receivers,
//! silences and maintenances.

use probity_proto::ResourceKind;
use probity_proto::severity::{PAGE, is_urgent};
use probity_proto::v1::drill_told::Status;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::records::paged_us;
use super::sandbox::Sandbox;
use crate::alerting::built_in::blind;
use crate::alerting::forecast::forwarding;
use crate::alerting::forecast::reach::{Answers, ReceiverReach};
use crate::alerting::muting::holds;
use crate::alerting::{HasSource, pages};
use crate::checks::recency::RECENT_MIN_US;
use crate::state::{State, resource_key};

/// A drill asks at most this many questions. The routes of further Alertmanagers stay unknown.
const QUESTIONS_MAX: usize = 100;

/// Follows alerts to their receivers. The result counts only once no question is open.
pub(super) struct Paging<'a> {
    pub(super) real: &'a State,
    pub(super) delivery: DrillDelivery,
    /// 0: no limit.
    pub(super) within_us: u64,
    pub(super) questions: &'a mut Vec<OnwardQuestion>,
    /// Gets the alert that came closest to a person.
    pub(super) finding: &'a mut DrillFinding,
}

impl Paging<'_> {
    /// Returns the first alert that would page, or else the gap of the alert that came closest.
    /// `since_us` is the start of the fault.
    pub(super) fn find_page(
        &mut self,
        sandbox: &Sandbox,
        since_us: i64,
    ) -> Result<EpisodeRecord, DrillGap> {
        let mut closest = None;
        for episode in sandbox.fired() {
            let episodes = std::slice::from_ref(episode);
            let found = self.follow(episodes, (episode.fired_at_us - since_us).max(0) as u64);
            let gap = match is_urgent(episode.severity_text()) {
                true => self.gap_after_alert(episodes, &found),
                false => Some(gap_before_alert(sandbox, &found)),
            };
            if gap.is_none() || gap > closest {
                closest = gap;
                *self.finding = found;
            }
            match gap {
                None => return Ok(episode.clone()),
                // A later alert in a chat must not hide a broken pager.
                Some(DrillGap::BrokenReceiver) => break,
                Some(_) => {}
            }
        }
        Err(closest.unwrap_or_else(|| gap_before_alert(sandbox, self.finding)))
    }

    /// Without their resolver, all probers are sick. Then only `ProbityBlind` can page.
    pub(super) fn find_blind_page(
        &mut self,
        check: &str,
        has_alert: bool,
    ) -> Result<EpisodeRecord, DrillGap> {
        let pages = self.real.checks.get(check).and_then(|check| blind::foresee(self.real, check));
        *self.finding = DrillFinding {
            alert: "ProbityBlind".to_owned(),
            severity: PAGE.to_owned(),
            computed: true,
            ..self.follow(pages.as_deref().unwrap_or_default(), RECENT_MIN_US as u64)
        };
        let mut pages = pages.ok_or(DrillGap::Held)?;
        match self.gap_after_alert(&pages, self.finding) {
            // The page would follow the routes of the check's own alerts.
            Some(DrillGap::NoRoute) if !has_alert => {
                self.finding.alert.clear();
                Err(DrillGap::NoAlert)
            }
            Some(gap) => Err(gap),
            None => pages.pop().ok_or(DrillGap::NoRoute),
        }
    }

    /// The finding for alerts that fire together.
    fn follow(&mut self, episodes: &[EpisodeRecord], fired_us: u64) -> DrillFinding {
        let mut found = self.finding.clone();
        found.fired_us = Some(fired_us);
        found.seen_us = found.seen_us.or(found.fired_us);
        found.told.clear();
        for episode in episodes {
            found.alert = episode.source().alert_name(&episode.rule).into();
            found.severity = episode.severity_text().to_owned();
            found.told.extend(self.receivers(episode));
        }
        found.told.sort_by_key(|notified| (notified.receiver.clone(), is_dead_end(notified)));
        found.told.dedup_by_key(|notified| notified.receiver.clone());
        found
    }

    fn gap_after_alert(
        &self,
        episodes: &[EpisodeRecord],
        found: &DrillFinding,
    ) -> Option<DrillGap> {
        // A drill that notifies the real receivers finds out by itself whether they work.
        let fails = |notified: &DrillTold| match notified.status() {
            Status::Missing => true,
            Status::Broken => self.delivery != DrillDelivery::Marked,
            Status::Untested | Status::Worked | Status::Sending | Status::Accepted => false,
        };
        if found.told.is_empty() {
            Some(DrillGap::NoRoute)
        } else if found.told.iter().any(fails) {
            Some(DrillGap::BrokenReceiver)
        } else if episodes.iter().any(|episode| !holds::of_episode(self.real, episode).is_empty()) {
            Some(DrillGap::Held)
        } else if found.told.iter().any(is_dead_end) {
            Some(DrillGap::DeadEnd)
        } else if self.within_us != 0 && paged_us(found) > Some(self.within_us) {
            Some(DrillGap::TooLate)
        } else {
            None
        }
    }

    fn receivers(&mut self, episode: &EpisodeRecord) -> Vec<DrillTold> {
        let state = self.real;
        let answers = Answers::of(state);
        let namespace = &episode.namespace;
        let describe = |(name, wait_us): (String, u64)| {
            let onward =
                forwarding::question(state, episode, &name).map(|question| self.ask(question));
            let key = resource_key(ResourceKind::Receiver.name(), namespace, &name);
            let reach = match state.resources.get(&key) {
                Some(receiver) => ReceiverReach::of(state, receiver, &answers),
                None => ReceiverReach { name, exists: false, last: None, problem: None },
            };
            DrillTold { wait_us, onward, ..notified(&reach) }
        };
        pages::foresee(state, episode).into_iter().map(describe).collect()
    }

    fn ask(&mut self, question: OnwardQuestion) -> OnwardRoute {
        let known = self.questions.iter().find(|known| known.id == question.id);
        let route = forwarding::route(known.unwrap_or(&question));
        if known.is_none() && self.questions.len() < QUESTIONS_MAX {
            self.questions.push(question);
        }
        route
    }
}

/// Whether the receiver is an Alertmanager that would notify nobody.
pub(super) fn is_dead_end(notified: &DrillTold) -> bool {
    notified.onward.as_ref().is_some_and(|route| route.is_dead_end)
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

fn notified(receiver: &ReceiverReach) -> DrillTold {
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
        ..DrillTold::default()
    }
}
