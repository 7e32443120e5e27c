//! The page of an incident, to which the notifications link. It shows what to do, which zones are
//! affected, the cause, and which receivers were notified. The page has to help a person who reads
//! it on a phone at 3 am.

mod advice;

use jiff::Timestamp;
use maud::{Markup, html};
use probity_api::{AlertState, Annotation, Episode, History, Hold, Object, Probe, Slo, Verdict};
use probity_core::alerting::AlertSource;

use self::advice::Advice;
use crate::attention::{Handling, acknowledge_button, outage, place, subject};
use crate::charts::{Axis, lane, readout, strip};
use crate::controls::{note_form, silence_form};
use crate::marks::{Mark, mark, runs_by_prober, with_commands};
use crate::runs::{failure, ladder, newest_bad, newest_bad_runs};
use crate::shell::{Head, Section, Site, document, probe_path, slo_path};
use crate::slo::outlook;
use crate::surroundings::{Spending, Surroundings};
use crate::times::{Now, clock, moment};
use crate::troubled::failing_check;
use crate::words::{
    between, capitalized, duration, names, optional, percent, text, thousands, zone_name,
};

/// What the page of an incident shows.
#[derive(Debug, Clone, Default)]
pub struct Incident {
    /// The incident.
    pub episode: Object<Episode>,
    /// The holds that delay the incident's notifications.
    pub held_by: Vec<Hold>,
    /// The probe that the incident is about, if the probe still exists.
    pub probe: Option<Object<Probe>>,
    /// Background on the affected probe, such as its other incidents and recent deployments.
    pub around: Surroundings,
    /// The history of the incident's probe, from before the incident until after it.
    pub history: History,
    /// The SLO that the incident is about, and the history of its budget.
    pub slo: Option<(Object<Slo>, Spending)>,
    /// The instructions in the `steps` annotation of the probe, the SLO and the policy.
    pub steps: Vec<String>,
    /// The notes of the people who work on the incident.
    pub notes: Vec<Object<Annotation>>,
    /// Links to further information.
    pub links: Vec<Link>,
}

/// A link, such as the runbook.
#[derive(Debug, Clone)]
pub struct Link {
    /// The text of the link.
    pub name: String,
    /// The URL that the link opens.
    pub url: String,
}

impl Incident {
    /// Returns when the failure began.
    ///
    /// The probe's current streak of bad runs gives the exact time, but that streak is known only
    /// while the probe is down. Otherwise the time comes from the alert. That time is less exact,
    /// because the alert counts runs in time buckets.
    fn first_bad(&self) -> Timestamp {
        let episode = &self.episode.status;
        let exact = self.around.failing_since.filter(|first| *first <= episode.fired_at);
        exact.or(episode.began_at).unwrap_or(episode.fired_at)
    }

    fn annotation(&self, name: &str) -> &str {
        self.episode.status.annotations.get(name).map_or("", String::as_str)
    }

    /// Returns the present status of the affected probe, if that probe still exists. Returns `None`
    /// once the incident is resolved, because the probe's newest runs then say nothing about the
    /// incident.
    fn present(&self) -> Option<&Probe> {
        let is_open = self.episode.status.resolved_at.is_none();
        self.probe.as_ref().filter(|_| is_open).map(|probe| &probe.status)
    }
}

/// Builds the page of an incident.
pub fn incident(site: &Site, view: &Incident) -> String {
    let (episode, now) = (&view.episode.status, site.now());
    let handling = Handling::of_incident(episode, &view.held_by);
    let advice = Advice {
        around: &view.around,
        first_bad: view.first_bad(),
        steps: &view.steps,
        next_step: view.annotation("next_step"),
        runbook: view.links.iter().find(|link| link.name == "Runbook").map(|link| &*link.url),
    };
    let buttons = buttons(site, view);
    let mut head = head(view, now);
    head.actions = html! { p.act { (buttons) } };
    let main = html! {
        div.inc {
            div {
                // Live updates match elements by position. The hidden placeholder keeps the later
                // sections in place, so text typed into their forms is not lost.
                @if episode.resolved_at.is_none() { (advice.draw()) } @else { section hidden {} }
                (why(view, now))
                (timeline(view, &note_form(&site.may, &view.episode), now))
            }
            div {
                @if view.probe.is_some() { (for_whom(view, now)) } @else { section hidden {} }
                (who_knows(&handling, &silence_form(&site.may, &view.episode), now))
                (cost(view, now))
                @if let Some(probe) = view.present() {
                    @let trace_url = &view.around.trace_url;
                    div.o6 { (newest_bad_runs(&probe.kind, probe.checks(), trace_url, now)) }
                }
            }
        }
        p.note { (text(&view.episode.metadata.name)) }
        // On a phone, this bar stays within reach of the thumb, and the head has no buttons.
        div.bar { (buttons) }
    };
    document(site, &head, &main)
}

