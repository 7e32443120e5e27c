//! The pages of SLOs: how much failure can we still afford?

use maud::{Markup, html};
use probity_core::alerting::AlertSource;

use crate::attention::{Handling, source};
use crate::marks::{Mark, mark};
use crate::shell::{Head, Section, Site, Tone, document, probe_path};
use crate::view::{Alert, List, Metadata, Object, Rule, Slo};
use crate::words::{between, duration, names, percent, text, thousands};

fn is_firing(rule: &Rule) -> bool {
    rule.state == "firing"
}

/// The most urgent alert of an SLO.
fn alert<'a>(slo: &Metadata, alerts: &'a List<Alert>) -> Option<Handling<'a>> {
    let is_of_slo = |alert: &&Object<Alert>| {
        alert.metadata.namespace == slo.namespace
            && source(&alert.metadata).0 == AlertSource::Slo(&slo.name)
    };
    let of_slo = alerts.items.iter().filter(is_of_slo).map(|alert| Handling::of(&alert.status));
    of_slo.max_by_key(Handling::tone)
}

/// How much attention an SLO needs.
pub(crate) fn tone(slo: &Object<Slo>, alerts: &List<Alert>) -> Tone {
    let of_budget = if slo.status.left() > 0.0 { Tone::Fine } else { Tone::Finding };
    alert(&slo.metadata, alerts).map_or(of_budget, |alert| alert.tone().max(of_budget))
}

/// Builds the page of an SLO. `alerts` are those of its namespace that are not inactive.
pub fn slo(site: &Site, slo: &Object<Slo>, alerts: &List<Alert>) -> String {
    let (name, status) = (text(&slo.metadata.name), &slo.status);
    let sentence = match status.left() {
        _ if status.no_data => format!("Too much data of {name} is missing to judge."),
        left if left <= 0.0 => format!("The budget of {name} is spent."),
        left => format!("{} of the budget of {name} is left.", percent(left)),
    };
    let firing: Vec<&str> =
        status.rules.iter().filter(|rule| is_firing(rule)).map(|rule| rule.name.as_str()).collect();
    let mut head = Head::new(Section::Slos, tone(slo, alerts), &name, sentence);
    head.more = html! {
        @if !firing.is_empty() {
            "It burns too fast: " (names(firing)) " fires. "
            @if let Some(alert) = alert(&slo.metadata, alerts) { (alert.sentence(site.now())) " " }
        }
        "The objective is " (percent(status.target_ppm as f64 / 1e6)) " good runs over "
        (duration(status.window_seconds)) "."
    };
    head.actions = html! {
        p.act {
            a.btn href=(probe_path(&slo.metadata.namespace, &status.probe)) {
                "Probe " (text(&status.probe))
            }
        }
    };
    let main = html! {
        section.first {
            h2 {
                "Budget left"
                small { "enough for " (duration(status.budget.left_seconds)) " of a full outage" }
            }
            (budget(status))
            p.note {
                (thousands(status.window.bad)) " bad and " (thousands(status.window.good))
                " good runs in the window"
                @if status.window.excluded > 0 {
                    "; maintenance excludes " (thousands(status.window.excluded))
                }
                "."
            }
        }
        (burn_rates(site, status))
        (detection(status))
    };
    document(site, &head, &main)
}

/// The part of the budget that is left, as a bar.
fn budget(slo: &Slo) -> Markup {
    let left = slo.left().clamp(0.0, 1.0);
    let label = format!("{} left", percent(left));
    html! {
        svg.bb height="18" role="img" aria-label=(label) {
            rect.track width="100%" height="18" {}
            rect.under width=(format!("{:.2}%", left * 100.0)) height="18" {}
        }
    }
}

/// Burn rates beside their limits. The limit is always in the middle.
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
                                (text(&rule.state)) " for " (between(rule.since, site.now()))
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
    // The limit is in the middle, and four times the limit is at the end.
    let share = rate / limit.max(1e-9);
    let width = if share <= 1.0 { share * 50.0 } else { (50.0 + share.log2() * 25.0).min(100.0) };
    let class = if share >= 1.0 { "over" } else { "under" };
    let text = format!("{rate:.1}x in {}", duration(window_seconds));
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

/// How long a full outage lasts until each rule notifies.
fn detection(slo: &Slo) -> Markup {
    html! {
        section {
            h2 { "When would it notify?" small { "if everything failed from now on" } }
            table.t.narrow {
                thead { tr { th { "Rule" } th { "After" } } }
                tbody {
                    @for rule in &slo.rules {
                        tr {
                            td { (text(&rule.name)) }
                            td data-l="after" {
                                @match rule.full_outage_fires_after_seconds {
                                    Some(seconds) => (duration(seconds)),
                                    None => { b.warn-t { "never" } }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}
