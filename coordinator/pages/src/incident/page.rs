//! The page of an incident, to which the notifications link. It shows what to do, which zones are
//! affected, the cause, and which receivers were notified. The page has to help a person who reads
//! it on a phone at 3 am.

use maud::{Html, html};
use probity_api::why::{AlertStep, Topic, Why};
use probity_api::{AlertState, Object};
use probity_proto::alert_source::AlertSource;

use super::advice::advice;
use super::affected::affected;
use super::head::head;
use super::looks::looks;
use super::timeline::timeline;
pub use super::view::{Affected, Incident, Link};
use crate::health::alert_handling::{Handling, acknowledge_button, is_job};
use crate::health::outage_words::length;
use crate::probe::job::reports;
use crate::probe::problem_summary::failing_check;
use crate::probe::run_details::{ladder, newest_bad, newest_bad_runs};
use crate::probe::why::Steps;
use crate::slo::page::outlook;
use crate::ui::blocks::{figure, fold};
use crate::ui::charts::{Axis, lane, readout, start_of_data, strip};
use crate::ui::controls::{note_form, silence_form};
use crate::ui::marks::{Mark, mark, runs_by_prober};
use crate::ui::shell::{Site, document, probe_path, slo_path};
use crate::ui::times::{Now, moment};
use crate::ui::words::{between, count, duration, names, percent, text, thousands, zone_name};

/// Builds the page of an incident.
pub fn incident(site: &Site, view: &Incident) -> String {
    let now = site.now();
    let handling = Handling::of_incident(&view.whole.status);
    let buttons = buttons(site, view);
    let mut head = head(view, &handling, now);
    head.actions = html! { p.act { (buttons) } };
    let why = explain(view);
    let mut steps = Steps::of(site, &why);
    // The next section has the notifications of all alerts of the incident.
    steps.evaluation.retain(|(topic, _)| *topic != Topic::Notification);
    // No probers vote on a job.
    let has_job = view.probe.as_ref().is_some_and(|probe| is_job(&probe.status));
    steps.evaluation.retain(|(topic, _)| *topic != Topic::Threshold || !has_job);
    let main = html! {
        (affected(&view.affected, view.affected_more))
        div.inc {
            div {
                // Live updates match elements by position. The hidden placeholder keeps the later
                // sections in place, so text typed into their forms is not lost.
                @if view.is_over() { section hidden {} } @else { (advice(view)) }
                (cause(site, view, &why, &steps))
                (recording(site, view))
                (timeline(site, view, &note_form(&site.may, &view.whole)))
            }
            div {
                (figures(view, now))
                @if view.probe.is_some() { (for_whom(site, view)) } @else { section hidden {} }
                (who_knows(&handling, &silence_form(&site.may, &view.whole.status), now))
                section.o6 {
                    (fold("Alerts", &html! {
                        (alerts(&view.whole.status))
                        (steps.alert_evaluation())
                    }))
                    @if let Some(probe) = view.present() {
                        (newest_bad_runs(&probe.kind, probe.checks(), &view.around.trace_url, site))
                    }
                }
            }
        }
        // On a phone, this bar stays within reach of the thumb, and the head has no buttons.
        div.bar { (buttons) }
    };
    document(site, &head, &main)
}

