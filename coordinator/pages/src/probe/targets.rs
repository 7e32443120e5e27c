//! The table of a probe's targets, each with its uptime and its certificate.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maud::{Html, html};
use probity_api::{Check, HealthReason, HealthState, Probe};
use probity_proto::check::CheckName;
use probity_proto::credentials::hide_in_label;

use super::run_details::{newest_bad, reach};
use crate::health::outage_words::state_age;
use crate::health::status_badge::status_mark;
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::target_path;
use crate::ui::times::Now;
use crate::ui::words::{optional, percent, text, thousands};

const SHOWN: usize = 100;
const COLUMNS: [&str; 6] =
    ["Target", "Duration", "Uptime, 24 h", "Uptime, 30 d", "Certificate", "Latest failure"];

/// The uptime of one target. `None`: there were no runs.
#[derive(Debug, Clone, Copy, Default)]
pub struct TargetUptime {
    /// In the last 24 hours.
    pub day: Option<f64>,
    /// In the last 30 days.
    pub month: Option<f64>,
}

/// The targets in the table. Those that are not up come first.
pub fn shown_targets(probe: &Probe) -> Vec<&Check> {
    let mut checks: Vec<&Check> = probe.checks().iter().collect();
    checks.sort_by(|a, b| a.health.state.cmp(&b.health.state));
    checks.truncate(SHOWN);
    checks
}

/// When the certificate of a target ends: the earliest of those that its probers saw last.
pub(super) fn certificate_end(check: &Check) -> Option<Timestamp> {
    let seen = check
        .probers
        .iter()
        .filter_map(|voter| voter.details.iter().rev().find_map(|run| run.certificate_expires_at));
    seen.min()
}

fn certificate(check: &Check, now: Now<'_>) -> Option<Html> {
    let end = certificate_end(check)?;
    let date = now.format(end, "%-d\u{a0}%b\u{a0}%Y");
    Some(html! { @if end > now.at { "valid until " (date) } @else { b { "expired on " (date) } } })
}

/// Draws the table. If `uptimes` is empty, the browser keeps those that it shows.
pub(super) fn table(probe: &Probe, uptimes: &BTreeMap<String, TargetUptime>, now: Now<'_>) -> Html {
    html! {
        section {
            h2 { "Targets" small { (thousands(probe.check_count as u64)) } }
            table.t.targets {
                thead { tr { @for name in COLUMNS { th { (name) } } } }
                tbody {
                    @for check in shown_targets(probe) {
                        (row(&probe.kind, check, uptimes.get(&check.check), now))
                    }
                }
            }
            @if probe.check_count > SHOWN {
                p.note { "The first " (SHOWN) ". " code { "probity describe probe" } " shows all." }
            }
        }
    }
}

fn row(kind: &str, check: &Check, uptime: Option<&TargetUptime>, now: Now<'_>) -> Html {
    let TargetUptime { day, month } = uptime.copied().unwrap_or_default();
    let name = hide_in_label(&check.check).into_owned();
    html! {
        tr {
            td {
                (mark(check_mark(check)))
                @match CheckName::parse(&name) {
                    Some(CheckName { namespace, probe, target }) => {
                        a href=(target_path(namespace, probe, target)) { (text(&check.target)) }
                        @if kind == "icmp" && target != check.target {
                            " " small { (text(target)) }
                        }
                    }
                    None => (text(&check.target)),
                }
            }
            td.nw { (optional(&state_age(&check.health, now))) }
            @for (id, label, share) in [("day", "24 h", day), ("month", "30 days", month)] {
                td.nw id={ (id) "/" (name) } data-l=(label) data-keep[uptime.is_none()] {
                    (share.map_or("–".to_owned(), percent))
                }
            }
            td data-l="certificate" { (certificate(check, now).unwrap_or_default()) }
            td {
                @if let Some((_, run)) = newest_bad(std::slice::from_ref(check)) {
                    (reach(kind, run))
                }
            }
        }
    }
}

fn check_mark(check: &Check) -> Mark {
    let health = &check.health;
    if health.state == HealthState::Degraded && health.reason == Some(HealthReason::BrokenPath) {
        return Mark::Path;
    }
    status_mark(&health.state)
}