/// Renders the section "For whom", which shows the locations that the incident affects. For an open
/// incident, the section shows each prober's newest runs. For a resolved incident, it shows each
/// zone's bad runs over time.
fn for_whom(view: &Incident, now: Now<'_>) -> Markup {
    let mut axis = Axis::of(&view.history);
    axis.add_events(&view.around.events, now);
    let zones = html! {
        @for zone in &view.history.zones {
            @let (shares, bad) = (zone.bad_shares(), thousands(zone.bad.iter().sum()));
            @let value = html! { (readout(&bad, &shares, percent)) " bad" };
            @let name = zone_name(zone);
            (lane(&html! { (name) }, &strip(&shares, 0.01, 20, &name), &value))
        }
    };
    html! {
        section.first.o2 {
            @if let Some(probe) = view.present() {
                h2 { "For whom" small { (place(probe)) } }
                (runs_by_prober(failing_check(probe.checks())))
                @let interval = duration(view.around.timing.interval_seconds);
                p.note { "A run every " (interval) ", newest last." }
            } @else {
                h2 { "For whom" }
                (axis.draw(now, "", &zones))
            }
        }
    }
}

fn cost(view: &Incident, now: Now<'_>) -> Markup {
    let Some((slo, spending)) = &view.slo else { return html! {} };
    let mut costs = spending.costs(&view.around, now.at).into_iter();
    let own = costs.find(|(event, _)| event.from <= view.episode.status.fired_at);
    html! {
        section.o4 {
            h2 { "What it costs" }
            p {
                @if let Some((event, runs)) = own {
                    (percent(runs * spending.share_of_run)) " of the budget"
                    @if event.to.is_none() { " so far" } ". "
                }
                a href=(slo_path(&slo.metadata)) { (text(&slo.metadata.name)) } ": "
                (outlook(&slo.status, now)) "."
            }
        }
    }
}

fn buttons(site: &Site, view: &Incident) -> Markup {
    let Object { metadata, status, .. } = &view.episode;
    html! {
        @if status.resolved_at.is_none() && status.acknowledged.is_none() {
            @let source = AlertSource::parse(&status.slo);
            (acknowledge_button(&site.may, &metadata.namespace, source, &status.rule, false))
        }
        @for link in &view.links { a.btn href=(link.url) { (text(&link.name)) } }
        @if let Some(Object { metadata, .. }) = &view.probe {
            a.btn href=(probe_path(&metadata.namespace, &metadata.name)) { "Probe" }
        }
    }
}

fn head(view: &Incident, now: Now<'_>) -> Head {
    let episode = &view.episode.status;
    let summary = episode.annotations.get("summary").map_or("This alert fired", String::as_str);
    let handling = Handling::of_incident(episode, &view.held_by);
    let is_open = episode.resolved_at.is_none();
    let down = view.probe.as_ref().filter(|probe| is_open && probe.status.verdict == Verdict::Down);
    let about = match &view.probe {
        Some(probe) => text(&probe.metadata.name),
        None => subject(AlertSource::parse(&episode.slo)),
    };
    // The summary was written when the alert fired, and is in the present tense.
    let is_firing = episode.state == AlertState::Firing;
    let sentence = match down {
        Some(probe) => outage(probe, now),
        None if is_firing => format!("{}.", capitalized(&text(summary))),
        None if is_open => format!("The alert about {about} is cooling down."),
        None => format!("The alert about {about} is resolved."),
    };
    let mut head = Head::new(Section::Incidents, handling.tone(), summary, sentence);
    head.more = html! {
        @if let Some(probe) = down && let Some((_, run)) = newest_bad(probe.status.checks()) {
            @let (step, what) = failure(&probe.status.kind, run);
            (step) " " (what) " since " (clock(view.first_bad(), now))
            @if let Some(change) = view.around.change_before(view.first_bad()) {
                ", " (between(change.from, view.first_bad())) " after a change"
            }
            "."
        } @else { (state(episode, now)) }
        @if is_open { " " (handling.sentence(now)) }
        @if !is_firing { " It said: “" (text(summary)) "”." }
    };
    head
}