/// Renders the section "Zones", which shows the locations that the incident affects. While the
/// problem lasts, the section shows each prober's newest runs. Then it shows each zone's bad runs
/// over time. It does not sum them, because a step of the history can include another failure.
fn for_whom(site: &Site, view: &Incident) -> Html {
    let now = site.now();
    let title = if site.is_one_host { "Runs" } else { "Zones" };
    let created = view.probe.as_ref().and_then(|probe| probe.metadata.created_at);
    let mut axis = Axis::of(&view.history, start_of_data(&view.history, created), now);
    axis.add_outages(&view.history);
    axis.add_events(&view.around.events, now);
    let zones = html! {
        @for zone in &view.history.zones {
            @let shares = zone.bad_shares();
            @let value = html! { (readout("", &shares, percent)) " error rate" };
            @let name = if site.is_one_host { "All runs".to_owned() } else { zone_name(zone) };
            (lane(&html! { (name) }, &strip(&shares, axis.shown, 0.01, 20, &name), &value))
        }
    };
    html! {
        section.first.o2 {
            @if let Some(probe) = view.present().filter(|probe| is_job(probe)) {
                h2 { "Reports" }
                (reports(probe, now))
            } @else if let Some(probe) = view.present() {
                h2 { (title) }
                (runs_by_prober(site, failing_check(view.checks(probe))))
                @let interval = duration(view.around.interval_seconds);
                p.note { "A run every " (interval) ", latest last." }
            } @else {
                @let bad = view.outage().map(|outage| outage.bad_runs).filter(|bad| *bad > 0);
                h2 { (title) @if let Some(bad) = bad { small { (count(bad, "bad run")) } } }
                (axis.draw(now, "", &zones))
            }
        }
    }
}

/// Shows the newest bad run of a journey. After the outage, it shows the run of the alert.
fn recording(site: &Site, view: &Incident) -> Html {
    let Some(probe) = &view.probe else { return html! {} };
    let newest = view.present().and_then(|probe| newest_bad(view.checks(probe)));
    let newest = newest.map(|(_, run)| run).filter(|run| run.at >= view.began());
    let run = newest.map_or(&view.episode.status.trace_id, |run| &run.trace_id);
    crate::probe::recording::section(site, probe, run.as_deref())
}

/// The size of the incident. The headline has its length.
fn figures(view: &Incident, now: Now<'_>) -> Html {
    let opened = view.whole.status.opened_at;
    html! {
        dl.figures.o2 {
            @if let Some(outage) = view.outage() {
                @let all = html! {
                    "of " (thousands(outage.bad_runs + outage.good_runs)) " in this outage"
                };
                @let kinds =
                    [("Failed runs", outage.failed_runs()), ("Slow runs", outage.slow_runs)];
                @for (name, runs) in kinds.into_iter().filter(|(_, runs)| *runs > 0) {
                    div { (figure(name, &html! { (thousands(runs)) }, &all)) }
                }
            }
            @if view.began() < opened {
                @let delay = html! { (between(view.began(), opened)) };
                div { (figure("Time to alert", &delay, &html! {})) }
            }
            @if let Some(cost) = cost(view, now) { div { (cost) } }
        }
    }
}

/// The share of the error budget that the incident has spent.
fn cost(view: &Incident, now: Now<'_>) -> Option<Html> {
    let (slo, spending) = view.slo.as_ref()?;
    let mut costs = spending.costs(&view.around, now.at).into_iter();
    let own = costs.find(|(event, _)| event.incidents.contains(&view.number()));
    let share = match own {
        Some((_, bad)) if !slo.status.budget.unknown => percent(bad * spending.share_of_count),
        Some(_) | None => "–".to_owned(),
    };
    let note = html! {
        a href=(slo_path(&slo.metadata)) { (text(&slo.metadata.name)) } ": "
        (outlook(&slo.status, now))
    };
    Some(figure("Budget impact", &html! { (share) }, &note))
}

/// Lists the alerts of an incident.
fn alerts(incident: &probity_api::Incident) -> Html {
    const SHOWN: usize = 10;
    let shown = &incident.alerts[..incident.alerts.len().min(SHOWN)];
    html! {
        ul.ev {
            @for Object { status, .. } in shown {
                li {
                    (text(&status.slo)) "/" (text(&status.rule)) " "
                    small { (text(&status.severity)) ", " (text(status.shown_state())) }
                }
            }
        }
        @if incident.alert_count > shown.len() {
            p.note { "And " (thousands((incident.alert_count - shown.len()) as u64)) " more." }
        }
    }
}

