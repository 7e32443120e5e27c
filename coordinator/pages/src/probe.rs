//! The page of a probe: what is wrong with it, and since when?

mod buttons;
pub(crate) mod job;
mod past;
mod targets;

use std::collections::BTreeMap;

use maud::{Markup, html};
use probity_api::{Alert, Check, History, List, Object, Outcome, Probe, Slo, Verdict};
use probity_proto::alert_source::AlertSource;
use probity_proto::text::printable_lines;

use crate::attention::{Handling, down_word, is_job, outage, pause, place, source};
use crate::charts::start_of_data;
use crate::failures::failures;
use crate::fields::result_area;
use crate::marks::{runs_by_prober, ticks};
use crate::probe_editor::ProbeSource;
use crate::runs::{failure, newest_bad, newest_bad_runs};
use crate::shell::{Head, Section, Site, Tone, document, incident_path, slo_path};
use crate::slo::outlook;
use crate::surroundings::Surroundings;
use crate::times::{Now, ago, moment};
use crate::troubled::failing_check;
use crate::words::{between, capitalized, count, duration, optional, text, thousands};

pub use past::RANGES;
pub use targets::{TargetUptime, shown_targets};

/// What the page of a probe shows.
#[derive(Debug, Clone, Default)]
pub struct ProbePage {
    /// The probe.
    pub probe: Object<Probe>,
    /// Its definition, as YAML.
    pub definition: String,
    /// Where it is changed.
    pub source: ProbeSource,
    /// Identifies its version, for a deletion.
    pub version: i64,
    /// The SLOs of its namespace.
    pub slos: List<Slo>,
    /// All active alerts in the probe's namespace. The page picks out the alerts that are about
    /// this probe.
    pub alerts: List<Alert>,
    /// Background on the probe, such as its incidents and recent deployments.
    pub around: Surroundings,
    /// Whether the browser keeps the history charts that it already shows. This is true for most
    /// live updates of the page. If true, the fields `hours`, `chosen` and `range` are empty.
    pub keeps_history: bool,
    /// The last 90 days, in steps of an hour.
    pub hours: History,
    /// The history of the time range that the viewer has chosen.
    pub chosen: History,
    /// The key of the chosen time range in [`RANGES`]. Empty if the viewer selected a custom range
    /// in a chart.
    pub range: &'static str,
    /// The uptime of each of several targets, by the name of its check. It is part of the history.
    pub uptimes: BTreeMap<String, TargetUptime>,
}

impl ProbePage {
    fn slos(&self) -> impl Iterator<Item = &Object<Slo>> {
        let objectives = self.slos.items.iter().flat_map(Object::with_objectives);
        objectives.filter(|slo| slo.status.probe == self.probe.metadata.name)
    }

    /// Whether an alert is about the probe that this page shows. `source` names the object that the
    /// alert watches. An alert on one of the probe's SLOs also counts.
    fn concerns(&self, source: AlertSource<'_>) -> bool {
        match source {
            AlertSource::Probe { probe, .. }
            | AlertSource::Targets(probe)
            | AlertSource::Drills(probe) => probe == self.probe.metadata.name,
            AlertSource::Slo(name) => self.slos().any(|slo| slo.metadata.name == name),
            AlertSource::Prober(_)
            | AlertSource::Fleet
            | AlertSource::Member(_)
            | AlertSource::Scenario(_) => false,
        }
    }

    /// The most urgent alert of the probe.
    fn alert(&self) -> Option<&Alert> {
        let alerts = self.alerts.items.iter().filter(|a| self.concerns(source(&a.metadata).0));
        alerts.map(|alert| &alert.status).max_by_key(|alert| Handling::of(alert).tone())
    }
}

/// Builds the page of a probe.
pub fn probe(site: &Site, view: &ProbePage) -> String {
    let (probe, now) = (&view.probe.status, site.now());
    let began = start_of_data(&view.hours, view.probe.metadata.created_at);
    let main = html! {
        (result_area("result"))
        (buttons::pause_dialog(&site.may, &view.probe.metadata))
        (of_history(view, "history", || html! {
            (past::uptime(&view.hours, began, now))
            (past::gaps(if view.chosen.missing_files > 0 { &view.chosen } else { &view.hours }))
            (past::chart(&view.chosen, view.range, &view.around.events, began, now))
        }))
        @if probe.check_count > 1 { (targets::table(probe, &view.uptimes, now)) }
        div.half {
            div {
                (newest_bad_runs(&probe.kind, probe.checks(), &view.around.trace_url, site))
                @let run = newest_bad(probe.checks()).and_then(|(_, run)| run.trace_id.as_deref());
                (crate::recording::section(site, &view.probe, run))
                section {
                    h2 { "Definition" }
                    pre { code { (printable_lines(&view.definition)) } }
                    p.note #origin { (view.source.sentence()) }
                }
            }
            div {
                @if is_job(probe) { section { (job::reports(probe, now)) } }
                @else if site.is_one_host {
                    @if probe.check_count == 1 {
                        section {
                            h2 { "Newest runs" }
                            (runs_by_prober(site, failing_check(probe.checks())))
                        }
                    }
                } @else {
                    (probers(probe.checks(), now))
                    (of_history(view, "zones", || past::zone_counts(&view.chosen)))
                }
                (budgets(view, now))
            }
        }
        (failures(&view.around, now))
    };
    document(site, &head(site, view), &main)
}

