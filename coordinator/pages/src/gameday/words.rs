//! What a report says about a game day. The web page and all formats of the command take their
//! words from here. The texts are plain, and the caller escapes them.

use probity_api::HappeningKind::{CommandStarted, Delivered, EffectSeen, Injected};
use probity_api::{
    FaultState, FirstError, GameDay, GameDayNotifications, GameDayPage, GameDayPhase,
    GameDayResult, Happening, Measured, MeasuredKind, Object, PlannedStep, ResponseTimes,
};
use probity_proto::commands::{CHECK_KIND, LOAD_KIND, OBSERVED_KIND, is_helper, join};
use probity_proto::severity::is_urgent;
use probity_proto::times::measured;

use super::exploration_words;
use crate::ui::words::{capitalized, count, duration, text};

/// How many game days a report compares.
const SERIES_MAX: usize = 8;

/// The result of one expectation, from the worst to the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Judgement {
    /// The evidence shows that it was not met.
    Missed,
    /// Evidence is missing, or the game day did not run as planned.
    Unknown,
    /// The evidence shows that it was met.
    Met,
}

impl Judgement {
    /// Judges a line of the report of `day`.
    pub fn of(day: &GameDay, measured: &Measured) -> Judgement {
        // Nothing is tested by a command that failed.
        if measured.unknown || day.first(CommandStarted).is_some() && day.first(Injected).is_none()
        {
            Judgement::Unknown
        } else if measured.ok {
            Judgement::Met
        } else if is_judged(day) || measured.proved {
            Judgement::Missed
        } else {
            Judgement::Unknown
        }
    }

    /// The word in a table.
    pub fn word(self) -> &'static str {
        match self {
            Judgement::Missed => "FAILED",
            Judgement::Unknown => "unknown",
            Judgement::Met => "ok",
        }
    }
}

/// Whether a game day passed or failed. Otherwise it says nothing about its expectations.
pub fn is_judged(day: &GameDay) -> bool {
    matches!(day.result, Some(GameDayResult::Passed | GameDayResult::Failed))
}

/// Whether `gameday observe` started the game day, which then has no scenario.
pub fn is_observed(day: &GameDay) -> bool {
    day.plan.steps.iter().any(|step| step.fault == OBSERVED_KIND)
}

/// Whether two game days made the same faults, so that their times can be compared.
pub fn is_alike(one: &GameDay, other: &GameDay) -> bool {
    let steps = |day: &GameDay| -> Vec<_> {
        let essence = |step: &PlannedStep| {
            // The seed chooses the hosts and the pods.
            let mut params = step.params.clone();
            params.remove("pod");
            // The duration of `observe` can follow from the probe, whose changes must show.
            let hold = (step.fault != OBSERVED_KIND).then_some(step.hold_seconds);
            (step_name(step), step.fault.clone(), params, step.run.clone(), hold, step.hosts.len())
        };
        day.plan.steps.iter().chain(&day.plan.load).map(essence).collect()
    };
    one.plan.scenario == other.plan.scenario && steps(one) == steps(other)
}

/// Who started a game day, and who approved it.
pub fn actors(day: &GameDay) -> String {
    let schedule = if day.scheduled { "the schedule of " } else { "" };
    let second = day.approved_by.as_ref().map(|name| format!(", approved by {name}"));
    format!("{schedule}{}{}", day.actor, second.unwrap_or_default())
}

/// The event with which the first fault began.
pub(crate) fn beginning(day: &GameDay) -> Option<&Happening> {
    day.timeline.iter().find(|event| [CommandStarted, Injected, EffectSeen].contains(&event.what))
}

/// The first urgent alert of the namespace that fired after an injection and reached a receiver.
fn first_page(day: &GameDay) -> Option<&GameDayPage> {
    let pages = day.pages.iter().flatten().filter(|page| page.told_after_seconds.is_some());
    pages.filter(|page| page.severity.as_deref().is_some_and(is_urgent)).min_by_key(|p| p.told_at)
}

