//! The page of a probe: its status, three figures and one chart. While something is wrong, it also
//! says why. All other details are folded.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::Timestamp;
use maud::{Html, html};
use probity_api::why::{AlertStep, Topic, Why};
use probity_api::{
    Alert, Check, Episode, FactKind, Health, HealthState, History, List, Metadata, Object, Outcome,
    Probe, Slo,
};
use probity_proto::alert_source::AlertSource;
use probity_proto::text::{printable, printable_lines};

use super::buttons;
use super::editor::ProbeSource;
use super::figures;
use super::job;
use super::past;
use super::paths;
use super::run_chart::{Source, run_chart};
use super::run_details::{newest_bad, newest_bad_runs};
use super::targets;
use super::why::Steps;
use crate::health::alert_handling::{Handling, is_job, pause, place, source};
use crate::health::outage_cells::failures;
use crate::health::outage_words::for_how_long;
use crate::health::status_badge::{badge, recovery};
use crate::slo::page::outlook;
use crate::ui::blocks::fold;
use crate::ui::charts::{seconds, start_of_data};
use crate::ui::fields::result_area;
use crate::ui::marks::ticks;
use crate::ui::shell::{Head, Section, Site, Tone, document, incident_path, slo_path, target_path};
use crate::ui::surroundings::Surroundings;
use crate::ui::times::{Now, ago, moment};
use crate::ui::words::{between, capitalized, count, duration, optional, text, thousands};

pub use super::past::RANGES;
pub use super::targets::{TargetUptime, shown_targets};

/// What the page of a probe shows.
#[derive(Debug, Clone, Default)]
pub struct ProbePage {
    /// The probe.
    pub probe: Object<Probe>,
    /// The key of the only target that the page shows. `probe` then has only its check.
    pub target: Option<String>,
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
    /// While the probe is recovering: the newest episodes of its namespace.
    pub episodes: List<Episode>,
    /// Background on the probe, such as its incidents and recent deployments.
    pub around: Surroundings,
    /// Whether the browser keeps the history charts that it already shows. This is true for most
    /// live updates of the page. If true, `hours` is empty, and so is `chosen` for a long range.
    pub keeps_history: bool,
    /// The last 90 days, in steps of an hour.
    pub hours: History,
    /// The history of the time range that the viewer has chosen.
    pub chosen: History,
    /// The key of the chosen time range in [`RANGES`]. Empty if the viewer selected a custom range
    /// in a chart.
    pub range: &'static str,
    /// The start and the end of that custom range.
    pub zoom: Option<(Timestamp, Timestamp)>,
    /// The alert rules of the probe's SLOs, if it has no rules of its own.
    pub slo_rules: Vec<AlertStep>,
    /// The uptime of each of several targets, by the name of its check. It is part of the history.
    pub uptimes: BTreeMap<String, TargetUptime>,
}

impl ProbePage {
    /// The objectives that measure the probe.
    pub fn slos(&self) -> impl Iterator<Item = &Object<Slo>> {
        let objectives = self.slos.items.iter().flat_map(Object::with_objectives);
        objectives.filter(|slo| slo.status.probe == self.probe.metadata.name)
    }

    /// Whether an alert is about the probe that this page shows. `source` names the object that the
    /// alert watches. An alert on one of the probe's SLOs also counts.
    fn concerns(&self, source: AlertSource<'_>) -> bool {
        match source {
            AlertSource::Probe { probe, target } => {
                // In a mesh, the alert of another link can stand for one that is not up.
                let may_share =
                    self.probe.status.health.state != HealthState::Up && self.probe.is_mesh();
                probe == self.probe.metadata.name
                    && (may_share || self.target.as_deref().is_none_or(|own| own == target))
            }
            AlertSource::Targets(probe) | AlertSource::Drills(probe) => {
                probe == self.probe.metadata.name
            }
            AlertSource::Slo(name) => self.slos().any(|slo| slo.metadata.name == name),
            AlertSource::Prober(_)
            | AlertSource::Fleet
            | AlertSource::Member(_)
            | AlertSource::Receiver(_)
            | AlertSource::Scenario(_) => false,
        }
    }

    fn own_alerts(&self) -> impl Iterator<Item = &Object<Alert>> {
        self.alerts.items.iter().filter(|alert| self.concerns(source(&alert.metadata).0))
    }

    /// The most urgent alert of the probe.
    fn alert(&self) -> Option<&Alert> {
        self.own_alerts().map(|alert| &alert.status).max_by_key(|alert| Handling::of(alert).tone())
    }

