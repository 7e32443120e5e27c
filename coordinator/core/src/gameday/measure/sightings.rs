//! Records each change of the probes and alerts that a game day is judged by. The report
//! is computed from these sightings (rule R14).

use std::borrow::Cow;
use std::collections::BTreeSet;

use probity_proto::check::CheckName;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::sighting::What;
use probity_proto::v1::*;

use crate::gameday::readings;
use crate::gameday::readings::metrics;
use crate::slo;
use crate::state::State;
use crate::state::facts::{Fact, Moment};

/// Limits the size of a game day whose probes flap.
pub(in crate::gameday) const SIGHTINGS_MAX: usize = 2_000;

/// The probe or the alert whose sightings an expectation needs.
pub(in crate::gameday) fn subject_of<'a>(
    state: &'a State,
    namespace: &str,
    expectation: &'a Expectation,
) -> Option<Cow<'a, str>> {
    Some(match expectation.expect.as_ref()? {
        Expect::Verdict(e) => e.probe.as_str().into(),
        Expect::Alert(e) => e.alert.as_str().into(),
        Expect::Move(_) | Expect::Ready(_) | Expect::Promql(_) => return None,
        Expect::Budget(e) => match slo::find(state, namespace, &e.slo)?.1.probe.as_str() {
            "" => metrics::subject(&e.slo).into(),
            probe => probe.into(),
        },
    })
}

/// Adds what the current command has changed. The facts give the exact times, and show changes that
/// the same command has taken back.
pub(in crate::gameday) fn record(
    state: &State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
    facts: &[Fact],
) {
    let now = Moment::exact(state.now());
    let subjects = plan.expect.iter().filter_map(|e| subject_of(state, &plan.namespace, e));
    let probes = day.accounts.iter().map(|account| Cow::Owned(account.probe.clone()));
    let subjects: BTreeSet<Cow<'_, str>> = subjects.chain(probes).collect();
    for subject in subjects.iter().map(|subject| &**subject) {
        let present = readings::subject(state, day, subject);
        let Some(evidence) = &mut day.evidence else { return };
        let mut log = Log { evidence, subject, now_us: now.at_us };
        let is_it = |namespace: &str, name: &str| namespace == plan.namespace && name == subject;
        let mut since = now;
        for fact in facts {
            if let Fact::VerdictChanged { check, verdict, seen, .. } = fact
                && CheckName::parse(check).is_some_and(|name| is_it(name.namespace, name.probe))
            {
                // One check that is up says nothing about the others.
                match readings::of_verdict(*verdict) {
                    Reading::Good if since == now || seen.at_us > since.at_us => since = *seen,
                    Reading::Good => {}
                    Reading::Unknown if log.newest() == Some(Reading::Bad) => {}
                    worse @ (Reading::Unknown | Reading::Bad) => log.change(worse, *seen),
                }
            } else if let Fact::AlertFired { namespace, alert } = fact
                && is_it(namespace, alert)
            {
                log.change(Reading::Bad, now);
            } else if let Fact::Notified {
                covered_at_us,
                namespace,
                alert,
                resolved: false,
                at_us,
                fired_at_us,
                ..
            } = fact
                && is_it(namespace, alert)
            {
                // A message from an earlier step pages no person in this one.
                let news_us = covered_at_us.map_or(*fired_at_us, |at_us| at_us.min(*fired_at_us));
                log.notified(news_us, Moment::exact(*at_us));
            }
        }
        log.change(present, if present == Reading::Good { since } else { now });
    }
}

/// The reading in a sighting, unless the sighting is about a notification.
pub(in crate::gameday) fn reading_of(sighting: &Sighting) -> Option<Reading> {
    match sighting.what? {
        What::Reading(reading) => Reading::try_from(reading).ok(),
        What::ToldOfUs(_) => None,
    }
}

/// The reading of a probe or an alert at a log time.
pub(in crate::gameday) fn reading_at(
    day: &GameDayRecord,
    subject: &str,
    log_time_us: i64,
) -> Reading {
    let all = day.evidence.iter().flat_map(|evidence| &evidence.sightings);
    let before = all.filter(|s| s.subject == subject && s.log_time_us <= log_time_us);
    before.rev().find_map(reading_of).unwrap_or(Reading::Unknown)
}

/// Writes the sightings of one subject.
struct Log<'a> {
    evidence: &'a mut GameDayEvidence,
    subject: &'a str,
    now_us: i64,
}

impl Log<'_> {
    fn newest_first(&self) -> impl Iterator<Item = &Sighting> {
        self.evidence.sightings.iter().rev().filter(|s| s.subject == self.subject)
    }

    fn newest(&self) -> Option<Reading> {
        self.newest_first().find_map(reading_of)
    }

    fn change(&mut self, reading: Reading, at: Moment) {
        if self.newest() != Some(reading) {
            self.add(What::Reading(reading as i32), at);
        }
    }

    /// Each target and each receiver has its own notification. Only the first one counts.
    fn notified(&mut self, fired_at_us: i64, at: Moment) {
        let fired = self.newest_first().find(|s| reading_of(s) == Some(Reading::Bad));
        let firing_since_us = fired.map_or(i64::MAX, |s| s.log_time_us).min(fired_at_us);
        let is_repeat = matches!(
            self.newest_first().next().and_then(|s| s.what),
            Some(What::ToldOfUs(known_us)) if known_us >= firing_since_us
        );
        if !is_repeat {
            self.add(What::ToldOfUs(fired_at_us), at);
        }
    }

    fn add(&mut self, what: What, at: Moment) {
        if self.evidence.sightings.len() >= SIGHTINGS_MAX {
            self.evidence.sightings_dropped += 1;
            return;
        }
        self.evidence.sightings.push(Sighting {
            subject: self.subject.to_owned(),
            at_us: at.at_us,
            clock_error_us: at.clock_error_us,
            log_time_us: self.now_us,
            what: Some(what),
        });
    }
}