/// The time from the injection of a step to the game day's first page.
pub(crate) fn seconds_to_page(day: &GameDay) -> Option<f64> {
    if day.pages.is_some() {
        return first_page(day)?.told_after_seconds;
    }
    let notified = day.first(Delivered).or(day.first("notified".into()))?;
    Some(notified.offset_seconds - beginning(day)?.offset_seconds)
}

/// The headline of a game day, such as `On-call was paged 40 s after the fault began.`
pub fn sentence(day: &GameDay) -> String {
    let has_ended = day.phase == GameDayPhase::Ended;
    let state = if day.at_gate {
        "The game day waits for an answer. "
    } else if beginning(day).is_none() {
        let none =
            if has_ended { "No fault was injected." } else { "The game day is about to begin." };
        return none.to_owned();
    } else if day.first(Injected).is_none() && day.first(CommandStarted).is_some() {
        if has_ended { "The command did not succeed. " } else { "The command has started. " }
    } else if day.faults.iter().any(|f| [FaultState::Active, FaultState::Seen].contains(&f.state)) {
        "The fault is active. "
    } else {
        ""
    };
    let explores = exploration_words::explores(day);
    let main = if explores { exploration_words::sentence(day) } else { paging(day) };
    let caveats =
        day.caveats().into_iter().map(|caveat| format!(" {}.", capitalized(&text(&caveat))));
    format!("{state}{main}{}", caveats.collect::<String>())
}

/// The result with the outage and the reason, such as `FAILED: orders was down for 26 s.`
pub fn lead(day: &GameDay) -> Option<String> {
    let result = day.result.as_ref()?.as_str().to_uppercase();
    let outcome = day.outcome().map(|outcome| format!(": {outcome}")).unwrap_or_default();
    Some(format!("{result}{}.", outcome.trim_end_matches('.')))
}

/// The longest outage of a game day. `None` if it measured none to its end.
pub fn outage_seconds(day: &GameDay) -> Option<f64> {
    let is_open = |line: &Measured| line.unknown && line.kind == Some(MeasuredKind::Outage);
    if day.outages.iter().any(|outage| !outage.over) || day.measured.iter().any(is_open) {
        return None;
    }
    day.outages.iter().map(|outage| outage.down_seconds).reduce(f64::max)
}

/// The ended game days with the faults of `day`, up to `day` itself. `all` has the newest first.
pub fn series<'a>(day: &GameDay, all: &'a [Object<GameDay>]) -> Vec<&'a Object<GameDay>> {
    let belongs = |other: &GameDay| {
        other.phase == GameDayPhase::Ended
            && other.started_at <= day.started_at
            && is_alike(other, day)
    };
    all.iter().filter(|other| belongs(&other.status)).take(SERIES_MAX).collect()
}

/// Whether the length of its outage is what a game day is about.
pub fn limits_outage(day: &GameDay) -> bool {
    day.measured.iter().any(|m| m.kind == Some(MeasuredKind::Outage))
}

/// The longest outage of a game day, in words.
pub fn outage(day: &GameDay) -> String {
    match outage_seconds(day) {
        Some(0.0) => "none".to_owned(),
        Some(seconds) => measured(seconds),
        None => "unknown".to_owned(),
    }
}

/// The median and the slowest of some runs.
pub fn response_times(times: Option<&ResponseTimes>) -> String {
    let words = |t: &ResponseTimes| {
        format!("{}, up to {}", measured(t.median_seconds), measured(t.slowest_seconds))
    };
    times.map_or("-".to_owned(), words)
}

/// The error of a run, with what the server has said.
pub fn error(error: &FirstError) -> String {
    let body = error.body_excerpt.as_ref().map(|body| format!("; the server said: {body}"));
    format!("{}: {}{}", error.reason, error.message, body.unwrap_or_default())
}