/// Renders a `<div>` for content that is based on the probe's past runs. Normally `draw` fills the
/// `<div>`. If `view.keeps_history` is true, the `<div>` stays empty, and an attribute tells the
/// browser to keep the old content.
fn of_history(view: &ProbePage, id: &str, draw: impl FnOnce() -> Markup) -> Markup {
    html! { div id=(id) data-keep[view.keeps_history] { @if !view.keeps_history { (draw()) } } }
}

fn head(site: &Site, view: &ProbePage) -> Head {
    let now = site.now();
    let (metadata, probe) = (&view.probe.metadata, &view.probe.status);
    let name = text(metadata.shown_name());
    let alert = view.alert().map(Handling::of);
    let tone = alert.as_ref().map_or(Tone::Fine, Handling::tone);
    let (tone, state, sentence) = match (&probe.verdict, pause(probe)) {
        (_, Some(pause)) => {
            let (until, by) = (moment(pause.end, now), text(&pause.name));
            (tone, "paused", format!("{name} is paused until {until} by maintenance {by}."))
        }
        (Verdict::Up, _) if probe.cut_off().next().is_some() => {
            (tone.max(Tone::Finding), "partly up", format!("{name} fails {}.", place(probe)))
        }
        (Verdict::Up, _) => (
            tone,
            "up",
            format!("{name} has been up for {}.", between(probe.since.unwrap_or_default(), now)),
        ),
        (Verdict::Down, _) => (tone.max(Tone::Finding), down_word(probe), outage(&view.probe, now)),
        _ => (tone.max(Tone::Finding), "unknown", format!("The state of {name} is not known.")),
    };
    let is_waiting = probe.verdict == Verdict::Up || probe.last_reason.is_none();
    let sentence = job::last_report(&name, probe, now).filter(|_| is_waiting).unwrap_or(sentence);
    let title = format!("{name} is {state}");
    let mut head = Head::new(Section::Overview, tone, &title, capitalized(&sentence));
    head.more = html! {
        @if let (Some((_, run)), Verdict::Down) = (newest_bad(probe.checks()), &probe.verdict) {
            @let (step, what) = failure(&probe.kind, run);
            (step) " " (what) ". "
        }
        @if let (Some((_, run)), Verdict::Up) = (newest_bad(probe.checks()), &probe.verdict)
            && Some(run.at) > probe.since
        {
            "A run failed at " (moment(run.at, now)) ". "
        }
        @if let Some(alert) = alert.filter(|alert| alert.tone() > Tone::Fine) {
            @if alert.has_recovered() { "An alert about its last failure still fires. " }
            @else { (alert.sentence(now)) " " }
        }
        @if let (Some(why), None) = (&probe.nobody, pause(probe)) {
            "No prober runs it: " (text(why)) ". "
        }
        @if view.source == ProbeSource::LostFile { b { (view.source.sentence()) } " " }
        @if is_job(probe) { (job::schedule(probe)) } @else {
            (schedule(site, view))
        }
        @if let ([check], 1) = (probe.checks(), probe.check_count)
            && let Some(end) = targets::certificate(check, now)
        {
            " Certificate " (end) "."
        }
    };
    head.actions = html! {
        div.act {
            @if let Some(path) = view.alert().and_then(incident_path) {
                a.btn.one href=(path) { "Open the incident" }
            }
            @if let Some(slo) = view.slos().next() {
                a.btn href=(slo_path(&slo.metadata)) { "SLO" }
            }
            (buttons::buttons(&site.may, &view.probe, view.source, view.version))
        }
    };
    head
}

/// What a probe asks, how often, and when next.
fn schedule(site: &Site, view: &ProbePage) -> Markup {
    let probe = &view.probe.status;
    let now = site.now();
    let voters = probe.checks().iter().flat_map(|check| &check.probers);
    html! {
        @if !probe.target.contains("://") { (text(&probe.kind)) " " }
        (text(&probe.target)) ", every " (duration(view.around.interval_seconds))
        @if !site.is_one_host { " from " (count(probe.prober_count as u64, "prober")) } "."
        @if let Some(at) = voters.filter_map(|voter| voter.next_at).min() {
            " Next run: " @if at > now.at { (ago(at, now)) } @else { "due" } "."
        }
    }
}

/// A table of the probers, each with its newest runs.
fn probers(checks: &[Check], now: Now<'_>) -> Markup {
    const SHOWN: usize = 12;
    let voters = || checks.iter().flat_map(|check| &check.probers);
    html! {
        section {
            h2 { "Probers" }
            table.t.probers {
                thead { tr { th { "Prober" } th { "Newest runs" } th { "Newest" } } }
                tbody {
                    @for voter in voters().take(SHOWN) {
                        tr {
                            td { (text(&voter.prober)) }
                            td { (ticks(voter)) }
                            td {
                                @if voter.last_reason == Some(Outcome::GOOD) {
                                    (duration(voter.last_duration_seconds.unwrap_or(0.0)))
                                } @else {
                                    span.bad-t { (optional(&voter.last_reason).replace('_', " ")) }
                                }
                                @if let Some(at) = voter.last_at { ", " (ago(at, now)) }
                            }
                        }
                    }
                }
            }
            @if voters().count() > SHOWN {
                p.note { "The first " (SHOWN) " of " (thousands(voters().count() as u64)) "." }
            }
        }
    }
}

fn budgets(view: &ProbePage, now: Now<'_>) -> Markup {
    html! {
        @if view.slos().next().is_some() {
            section {
                h2 { "Error budgets" }
                ul.ev {
                    @for slo in view.slos() {
                        li {
                            a href=(slo_path(&slo.metadata)) { (text(&slo.metadata.name)) }
                            ": " (outlook(&slo.status, now))
                        }
                    }
                }
            }
        }
    }
}
