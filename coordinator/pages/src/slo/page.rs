//! The pages of SLOs: how much failure can we still afford?

use maud::{Html, html};
use probity_api::{
    Alert, AlertState, Compliance, List, Metadata, Object, OutageState, Rule, Slo, SloUnit,
};
use probity_proto::alert_source::AlertSource;

use super::budget;
use super::periods;
pub use super::periods::slo_report;
use super::sensitivity;
use super::words::{counted, exact_percent, goal, left_share, measures, window};
use crate::health::alert_handling::{Handling, source};
use crate::ui::blocks::fold;
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::{Head, Section, Site, Tone, document, probe_path, slo_path};
use crate::ui::surroundings::{EventKind, Spending, Surroundings};
use crate::ui::times::{Now, moment};
use crate::ui::words::{between, duration, names, percent, text};

fn is_firing(rule: &Rule) -> bool {
    rule.state == AlertState::Firing
}

fn alerts_of<'a>(slo: &Metadata, alerts: &'a List<Alert>) -> impl Iterator<Item = &'a Alert> {
    let is_of_slo = move |alert: &&Object<Alert>| {
        alert.metadata.namespace == slo.namespace
            && source(&alert.metadata).0 == AlertSource::Slo(&slo.name)
    };
    alerts.items.iter().filter(is_of_slo).map(|alert| &alert.status)
}

/// The most urgent alert of an SLO.
fn alert<'a>(slo: &Metadata, alerts: &'a List<Alert>) -> Option<Handling<'a>> {
    alerts_of(slo, alerts).map(Handling::of).max_by_key(Handling::tone)
}

/// What the newest runs say about the firing burn-rate alerts of an SLO. All of them watch the same
/// runs.
pub(crate) fn outage_state<'a>(slo: &Metadata, alerts: &'a List<Alert>) -> Option<&'a OutageState> {
    let mut firing = alerts_of(slo, alerts).filter(|alert| alert.state == AlertState::Firing);
    firing.find_map(|alert| Some(&alert.outage.as_ref()?.state))
}

/// How much attention an SLO needs.
pub(crate) fn tone(slo: &Object<Slo>, alerts: &List<Alert>) -> Tone {
    let has_finding = slo.status.is_spent() || slo.status.source_error.is_some();
    let of_budget = if has_finding { Tone::Finding } else { Tone::Fine };
    alert(&slo.metadata, alerts).map_or(of_budget, |alert| alert.tone().max(of_budget))
}

/// What the page of an SLO shows.
#[derive(Debug, Clone, Default)]
pub struct SloPage {
    /// The SLO.
    pub slo: Object<Slo>,
    /// All active alerts in the SLO's namespace. The page picks out the alerts that are about this
    /// SLO.
    pub alerts: List<Alert>,
    /// The history of its budget: the failures in each hour.
    pub spending: Spending,
    /// Background that helps to explain failures of the SLO's probe, such as incidents,
    /// maintenances and recent deployments.
    pub around: Surroundings,
    /// The periods of the SLO and of its other objectives.
    pub periods: List<Compliance>,
}

/// The words after the time at which an estimated budget is gone.
fn earliest(slo: &Slo) -> &'static str {
    if slo.budget.estimated { " at the earliest" } else { "" }
}

/// What is left of a budget, and for how long: `31 % left, gone at 03:26`.
pub(crate) fn outlook(slo: &Slo, now: Now<'_>) -> Html {
    html! {
        @match slo.left() {
            None => "not known",
            Some(left) if left > 0.0 => { (left_share(slo)) " left" }
            Some(_) if slo.budget.estimated => "possibly nothing left",
            Some(_) => "nothing left",
        }
        @if let Some(at) = slo.gone_at(now.at) {
            ", gone at " (moment(at, now)) (earliest(slo))
        }
    }
}

/// Builds the page of an SLO.
pub fn slo(site: &Site, view: &SloPage) -> String {
    let (status, now) = (&view.slo.status, site.now());
    let main = html! {
        @if status.unit != SloUnit::Composite && !status.budget.unknown {
            (budget::budget(status, &view.spending, &view.around, now))
        }
        @if !status.objectives.is_empty() { (objectives(status, now)) }
        @if !status.rules.is_empty() {
            (burn_rates(site, status))
            @if status.unit != SloUnit::Composite { (sensitivity::sensitivity(status)) }
        }
        (periods::of_slo(&view.slo.metadata, &view.periods))
        div { (budget_note(view)) }
        @if !status.probe.is_empty() && !view.spending.limits_duration {
            section {
                h2 { "Limitations" }
                p.prose {
                    b { "Slow responses." } " Each response within the timeout counts as good. "
                    code { "maxDuration" } " in the source of the good runs sets a limit."
                }
            }
        }
    };
    document(site, &head(view, now), &main)
}