/// Each load and each check: how it has ended, and its last lines.
pub fn commands(day: &GameDay) -> Vec<(String, &[String])> {
    let load = day.load_runs.iter().map(|one| ("load", one));
    let mut all = Vec::new();
    for (noun, one) in load.chain(day.checks.iter().map(|one| ("check", one))) {
        let how = match (one.ended_after_seconds, one.exit_code.or(one.stop_code)) {
            (None, _) => "is running".to_owned(),
            (Some(at), Some(code)) => format!("exited with {code} at +{at:.1} s"),
            (Some(at), None) => format!("was stopped at +{at:.1} s"),
        };
        all.push((format!("{noun} {} on {} {how}", one.name, one.prober), &one.last_lines[..]));
    }
    all
}

/// How long the fault of a step lasts. A gate, a check and a load have no such time.
pub fn hold_seconds(step: &PlannedStep) -> Option<f64> {
    if step.gate.is_some() || is_helper(&step.fault) { None } else { Some(step.hold_seconds) }
}

/// Whether an alert was sent, but did not get to each person who should have it.
fn lacks_receiver(day: &GameDay, page: &GameDayPage) -> bool {
    let mut lines = day.measured.iter().filter(|m| m.subject == page.alert && m.step == page.step);
    lines.any(|m| m.kind == Some(MeasuredKind::Paged) && !m.unknown && m.measured_seconds.is_none())
}

fn paging(day: &GameDay) -> String {
    if let Some(seconds) = seconds_to_page(day) {
        let page = first_page(day);
        let step = page.and_then(|page| page.step.as_deref()).filter(|_| day.plan.steps.len() > 1);
        let what = step.map_or("the fault".to_owned(), |step| format!("step {}", text(step)));
        let other = page.filter(|page| !page.expected).and_then(|page| page.alert.as_deref());
        let by = other.map(|alert| format!(", by {}", text(alert))).unwrap_or_default();
        let who = match (page, &day.plan.diverted_to) {
            (Some(page), Some(to)) if page.receivers.iter().all(|receiver| receiver == to) => {
                format!("A diverted alert reached {}", text(to))
            }
            (Some(page), _) if lacks_receiver(day, page) => {
                format!("An alert reached {}", text(&page.receivers.join(", ")))
            }
            _ => "On-call was paged".to_owned(),
        };
        return format!("{who} {} after {what} began{by}.", duration(seconds));
    }
    let Some(pages) = &day.pages else { return "No expected alert paged anybody.".to_owned() };
    match pages.iter().find(|page| page.told_at.is_some()) {
        _ if day.pages_omitted > 0 => {
            format!("{} fired.", count(pages.len() as u64 + day.pages_omitted, "alert"))
        }
        Some(GameDayPage { alert: None, .. }) => "An alert of another namespace was sent.".into(),
        Some(GameDayPage { told_after_seconds: None, .. }) => {
            "An alert from before the fault was sent.".to_owned()
        }
        // Only the alerts of other systems have no severity.
        Some(GameDayPage { alert: Some(alert), severity: None, .. }) => {
            format!("Alertmanager routed {} to its receivers.", text(alert))
        }
        Some(_) => "An alert that is not urgent was sent.".to_owned(),
        None if pages.iter().any(|page| !page.receivers.is_empty()) => {
            "An alert fired again while its receivers still had it.".to_owned()
        }
        None if !pages.is_empty()
            && day.plan.notifications == Some(GameDayNotifications::Suppress) =>
        {
            "Nobody was paged: the scenario suppresses notifications.".to_owned()
        }
        // A game day that is cut short does not wait for alerts that are about to fire.
        None if day.result.is_some() && !is_judged(day) => {
            "Nobody was paged before the game day ended.".to_owned()
        }
        None if day.phase == GameDayPhase::Ended => "Nobody was paged for the fault.".to_owned(),
        None => "Nobody was paged yet.".to_owned(),
    }
}

/// The name of a step, with its parallel step and its level: `both/slow-db, level 2`.
pub fn step_name(step: &PlannedStep) -> String {
    let group = step.group.as_ref().map(|group| format!("{group}/")).unwrap_or_default();
    let level = step.level.map(|level| format!(", level {level}")).unwrap_or_default();
    format!("{group}{}{level}", step.name)
}