/// A sentence that says when the incident fired, and whether it is still firing.
fn state(episode: &Episode, now: Now<'_>) -> Markup {
    let fired = moment(episode.fired_at, now);
    match (&episode.state, episode.resolved_at) {
        (_, Some(at)) => html! {
            "It fired at " (fired) " and was resolved at " (moment(at, now)) ", after "
            (between(episode.fired_at, at)) "."
        },
        (AlertState::Firing, _) => html! { "Firing since " (fired) "." },
        _ => html! { "It fired at " (fired) ", and it is better now." },
    }
}

fn why(view: &Incident, now: Now<'_>) -> Markup {
    let (first_bad, fine) = (view.first_bad(), &view.around.fine_neighbours);
    let bad = view.present().and_then(|probe| Some((&probe.kind, newest_bad(probe.checks())?.1)));
    let bad = bad.filter(|(_, run)| run.at >= first_bad);
    let mut ended = view.around.failures().filter_map(|event| Some((event, event.to?)));
    let lines = view.annotation("description").lines();
    let suspect = view.around.change_before(first_bad);
    // The page has newer values for these facts than the notification had.
    let is_outdated =
        |name: &str| bad.is_some() && ["Since", "How bad", "Seen from", "Why"].contains(&name);
    html! {
        section.o3 {
            h2 { "Why" }
            @if let Some((kind, run)) = bad { (ladder(kind, run)) }
            dl.facts {
                @for (name, fact) in lines.map(|line| line.split_once(": ").unwrap_or(("", line))) {
                    @if let Some(change) = suspect.filter(|change| fact.starts_with(&change.name)) {
                        div { dt { (text(name)) } dd {
                            (text(&change.name)) ", at " (clock(change.from, now))
                        } }
                    } @else if !is_outdated(name) {
                        div { dt { (text(name)) } dd { (with_commands(fact)) } }
                    }
                }
            }
            ul.ev {
                @if bad.is_some() && !fine.is_empty() {
                    li {
                        (mark(Mark::Up)) "Still fine at the same address: "
                        b { (names(fine.iter().map(String::as_str))) } "."
                    }
                }
                @if let Some((event, to)) = ended.find(|(_, to)| *to < first_bad) {
                    li {
                        (mark(Mark::Past)) "The last time, " (moment(event.from, now)) ": "
                        a href=(event.path) { (text(&event.name)) } ", for "
                        (between(event.from, to)) "."
                    }
                }
            }
        }
    }
}

fn who_knows(handling: &Handling<'_>, form: &Markup, now: Now<'_>) -> Markup {
    html! {
        section.o4 {
            h2 { "Who knows" }
            ul.ev {
                li { b { (handling.sentence(now)) } }
                @for (is_accepted, known) in handling.receivers(now) {
                    li { (mark(if is_accepted { Mark::Up } else { Mark::Unknown })) (known) }
                }
            }
            (form)
        }
    }
}

/// What happened around the incident, newest first.
fn timeline(view: &Incident, form: &Markup, now: Now<'_>) -> Markup {
    const BEFORE_S: i64 = 3_600;
    let episode = &view.episode.status;
    let mut all = vec![(episode.fired_at, format!("Alert {} fired", text(&episode.rule)))];
    if view.first_bad() < episode.fired_at {
        all.push((view.first_bad(), "The failure began".to_owned()));
    }
    if let Some(probe) = view.present().filter(|probe| probe.verdict == Verdict::Down) {
        all.push((probe.since.unwrap_or_default(), "Down: enough probers agree".to_owned()));
    }
    if let Some(at) = episode.cooling_since.filter(|at| Some(*at) != episode.resolved_at) {
        all.push((at, "It got better".to_owned()));
    }
    if let Some(at) = episode.resolved_at {
        all.push((at, "Resolved".to_owned()));
    }
    if let Some(taken) = &episode.acknowledged {
        all.push((taken.at, format!("{} acknowledged it", text(&taken.by))));
    }
    for receiver in &episode.receivers {
        if let Some(at) = receiver.delivered_at {
            let name = text(&receiver.receiver);
            all.push((at, format!("{name} accepted the newest notification")));
        }
    }
    let is_around = |at: Timestamp| {
        at.as_second() > view.first_bad().as_second() - BEFORE_S
            && at <= episode.resolved_at.unwrap_or(now.at)
    };
    for change in view.around.events.iter().filter(|e| e.kind.is_change() && is_around(e.from)) {
        all.push((change.from, format!("Change: {}", text(&change.name))));
    }
    for Object { status: note, .. } in &view.notes {
        all.push((note.at, format!("{}: {}", optional(&note.actor), text(&note.text))));
    }
    all.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    html! {
        section.o5 {
            h2 { "Timeline" }
            (form)
            ol.log.tl { @for (at, what) in &all { li { (clock(*at, now)) span { (what) } } } }
        }
    }
}