    /// Explains the probe. After a recovery, the result still has the latest failed run.
    fn explain(&self) -> Why {
        let mut active = Vec::from_iter(self.own_alerts());
        active.sort_by_key(|alert| Reverse(Handling::of(&alert.status).tone()));
        let mut alerts = Vec::from_iter(active.into_iter().map(AlertStep::from));
        if alerts.is_empty() {
            let mut episodes = self.episodes.items.iter().map(|episode| &episode.status);
            let latest = episodes.find(|episode| self.concerns(AlertSource::parse(&episode.slo)));
            alerts.extend(latest.map(AlertStep::from));
        }
        if alerts.is_empty() {
            alerts.clone_from(&self.slo_rules);
        }
        let mut why = Why::of_probe(&self.probe, None, alerts);
        if let Some(check) = why.check.as_mut().filter(|check| check.failure.is_none()) {
            check.failure = newest_bad(self.probe.status.checks()).map(|(_, run)| run.clone());
        }
        why
    }
}

/// Builds the page of a probe.
pub fn probe(site: &Site, view: &ProbePage) -> String {
    let (probe, now) = (&view.probe.status, site.now());
    let keeps_chart = view.keeps_history && view.chosen.step_seconds == 0;
    let why = view.explain();
    let mut steps = Steps::of(site, &why);
    // The headline of `describe` names the target that the rows are about.
    if let Some(key) = why.check.as_ref().and_then(|check| check.target.clone())
        && probe.check_count > 1
    {
        steps.evaluation.insert(0, (Topic::Fact(FactKind::Target), key));
    }
    // No probers vote on a job.
    steps.evaluation.retain(|(topic, _)| *topic != Topic::Threshold || !is_job(probe));
    let is_affected = probe.health.state <= HealthState::NoData || view.alert().is_some();
    let gaps = if view.chosen.missing_files > 0 { &view.chosen } else { &view.hours };
    // Live updates match elements by position, so each optional part has a place of its own.
    let main = html! {
        (result_area("result"))
        (buttons::pause_dialog(&site.may, &view.probe.metadata))
        (figures(view, now))
        section #chart .first data-keep[keeps_chart] { @if !keeps_chart { (chart(site, view)) } }
        (of_history(view, "history", || past::gaps(gaps)))
        div {
            @if is_affected {
                section #failure { (steps.latest_failure(site, &why, &view.around.trace_url)) }
            }
        }
        div { @if probe.check_count > 1 { (targets::table(probe, &view.uptimes, now)) } }
        div {
            @let run = newest_bad(probe.checks()).and_then(|(_, run)| run.trace_id.as_deref());
            (crate::probe::recording::section(site, &view.probe, run))
        }
        div { (failures(&view.around, now)) }
        section {
            div {
                @if !is_affected && why.check.as_ref().is_some_and(|one| one.failure.is_some()) {
                    @let failure = steps.failure_details(site, &why, &view.around.trace_url);
                    (fold("Latest failure", &failure))
                }
            }
            div #evaluation { (fold("Alert evaluation", &steps.alert_evaluation())) }
            (details(site, view))
        }
    };
    document(site, &head(site, view), &main)
}

fn figures(view: &ProbePage, now: Now<'_>) -> Html {
    let probe = &view.probe.status;
    let began = start_of_data(&view.hours, view.probe.metadata.created_at);
    let others = match is_job(probe) {
        true => figures::reports(probe, now),
        false => [figures::latency(probe), figures::certificate(probe, now)],
    };
    html! {
        dl.figures {
            (of_history(view, "uptime", || figures::uptime(&view.hours, began, now)))
            @for figure in others { div { (figure) } }
        }
    }
}

/// The folds at the end of the page.
fn details(site: &Site, view: &ProbePage) -> Html {
    let (probe, now) = (&view.probe.status, site.now());
    html! {
        div { (newest_bad_runs(&probe.kind, probe.checks(), &view.around.trace_url, site)) }
        div {
            @if is_job(probe) { (fold("Reports", &job::reports(probe, now))) }
            @else if !site.is_one_host {
                (fold("Probers", &probers(probe.checks(), now)))
            }
            (paths::section(probe.checks(), now))
        }
        div { @if view.slos().next().is_some() { (fold("Error budgets", &budgets(view, now))) } }
        (fold("Definition", &html! { pre { code { (printable_lines(&view.definition)) } } }))
        p.note #origin { (view.source.sentence()) }
    }
}

/// Renders a `<div>` for content that is based on the probe's past runs. Normally `draw` fills the
/// `<div>`. If `view.keeps_history` is true, the `<div>` stays empty, and an attribute tells the
/// browser to keep the old content.
fn of_history(view: &ProbePage, id: &str, draw: impl FnOnce() -> Html) -> Html {
    html! { div id=(id) data-keep[view.keeps_history] { @if !view.keeps_history { (draw()) } } }
}

