//! The pages of SLOs: how much failure can we still afford?

mod budget;
mod sensitivity;

use maud::{Markup, html};
use probity_api::{Alert, AlertState, List, Metadata, Object, OutageState, Rule, Slo};
use probity_core::alerting::AlertSource;

use crate::attention::{Handling, source};
use crate::marks::{Mark, mark};
use crate::shell::{Head, Section, Site, Tone, document, probe_path};
use crate::surroundings::{EventKind, Spending, Surroundings};
use crate::times::{Now, moment};
use crate::words::{between, duration, names, percent, text};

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
    let of_budget = if slo.status.left() > 0.0 { Tone::Fine } else { Tone::Finding };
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
    /// The history of its budget: the bad runs in each hour.
    pub spending: Spending,
    /// Background that helps to explain failures of the SLO's probe, such as incidents,
    /// maintenances and recent deployments.
    pub around: Surroundings,
}

/// What is left of a budget, and for how long: `31 % left, gone at 03:26`.
pub(crate) fn outlook(slo: &Slo, now: Now<'_>) -> Markup {
    html! {
        @if slo.left() > 0.0 { (percent(slo.left())) " left" } @else { "nothing left" }
        @if let Some(at) = slo.gone_at(now.at) { ", gone at " (moment(at, now)) }
    }
}

/// Builds the page of an SLO.
pub fn slo(site: &Site, view: &SloPage) -> String {
    let (status, now) = (&view.slo.status, site.now());
    let main = html! {
        (budget::budget(status, &view.spending, &view.around, now))
        @if !status.rules.is_empty() {
            (burn_rates(site, status))
            (sensitivity::sensitivity(status))
        }
        @if !view.spending.limits_duration {
            section {
                h2 { "What it does not see" }
                p.prose {
                    b { "Slow answers." } " Each answer within the timeout counts as good. "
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
    let left = format!("{} of the budget is left.", percent(status.left()));
    let sentence = match status.gone_at(now.at) {
        _ if status.no_data => format!("Too much data is missing to evaluate {name}."),
        _ if status.left() <= 0.0 => format!("The budget of {name} is spent."),
        Some(at) => format!("{left} At this rate it is gone at {}.", moment(at, now)),
        None => left,
    };
    let firing: Vec<&str> =
        status.rules.iter().filter(|rule| is_firing(rule)).map(|rule| rule.name.as_str()).collect();
    let judged = (status.window.good + status.window.bad) as f64;
    let mut head = Head::new(Section::Slos, tone(slo, alerts), &name, sentence);
    head.more = html! {
        (name) " asks for " (percent(status.target_ppm as f64 / 1e6)) " good runs over "
        (duration(status.window_seconds))
        @if judged > 0.0 { ", and has " (percent(status.window.good as f64 / judged)) } ". "
        @if !firing.is_empty() {
            "Firing: " (names(firing)) ". "
            @if outage_state(&slo.metadata, alerts) == Some(&OutageState::Recovered) {
                "The runs are good again, and the bad ones have yet to leave the windows."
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
            a.btn href=(probe_path(&slo.metadata.namespace, &status.probe)) {
                "Probe " (text(&status.probe))
            }
        }
    };
    head
}

/// Draws a table of the SLO's alert rules and their burn rates. A burn rate says how fast the error
/// budget is being spent. Each rate appears as a bar, which is half full when the rate equals the
/// rule's limit.
fn burn_rates(site: &Site, slo: &Slo) -> Markup {
    html! {
        section {
            h2 {
                "Burn rates"
                small { "an alert fires when both windows pass the limit in the middle" }
            }
            table.t.rules {
                thead { tr {
                    th { "Rule" } th { "State" } th { "Limit" } th { "Long window" }
                    th { "Short window" }
                } }
                tbody {
                    @for rule in &slo.rules {
                        tr {
                            td { b { (text(&rule.name)) } " " small { (text(&rule.severity)) } }
                            td {
                                (mark(if is_firing(rule) { Mark::Down } else { Mark::Up }))
                                (text(rule.state.as_str()))
                                @if let Some(at) = rule.since { " for " (between(at, site.now())) }
                            }
                            td data-l="limit" { (format!("{:.1}x", rule.burn_rate)) }
                            td { (burn(rule.long_burn, rule.burn_rate, rule.long_seconds)) }
                            td { (burn(rule.short_burn, rule.burn_rate, rule.short_seconds)) }
                        }
                    }
                }
            }
        }
    }
}

fn burn(rate: f64, limit: f64, window_seconds: f64) -> Markup {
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