/// What a step does, with its parameters.
pub fn action(step: &PlannedStep) -> String {
    let mut parts = vec![deed(step)];
    if let Some((probe, max)) = step.where_up.as_ref().zip(step.max) {
        parts.push(format!("only where {probe} is up when it begins (at most {max})"));
    }
    parts.extend(step.one_of.as_ref().map(|label| format!("in {label}")));
    let pace = step.every_seconds.map(measured);
    parts.extend(pace.map(|time| format!("{time} after the previous one began")));
    parts.join(", ")
}

fn deed(step: &PlannedStep) -> String {
    if let Some(question) = &step.gate {
        format!("asks: {question}")
    } else if step.run.is_empty() {
        let params = step.params.iter().map(|(name, value)| format!(" {name}={value}"));
        step.fault.clone() + &params.collect::<String>()
    } else if step.fault == CHECK_KIND {
        format!("check `{}`, timeout {}", join(&step.run), measured(step.hold_seconds))
    } else if step.fault == LOAD_KIND {
        format!("load `{}`", join(&step.run))
    } else if step.undo_by.is_empty() {
        format!("`{}`, without an undo", join(&step.run))
    } else {
        format!("`{}`, undo `{}`", join(&step.run), join(&step.undo_by))
    }
}

/// The name of an alert that fired, with its severity.
pub fn alert(page: &GameDayPage) -> String {
    let Some(name) = &page.alert else { return "alerts of other namespaces".to_owned() };
    // The guard on unexpected pages leaves out a probe that may fail, even if it fails too long.
    let has_paged = page.told_at.is_some() && page.severity.as_deref().is_some_and(is_urgent);
    let expected = if page.expected {
        "expected"
    } else if page.outside_footprint {
        "not expected"
    } else if has_paged {
        "real"
    } else {
        "tolerated"
    };
    let traits: Vec<&str> = page.severity.as_deref().into_iter().chain([expected]).collect();
    format!("{name} ({})", traits.join(", "))
}

/// The receivers that accepted an alert.
pub fn notified(day: &GameDay, page: &GameDayPage) -> String {
    match page.told_at {
        None if !page.receivers.is_empty() => {
            format!("{} had it already", page.receivers.join(", "))
        }
        None if page.expected
            && page.severity.is_some()
            && day.plan.notifications == Some(GameDayNotifications::Suppress) =>
        {
            "suppressed".to_owned()
        }
        None => "nobody".to_owned(),
        Some(_) if page.receivers.is_empty() => "a receiver".to_owned(),
        Some(_) => page.receivers.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_was_paged_only_if_no_alert_left() {
        let notified = GameDayPage {
            alert: Some("db/down".to_owned()),
            severity: Some("page".to_owned()),
            told_at: Some(Default::default()),
            told_after_seconds: Some(40.0),
            ..GameDayPage::default()
        };
        let unnotified =
            GameDayPage { told_at: None, told_after_seconds: None, ..notified.clone() };
        let foreign = GameDayPage { alert: None, severity: None, ..notified.clone() };
        let ticket = GameDayPage { severity: Some("ticket".to_owned()), ..notified.clone() };
        let early = GameDayPage { told_after_seconds: None, ..notified.clone() };
        for (page, pages_omitted, expected) in [
            (Some(notified), 0, "On-call was paged 40\u{a0}s after the fault began, by db/down."),
            (Some(unnotified.clone()), 0, "Nobody was paged for the fault."),
            (Some(unnotified), 2, "3 alerts fired."),
            (Some(foreign), 0, "An alert of another namespace was sent."),
            (Some(ticket), 0, "An alert that is not urgent was sent."),
            (Some(early), 0, "An alert from before the fault was sent."),
            (None, 0, "No expected alert paged anybody."),
        ] {
            let day = GameDay {
                phase: GameDayPhase::Ended,
                timeline: vec![Happening { what: Injected, ..Happening::default() }],
                pages: page.map(|page| vec![page]),
                pages_omitted,
                ..GameDay::default()
            };
            assert_eq!(sentence(&day).replace('\u{a0}', " "), expected.replace('\u{a0}', " "));
        }
    }
}
