//! Reads the facts that a command produced: bad runs, verdicts, alerts and notifications. Each
//! running game day picks the facts that concern its plan, and uses them to update its timeline and
//! its expectations.
//!
//! The timeline shows when the prober or the leader saw an event, not when the report arrived.

use std::collections::BTreeSet;

use probity_proto::check::CheckName;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use super::{deliveries, late, pages, sightings};
use crate::alerting::HasSource;
use crate::alerting::conditions::watched;
use crate::alerting::routes::{self, Audience};
use crate::gameday::record::running;
use crate::gameday::timeline::{self, Event, note};
use crate::state::State;
use crate::state::facts::{Fact, Moment};

/// A timeline of this length takes no more events of probes and alerts. The result does not depend
/// on them.
const TIMELINE_MAX: usize = 2_000;

/// Updates all running game days with what happened in the current command, such as bad runs and
/// alerts.
pub(in crate::gameday) fn observe(state: &mut State) {
    let facts = std::mem::take(&mut state.current.facts);
    observe_in(state, &facts, &|_| true);
}

/// Shows facts to the game days whose plans `is_meant` selects.
pub(in crate::gameday) fn observe_in(
    state: &mut State,
    facts: &[Fact],
    is_meant: &dyn Fn(&GameDayPlan) -> bool,
) {
    // Many targets of a probe can fire together, and each record searches the episodes.
    let mut fired = BTreeSet::new();
    for fact in facts {
        if let Fact::AlertFired { namespace, alert } = fact
            && !fired.insert((namespace, alert))
        {
            continue;
        }
        pages::record(state, fact, is_meant);
        if let Fact::LateSlots(slots) = fact {
            late::correct(state, slots);
        }
    }
    for key in running(state) {
        let Some(old) = state.game_days.get(&key) else { continue };
        let Some(plan) = old.plan.as_ref().filter(|plan| is_meant(plan)) else { continue };
        let mut observer = Observer {
            now: state.now(),
            plan,
            probes: watched::probes(state, plan),
            day: old.clone(),
        };
        for fact in facts {
            observer.observe(state, fact);
        }
        let mut day = observer.day;
        sightings::record(state, &mut day, plan, facts);
        deliveries::record(state, &mut day, plan, facts);
        if *old != day {
            state.game_days.put(day);
        }
    }
}

/// Updates one running game day with the events of the current command, such as bad runs and
/// alerts. It works on a copy of the game day, so that the caller can skip the write if nothing
/// changed.
struct Observer<'a> {
    now: i64,
    plan: &'a GameDayPlan,
    /// The probes that the plan is about.
    probes: BTreeSet<String>,
    day: GameDayRecord,
}