fn buttons(site: &Site, view: &Incident) -> Html {
    let incident = &view.whole.status;
    // The viewer may have a role in only one of the incident's namespaces.
    let unhandled = incident.alerts.iter().find(|Object { metadata, status, .. }| {
        status.state != AlertState::Resolved
            && !status.budget_recovering
            && status.acknowledged.is_none()
            && site.may.publish.contains(&metadata.namespace)
    });
    html! {
        @if incident.state != AlertState::Resolved
            && let Some(Object { metadata, status, .. }) = unhandled
        {
            @let source = AlertSource::parse(&status.slo);
            (acknowledge_button(&site.may, &metadata.namespace, source, &status.rule, false))
        }
        @for link in &view.links { a.btn href=(link.url) { (text(&link.name)) } }
        @if let Some(Object { metadata, .. }) = &view.probe {
            a.btn href=(probe_path(&metadata.namespace, &metadata.name)) { "Open probe" }
        }
    }
}

/// Explains the page's alert. Once the problem is over, the probe's runs say nothing about it.
fn explain(view: &Incident) -> Why {
    let episode = &view.episode.status;
    let step = AlertStep { holds: view.whole.status.held_by.clone(), ..AlertStep::from(episode) };
    let Some(probe) = &view.probe else { return Why::of_alerts(vec![step]) };
    // The page is about all targets of the probe, like its headline.
    let whole = view.whole.status.outage_of(&probe.metadata.namespace, &probe.metadata.name);
    let why = Why::of_alerts(vec![AlertStep { outage: whole.cloned().or(step.outage), ..step }]);
    if view.is_over() {
        return why;
    }
    let source = AlertSource::parse(&episode.slo);
    let target = if let AlertSource::Probe { target, .. } = source { target } else { "" };
    let mut why = why.with_probe(probe, Some(target).filter(|key| !key.is_empty()));
    if let Some(check) = &mut why.check {
        check.health.outage = None;
    }
    why
}

fn cause(site: &Site, view: &Incident, why: &Why, steps: &Steps) -> Html {
    let now = site.now();
    let (began, fine) = (view.began(), &view.around.fine_neighbours);
    let bad =
        view.present().and_then(|probe| Some((&probe.kind, newest_bad(view.checks(probe))?.1)));
    let bad = bad.filter(|(_, run)| run.at >= began);
    // A game day also watches probes that it does not break.
    let failures = view.around.failures().filter(|event| !event.incidents.is_empty());
    let mut ended = failures.filter_map(|event| Some((event, event.to?)));
    let explanation = view.episode.status.explanation.as_ref();
    let second_looks = explanation.map_or(&[][..], |words| &words.second_looks);
    html! {
        section #failure .o3 {
            (steps.latest_failure(site, why, &view.around.trace_url))
            @if let Some((kind, run)) = bad { (ladder(kind, run)) }
            (looks(second_looks, now))
            ul.ev {
                @if bad.is_some() && !fine.is_empty() {
                    li {
                        (mark(Mark::Up)) "Still fine at the same address: "
                        b { (names(fine.iter().map(String::as_str))) } "."
                    }
                }
                @if let Some((event, to)) = ended.find(|(e, to)| e.from < began && *to < began) {
                    li {
                        (mark(Mark::Past)) "The last time, " (moment(event.from, now)) ": "
                        a href=(event.path) { (text(&event.name)) } ", for "
                        (event.outage.as_ref().map_or_else(|| between(event.from, to), length)) "."
                    }
                }
            }
        }
    }
}

fn who_knows(handling: &Handling<'_>, form: &Html, now: Now<'_>) -> Html {
    html! {
        section.o4 {
            h2 { "Notifications" }
            ul.ev {
                li { b { (handling.sentence(now)) } }
                @for (is_accepted, known) in handling.receivers(now) {
                    li { (mark(if is_accepted { Mark::Up } else { Mark::Unknown })) (known) }
                }
            }
            (form)
            p.note { a href="/alerting" { "Silences and receivers" } }
        }
    }
}
