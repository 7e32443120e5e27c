//! Lists every alert that fires during a game day, and the receivers that accept it. A fault can
//! wake a person through an alert that the scenario does not name. It can also do so after the end
//! of the game day, above all after an abort, which does not wait for alerts.

use probity_proto::severity::is_urgent;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::alerting::alerts::named::named;
use crate::alerting::conditions::rehearsals;
use crate::alerting::muting::holds;
use crate::alerting::{AlertSource, HasSource};
use crate::gameday::clocks;
use crate::gameday::record::key;
use crate::state::State;
use crate::state::facts::Fact;
use crate::table::pair_prefix;

/// How many alerts a report lists.
pub(in crate::gameday) const PAGES_MAX: usize = 100;
/// How many receivers it lists for each.
const RECEIVERS_MAX: usize = 10;
/// For how long after its end a game day lists the alerts about an outage that began during it.
const AFTERMATH_US: i64 = 15 * 60 * 1_000_000;

/// Adds a firing or a notification to the game days that ran when the alert fired. A notification
/// can arrive after the end of a game day.
pub(in crate::gameday) fn record(
    state: &mut State,
    fact: &Fact,
    is_meant: &dyn Fn(&GameDayPlan) -> bool,
) {
    let (namespace, alert, fired_at_us, notified) = match fact {
        Fact::AlertFired { namespace, alert } => (namespace, alert, state.now(), None),
        Fact::Notified {
            namespace, alert, receiver, resolved: false, at_us, fired_at_us, ..
        } => (namespace, alert, *fired_at_us, Some((receiver, *at_us))),
        Fact::Notified { .. }
        | Fact::AlertResolved { .. }
        | Fact::BadRun { .. }
        | Fact::VerdictChanged { .. }
        | Fact::LateSlots(_) => return,
    };
    // The ticket about a result is not an effect of the faults.
    if matches!(AlertSource::parse(alert), AlertSource::Scenario(_)) {
        return;
    }
    let ran = |day: &&GameDayRecord| {
        day.evidence.is_some()
            && day.plan.as_ref().is_some_and(is_meant)
            && day.started_at_us <= fired_at_us
            && (day.ended_at_us == 0
                || fired_at_us <= day.ended_at_us
                || is_aftermath(state, day, namespace, alert, fired_at_us))
    };
    let found: Vec<(String, GameDayPage)> = (state.game_days.iter().filter(ran))
        .filter_map(|day| {
            Some((key(day), page(state, day, day.plan.as_ref()?, namespace, alert, fired_at_us)))
        })
        .collect();
    for (day, new) in found {
        let Some(day) = state.game_days.get_mut(&day) else { continue };
        let known = day.pages.iter().position(|p| p.alert == new.alert && p.step == new.step);
        let index = known.unwrap_or(day.pages.len());
        // A full list must not switch off the guard.
        let is_first_unexpected = new.outside_footprint && unexpected(day).next().is_none();
        if known.is_none() && index >= PAGES_MAX && !is_first_unexpected {
            day.pages_dropped += u64::from(notified.is_none());
            continue;
        }
        match known {
            Some(index) => {
                day.pages[index].outside_footprint |= new.outside_footprint;
                // A real alert can replace that of the game day.
                if new.fired_at_us > day.pages[index].fired_at_us {
                    day.pages[index].expected &= new.expected;
                }
            }
            None => day.pages.push(new),
        }
        let (page, Some((receiver, at_us))) = (&mut day.pages[index], notified) else { continue };
        if page.told_at_us == 0 {
            page.told_at_us = at_us;
        }
        let has_room = !page.alert.is_empty() && page.receivers.len() < RECEIVERS_MAX;
        if has_room && !page.receivers.contains(receiver) {
            page.receivers.push(receiver.clone());
        }
    }
}

/// The urgent alerts that fired outside the footprint of a game day, in any namespace.
pub(in crate::gameday) fn unexpected(day: &GameDayRecord) -> impl Iterator<Item = &GameDayPage> {
    day.pages.iter().filter(|page| page.outside_footprint)
}