fn head(view: &SloPage, now: Now<'_>) -> Head {
    let SloPage { slo, alerts, around, .. } = view;
    let (name, status) = (text(&slo.metadata.name), &slo.status);
    let sentence = match (status.left(), status.gone_at(now.at)) {
        _ if status.no_data => format!("Too much data is missing or wrong to evaluate {name}."),
        (None, _) => format!("The budget of {name} is not known."),
        _ if status.is_spent() && status.budget.estimated => {
            format!("The budget of {name} may be spent.")
        }
        _ if status.is_spent() => format!("The budget of {name} is spent."),
        (Some(_), None) => format!("{name} has {} of its budget left.", left_share(status)),
        (Some(_), Some(at)) => format!(
            "{name} has {} of its budget left. At this rate it is gone at {}{}.",
            left_share(status),
            moment(at, now),
            earliest(status)
        ),
    };
    let firing: Vec<&str> =
        status.rules.iter().filter(|rule| is_firing(rule)).map(|rule| rule.name.as_str()).collect();
    let mut head = Head::new(Section::Slos, tone(slo, alerts), &name, sentence);
    head.more = html! {
        (about(&name, status, now))
        @if !firing.is_empty() {
            "Firing: " (names(firing)) ". "
            @if outage_state(&slo.metadata, alerts) == Some(&OutageState::Recovered) {
                "The failures have ended, and have yet to leave the windows."
            } @else if let Some(alert) = alert(&slo.metadata, alerts) { (alert.sentence(now)) }
        }
    };
    head.actions = html! {
        p.act {
            @if let Some(open) = around.failures().find(|event| event.is_open()) {
                a.btn.one href=(open.path) {
                    "Open the "
                    @if open.kind == EventKind::GameDay { "game day" } @else { "incident" }
                }
            }
            @if !status.probe.is_empty() {
                a.btn href=(probe_path(&slo.metadata.namespace, &status.probe)) {
                    "Open probe " (text(&status.probe))
                }
            }
        }
    };
    head
}

/// Explains why budget is left although the page also shows a result below the objective.
fn budget_note(view: &SloPage) -> Html {
    let slo = &view.slo.status;
    if slo.no_data || slo.left().is_none() || slo.is_spent() {
        return html! {};
    }
    let achieved = slo.amounts.as_ref().and_then(|amounts| amounts.good_share());
    let is_below = achieved.is_some_and(|share| share * 1e6 < f64::from(slo.target_ppm));
    let is_below = is_below && slo.unit != SloUnit::Composite;
    if !is_below && !periods::is_missed_so_far(&view.slo.metadata, &view.periods) {
        return html! {};
    }
    let reason = html! {
        p.prose {
            "A result covers only the time with data, up to now. "
            "The budget is sized for the whole window, so some of it is left."
        }
    };
    fold("Result below the objective, but budget left", &reason)
}

/// Says what an SLO asks for, what it has, and what is wrong with its data.
fn about(name: &str, slo: &Slo, now: Now<'_>) -> Html {
    let passed = slo.period.as_ref().map(|period| now.at.duration_since(period.start));
    let passed_seconds = passed.map_or(slo.window_seconds, |passed| passed.as_secs_f64());
    let has = slo.amounts.as_ref().and_then(|amounts| amounts.good_share());
    html! {
        @if slo.unit == SloUnit::Composite {
            (name) " is the weighted sum of its objectives, " (window(slo))
        } @else {
            (name) " asks for " (exact_percent(slo.target_ppm)) " good " (counted(&slo.unit)) " "
            (window(slo))
            @if let Some(has) = has.filter(|_| !slo.budget.unknown) {
                ", and has " @if slo.budget.estimated { "about " }
                (exact_percent((has * 1e6) as u32))
            }
        }
        ". "
        @if let Some(ppm) = slo.progress_ppm {
            "The past is being read: " (percent(ppm as f64 / 1e6)) " is done. "
        } @else if let Some(covered) = slo.covered_seconds.filter(|s| *s < 0.995 * passed_seconds) {
            "There is data for only " (duration(covered)) ". "
        }
        @if let Some(error) = &slo.source_error {
            "No data: " (text(error)) ". "
        } @else if let Some(why) = slo.stale.as_ref().filter(|_| slo.progress_ppm.is_none()) {
            "Recent failures may be missing: " (text(why)) ". "
        }
        @if let Some(warning) = &slo.warning { "Warning: " (text(warning)) ". " }
        @if slo.group.is_some() { "It counts " (text(&slo.measures())) ". " }
        @for description in [&slo.description, &slo.service_description].into_iter().flatten() {
            (text(description.trim_end().trim_end_matches('.'))) ". "
        }
    }
}