fn chart(site: &Site, view: &ProbePage) -> Html {
    let now = site.now();
    let chosen = RANGES.into_iter().find(|(word, ..)| *word == view.range);
    let (.., minutes) = chosen.unwrap_or(RANGES[0]);
    let range = match view.zoom {
        Some((from, to)) => seconds(from)..seconds(to.min(now.at)),
        None => seconds(now.at) - 60.0 * minutes as f64..seconds(now.at),
    };
    let Metadata { namespace, name, .. } = &view.probe.metadata;
    let of_target = view.target.as_ref().map(|key| target_path(namespace, name, key) + "&");
    let query = of_target.unwrap_or_else(|| "?".to_owned());
    let pauses = view.around.events.iter().filter(|event| event.is_pause);
    let source = Source {
        pauses: pauses.map(|e| seconds(e.from)..e.to.map_or(f64::INFINITY, seconds)).collect(),
        checks: view.probe.status.checks(),
        history: &view.chosen,
        range,
        began: seconds(start_of_data(&view.chosen, view.probe.metadata.created_at)),
        interval_s: view.around.interval_seconds,
    };
    let events = [paths::marks(source.checks, &source.range), view.around.events.clone()].concat();
    html! {
        div.hh {
            h2 {
                @if is_job(&view.probe.status) { "Runs" } @else { "Latency and runs" }
                @if let Some((from, to)) = view.zoom {
                    " " small { (between(from, to)) " from " (moment(from, now)) }
                } @else if source.began > source.range.start {
                    " " small { "all data so far" }
                }
            }
            span.by role="group" aria-label="Range" {
                @for (word, ..) in RANGES {
                    a href={ (query) "range=" (word) }
                        aria-current=[(word == view.range).then_some("true")] { (word) }
                }
            }
        }
        (run_chart(site, &source, &events))
        (paths::legend(source.checks, &source.range, now))
    }
}

/// The words beside the badge, such as `for 4 min`.
fn status_detail(probe: &Probe, health: &Health, now: Now<'_>) -> String {
    let since = health.since.map(|at| format!("since {}", moment(at, now)));
    let until = health.until.map(|at| format!("until {}", moment(at, now)));
    let detail = match health.state {
        HealthState::Down if probe.check_count > 1 => {
            health.target_count.map(|down| format!("{down} of {} targets", probe.check_count))
        }
        HealthState::Down if is_job(probe) => since,
        HealthState::Down => {
            let outage = health.outage.as_ref();
            outage
                .map(|outage| format!("{} {}", for_how_long(outage, now), place(health)))
                .or(since)
        }
        HealthState::Degraded => Some(text(&health.degradation())),
        HealthState::Recovering => Some(recovery(health, now)),
        HealthState::NoData | HealthState::Pending | HealthState::Other(_) => since,
        HealthState::Up => health.since.map(|at| format!("for {}", between(at, now))),
        HealthState::Maintenance => until,
        HealthState::Paused => match pause(probe) {
            Some(pause) => until.map(|until| format!("{until}, by {}", text(&pause.name))),
            None => until,
        },
    };
    detail.unwrap_or_default()
}

fn head(site: &Site, view: &ProbePage) -> Head {
    let now = site.now();
    let probe = &view.probe.status;
    let mut name = printable(view.probe.metadata.shown_name()).into_owned();
    if let Some(key) = &view.target {
        name += &format!(" ({})", printable(key));
    }
    let alert = view.alert().map(Handling::of);
    let health = &probe.health;
    let mut tone = alert.as_ref().map_or(Tone::Fine, Handling::tone);
    if health.state <= HealthState::NoData {
        tone = tone.max(Tone::Finding);
    }
    let title = format!("{name}: {}", health.state.label());
    let mut head = Head::new(Section::Overview, tone, &title, name);
    head.status = html! { (badge(&health.state)) " " span { (status_detail(probe, health, now)) } };
    head.more = html! {
        @if is_job(probe) { (job::schedule(probe, now)) } @else { (schedule(site, view)) }
        @if let (Some(why), None) = (&probe.nobody, pause(probe)) {
            " No prober runs it: " (text(why)) "."
        }
        @if let Some(zones) = health.uncounted() { " " (capitalized(&text(&zones))) "." }
        @if let (HealthState::Recovering, Some(at)) = (&health.state, health.until) {
            " Its alert closes at " (moment(at, now)) " at the earliest."
        } @else if alert.as_ref().is_some_and(Handling::has_recovered) {
            " An alert about its last failure still fires."
        }
        @if view.source == ProbeSource::LostFile { " " b { (view.source.sentence()) } }
    };
    head.actions = html! {
        div.act {
            @if let Some(path) = view.alert().and_then(incident_path) {
                a href=(path) { "View incident" }
            }
            @if let Some(slo) = view.slos().next() {
                a href=(slo_path(&slo.metadata)) { "SLO" }
            }
            (buttons::buttons(&site.may, &view.probe, view.source, view.version))
        }
    };
    head
}

/// What a probe asks, how often, and when next.
fn schedule(site: &Site, view: &ProbePage) -> Html {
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
fn probers(checks: &[Check], now: Now<'_>) -> Html {
    const SHOWN: usize = 12;
    let voters = || checks.iter().flat_map(|check| &check.probers);
    html! {
        table.t.probers {
            thead { tr { th { "Prober" } th { "Recent runs" } th { "Latest" } } }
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

fn budgets(view: &ProbePage, now: Now<'_>) -> Html {
    html! {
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