/// The episodes of an alert that fired, or fired again, at this time.
fn fired_at<'a>(
    state: &'a State,
    namespace: &str,
    alert: &'a str,
    at_us: i64,
) -> impl Iterator<Item = &'a EpisodeRecord> {
    let is_recurrence = move |event: &EpisodeEvent| {
        event.at_us == at_us && event.kind() == EpisodeEventKind::FiredAgain
    };
    state.episodes.prefix(&probity_proto::key::prefix(&[namespace])).filter(move |episode| {
        (episode.fired_at_us == at_us || episode.timeline.iter().any(is_recurrence))
            && episode.source().alert_name(&episode.rule) == alert
    })
}

/// Whether an episode needs a person, and no game day causes it on purpose.
fn is_unexpected(state: &State, plan: &GameDayPlan, episode: &EpisodeRecord) -> bool {
    let running = state.game_days.iter().filter(|day| day.ended_at_us == 0);
    let mut plans = running.flat_map(|day| &day.plan).chain([plan]);
    is_urgent(episode.severity_text())
        && episode.rehearsal.is_none()
        && holds::of_episode(state, episode).is_empty()
        && !plans.any(|plan| rehearsals::is_in_footprint(state, plan, episode))
}

/// The receivers that still have an alert which fires again. They get no second notification.
fn notified_before(state: &State, episode: &EpisodeRecord, at_us: i64) -> Vec<String> {
    let rows = state.outbox.prefix(&pair_prefix(&episode.id));
    let notified = rows
        .filter(|row| !row.resolved && row.delivered_revision != 0 && episode.fired_at_us < at_us);
    notified.take(RECEIVERS_MAX).map(|row| row.receiver.clone()).collect()
}

/// Whether an alert that fired after the end of a game day is about an outage that began between
/// its first fault and its end.
fn is_aftermath(
    state: &State,
    day: &GameDayRecord,
    namespace: &str,
    alert: &str,
    fired_at_us: i64,
) -> bool {
    let Some(plan) = day.plan.as_ref().filter(|plan| plan.namespace == namespace) else {
        return false;
    };
    if fired_at_us - day.ended_at_us > AFTERMATH_US {
        return false;
    }
    // The alert may have resolved before its notification was accepted.
    if day.pages.iter().any(|page| page.alert == alert && page.fired_at_us == fired_at_us) {
        return true;
    }
    let Some(ordered_us) = clocks::ordered_at_us(state, &plan.steps) else { return false };
    let records = named(state, namespace, alert);
    let mut outages =
        records.iter().filter_map(|record| state.episodes.get(&record.episode)?.outage);
    outages.any(|runs| (ordered_us..=day.ended_at_us).contains(&runs.first_us))
}

fn page(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    namespace: &str,
    alert: &str,
    fired_at_us: i64,
) -> GameDayPage {
    let had_begun = |step: &&PlannedStep| {
        clocks::ordered_at_us(state, std::slice::from_ref(*step)).is_some_and(|at| at < fired_at_us)
    };
    let step = plan.steps.iter().rfind(had_begun).map_or("", clocks::round_name).to_owned();
    let mut page = GameDayPage { fired_at_us, step, ..GameDayPage::default() };
    let episodes = || fired_at(state, namespace, alert, fired_at_us);
    page.outside_footprint = episodes().any(|episode| is_unexpected(state, plan, episode));
    if let Some(episode) = episodes().find(|episode| episode.namespace == plan.namespace) {
        page.receivers = notified_before(state, episode, fired_at_us);
    }
    // A reader of this report may have no role in the other namespace.
    if namespace != plan.namespace {
        return page;
    }
    let records = named(state, namespace, alert);
    let expects = |e: &Expectation| match &e.expect {
        Some(Expect::Alert(e)) => e.alert == alert && !e.never,
        Some(
            Expect::Verdict(_)
            | Expect::Budget(_)
            | Expect::Move(_)
            | Expect::Ready(_)
            | Expect::Promql(_),
        )
        | None => false,
    };
    let is_explained =
        episodes().any(|e| e.rehearsal.is_some() || rehearsals::explains(state, day, e));
    GameDayPage {
        alert: alert.to_owned(),
        severity: records.first().map_or("", |record| record.severity_text()).to_owned(),
        expected: plan.expect.iter().any(expects) || is_explained,
        ..page
    }
}