/// Lists the further objectives of an SLO, or all those of a composite.
fn objectives(slo: &Slo, now: Now<'_>) -> Html {
    let is_composite = slo.unit == SloUnit::Composite;
    html! {
        section.first[is_composite] {
            h2 {
                @if is_composite { "Objectives" }
                @else if slo.objectives.iter().all(|o| o.status.group.is_some()) { "Groups" }
                @else { "Other objectives" }
            }
            table.t {
                thead { tr {
                    th { "Name" } th { "Indicator" } th { "Objective" }
                    @if is_composite { th { "Weight" } }
                    th { "Budget" }
                } }
                tbody {
                    @for objective in &slo.objectives {
                        @let Object { metadata, status, .. } = objective;
                        tr {
                            td { a href=(slo_path(metadata)) data-row { (text(&metadata.name)) } }
                            td data-l="indicator" { (measures(objective)) }
                            td { (goal(status)) }
                            @if let Some(weight) = status.weight {
                                td data-l="weight" { (weight) }
                            }
                            td.top { (outlook(status, now)) }
                        }
                    }
                }
            }
        }
    }
}

/// Draws a table of the SLO's alert rules and their burn rates. A burn rate says how fast the error
/// budget is being spent. Each rate appears as a bar, which is half full when the rate equals the
/// rule's limit.
fn burn_rates(site: &Site, slo: &Slo) -> Html {
    let quiet = if slo.stale.is_some() { Mark::Unknown } else { Mark::Up };
    html! {
        section {
            h2 {
                "Burn rates"
                small { "an alert fires when both windows exceed the threshold" }
            }
            table.t.rules {
                thead { tr {
                    th { "Rule" } th { "Status" } th { "Threshold" } th { "Long window" }
                    th { "Short window" }
                } }
                tbody {
                    @for rule in &slo.rules {
                        tr {
                            td { b { (text(&rule.name)) } " " small { (text(&rule.severity)) } }
                            td {
                                (mark(if is_firing(rule) { Mark::Down } else { quiet }))
                                (text(rule.state.as_str()))
                                @if let Some(at) = rule.since { " for " (between(at, site.now())) }
                            }
                            td data-l="threshold" {
                                (format!("{:.1}x", rule.burn_rate))
                                @if rule.for_seconds > 0.0 { " for " (duration(rule.for_seconds)) }
                            }
                            @if !rule.burn_unknown {
                                td { (burn(rule.long_burn, rule.burn_rate, rule.long_seconds)) }
                                td { (burn(rule.short_burn, rule.burn_rate, rule.short_seconds)) }
                            } @else {
                                td colspan="2" { "no data" }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn burn(rate: f64, limit: f64, window_seconds: f64) -> Html {
    // The scale is logarithmic, from a hundredth of the limit to a hundred times the limit.
    let share = rate / limit.max(1e-9);
    let width = 50.0 + 25.0 * share.clamp(0.01, 100.0).log10();
    let class = if share >= 1.0 { "over" } else { "under" };
    let text = format!("{rate:.*}x in {}", usize::from(rate < 100.0), duration(window_seconds));
    html! {
        div.bbx {
            svg.bb height="12" role="img" aria-label=(text) {
                rect.track width="100%" y="3" height="6" {}
                rect class=(class) width=(format!("{width:.1}%")) y="3" height="6" {}
                line x1="50%" x2="50%" y2="12" {}
            }
            span { (text) }
        }
    }
}