impl Observer<'_> {
    fn observe(&mut self, state: &State, fact: &Fact) {
        match fact {
            // Already handled above, because late slots also concern ended game days (see `late`).
            Fact::LateSlots(_) => {}
            Fact::BadRun { check, prober, ended, reason } => {
                if let Some(probe) = self.watched_probe(check) {
                    self.bad_run(probe, prober, *ended, *reason);
                }
            }
            Fact::VerdictChanged { check, verdict, seen, down, probers } => {
                if let Some(probe) = self.watched_probe(check) {
                    self.verdict(probe, *verdict, *seen, &format!("{down} of {probers} probers"));
                }
            }
            Fact::AlertFired { namespace, alert } => {
                if self.expects_alert(namespace, alert) {
                    self.alert_fired(alert);
                }
            }
            Fact::AlertResolved { namespace, alert } => {
                if self.expects_alert(namespace, alert) {
                    self.alert_resolved(alert);
                }
            }
            Fact::Notified {
                namespace,
                alert,
                receiver,
                status,
                resolved,
                at_us,
                fired_at_us,
                ..
            } => {
                if self.expects_alert(namespace, alert) {
                    let detail = format!("{alert} to {receiver} ({status})");
                    let at = Moment::exact(*at_us);
                    if *resolved && was_replaced(state, namespace, alert, *fired_at_us) {
                        let detail = format!("{detail}: it still fires, now as a real alert");
                        self.note(Event::ReplacedDelivered, at, detail);
                    } else if *resolved {
                        self.note(Event::ResolvedDelivered, at, detail);
                    } else if probity_proto::footprint::external(&self.plan.alert_sources, alert)
                        .is_some()
                    {
                        let detail = format!("{alert} to {receiver}; its delivery is not seen");
                        self.note(Event::Routed, at, detail);
                        self.alert_accepted(alert, at);
                    } else {
                        self.note(
                            Event::FiringDelivered,
                            at,
                            detail + unseen_part(state, namespace, receiver),
                        );
                        self.alert_accepted(alert, at);
                    }
                }
            }
        }
    }

    fn note(&mut self, event: Event, at: Moment, detail: String) {
        if self.day.timeline.len() < TIMELINE_MAX || self.day.evidence.is_none() {
            note(&mut self.day, self.now, event, at, detail);
        }
    }

    /// The name of a check's probe. `None` if the game day does not watch that probe.
    fn watched_probe<'c>(&self, check: &'c str) -> Option<&'c str> {
        let name = CheckName::parse(check)?;
        let watched = name.namespace == self.plan.namespace && self.probes.contains(name.probe);
        watched.then_some(name.probe)
    }

    fn expects_alert(&self, namespace: &str, alert: &str) -> bool {
        namespace == self.plan.namespace
            && self
                .plan
                .expect
                .iter()
                .any(|e| matches!(&e.expect, Some(Expect::Alert(e)) if e.alert == alert))
    }

    /// Adds a bad run to the timeline if it is the probe's first bad run after an injection.
    fn bad_run(&mut self, probe: &str, prober: &str, ended: Moment, reason: Reason) {
        let latest_us = ended.at_us + ended.clock_error_us as i64;
        let since_injection = timeline::entries(&self.day, Event::Injected)
            .chain(timeline::entries(&self.day, Event::CommandStarted))
            .any(|t| latest_us >= t.at_us);
        if !since_injection || self.day.first_bad_seen.iter().any(|seen| seen == probe) {
            return;
        }
        self.day.first_bad_seen.push(probe.to_owned());
        let detail = format!("{probe} from {prober}: {}", reason.label());
        self.note(Event::FirstBadRun, ended, detail);
    }

    fn verdict(&mut self, probe: &str, verdict: Verdict, seen: Moment, votes: &str) {
        match verdict {
            Verdict::Down => self.note(Event::Down, seen, format!("{probe}: {votes}")),
            Verdict::Up => {
                let named = format!("{probe}: ");
                let was_down =
                    timeline::entries(&self.day, Event::Down).any(|t| t.detail.starts_with(&named));
                if !was_down {
                    return;
                }
                self.note(Event::Recovered, seen, format!("{probe} up"));
            }
            Verdict::Unknown => return,
        }
        for (expectation, progress) in self.plan.expect.iter().zip(&mut self.day.progress) {
            match &expectation.expect {
                Some(Expect::Verdict(e)) if e.probe == probe => {}
                Some(
                    Expect::Verdict(_)
                    | Expect::Alert(_)
                    | Expect::Budget(_)
                    | Expect::Move(_)
                    | Expect::Ready(_)
                    | Expect::Promql(_),
                )
                | None => continue,
            }
            if verdict == Verdict::Down {
                mark_fired(progress, seen);
            } else {
                mark_recovered(progress, seen);
            }
        }
    }

    fn alert_fired(&mut self, alert: &str) {
        let now = Moment::exact(self.now);
        self.note(Event::Firing, now, alert.to_owned());
        let progress = self.progress_of_alert(alert).filter(|(e, _)| e.never);
        progress.for_each(|(_, progress)| mark_fired(progress, now));
    }

    /// Marks an expected alert as fired, once the first receiver has accepted its notification. The
    /// alert does not count as fired earlier, because no person has been paged yet.
    fn alert_accepted(&mut self, alert: &str, at: Moment) {
        let progress = self.progress_of_alert(alert).filter(|(e, _)| !e.never);
        progress.for_each(|(_, progress)| mark_fired(progress, at));
    }

    fn alert_resolved(&mut self, alert: &str) {
        let now = Moment::exact(self.now);
        self.note(Event::Resolved, now, format!("{alert} stopped firing"));
        self.progress_of_alert(alert).for_each(|(_, progress)| mark_recovered(progress, now));
    }

    fn progress_of_alert(
        &mut self,
        alert: &str,
    ) -> impl Iterator<Item = (&AlertExpectation, &mut ExpectationProgress)> {
        let pairs = self.plan.expect.iter().zip(&mut self.day.progress);
        pairs.filter_map(move |(expectation, progress)| match &expectation.expect {
            Some(Expect::Alert(e)) if e.alert == alert => Some((e, progress)),
            Some(
                Expect::Alert(_)
                | Expect::Verdict(_)
                | Expect::Budget(_)
                | Expect::Move(_)
                | Expect::Ready(_)
                | Expect::Promql(_),
            )
            | None => None,
        })
    }
}

/// Whether the episode that fired at this time was a rehearsal whose outage went on.
fn was_replaced(state: &State, namespace: &str, alert: &str, fired_at_us: i64) -> bool {
    state.episodes.iter().any(|episode| {
        episode.fired_at_us == fired_at_us
            && episode.rehearsal.as_ref().is_some_and(|rehearsal| rehearsal.outlasted)
            && episode.namespace == namespace
            && episode.source().alert_name(&episode.rule) == alert
    })
}

/// Stores the time at which an event first happened during a game day. The event depends on what
/// the game day expects:
///
/// - If a probe must fail: its check went down.
/// - If an alert must fire: a receiver accepted the notification.
/// - If an alert must never fire: the alert fired.
fn mark_fired(progress: &mut ExpectationProgress, at: Moment) {
    if progress.fired_at_us == 0 {
        progress.fired_at_us = at.at_us;
        progress.fired_error_us = at.clock_error_us;
    }
}

/// Stores the time of a recovery during a game day: an alert has resolved, or a check is up again.
/// Only the latest time is kept. Does nothing unless `progress` already holds a failure.
fn mark_recovered(progress: &mut ExpectationProgress, at: Moment) {
    if progress.fired_at_us != 0 {
        progress.recovered_at_us = at.at_us;
        progress.recovered_error_us = at.clock_error_us;
    }
}

/// What the timeline adds to a delivery that is not yet one to a person.
fn unseen_part(state: &State, namespace: &str, receiver: &str) -> &'static str {
    let passes_on = routes::audience(state, namespace, receiver) == Some(Audience::Alertmanager);
    if passes_on { "; its onward delivery is not seen" } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_does_not_recover_from_the_outage_of_one_with_a_longer_name() {
        let (plan, day) = Default::default();
        let mut observer = Observer { now: 9, plan: &plan, probes: Default::default(), day };
        observer.verdict("shop-api", Verdict::Down, Moment::exact(1), "2 of 3");

        observer.verdict("shop", Verdict::Up, Moment::exact(2), "");
        observer.verdict("shop-api", Verdict::Up, Moment::exact(3), "");

        let recovered = timeline::entries(&observer.day, Event::Recovered).map(|t| &t.detail);
        assert_eq!(recovered.collect::<Vec<_>>(), ["shop-api up"]);
    }
}
