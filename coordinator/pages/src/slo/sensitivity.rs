//! A table of how soon each rule of an SLO would fire, for several shares of bad runs.

use maud::{Markup, html};
use probity_api::{Rule, Slo};
use probity_proto::severity::is_urgent;

use crate::charts::bar;
use crate::words::{duration, text};

/// The shares of bad runs, in percent, that get a row in the table.
const PERCENTAGES: [f64; 8] = [100.0, 20.0, 5.0, 2.0, 1.0, 0.5, 0.2, 0.05];

/// Returns the seconds until a rule fires if `share` of the runs fail from now on. Returns `None`
/// if that share never makes it fire.
fn fires_after(rule: &Rule, share: f64) -> Option<f64> {
    let seconds = rule.full_outage_fires_after_seconds / share;
    (seconds <= rule.long_seconds * (1.0 + 1e-9)).then_some(seconds)
}

pub(super) fn sensitivity(slo: &Slo) -> Markup {
    let fires = |share: f64| slo.rules.iter().any(|rule| fires_after(rule, share).is_some());
    // One row in which no rule fires is enough.
    let rows = PERCENTAGES.iter().filter(|percentage| fires(*percentage / 100.0)).count() + 1;
    html! {
        section {
            h2 { "When would it notify?" small { "if this share of the runs began to fail" } }
            table.t.sens {
                thead { tr {
                    th { "Bad runs" } th { "Time until somebody is notified" }
                    @for rule in &slo.rules { th { (text(&rule.name)) } }
                } }
                tbody { @for bad in PERCENTAGES.into_iter().take(rows) { (row(slo, bad)) } }
            }
        }
    }
}

fn row(slo: &Slo, percentage: f64) -> Markup {
    let times = || slo.rules.iter().map(|rule| (rule, fires_after(rule, percentage / 100.0)));
    // Show the earliest rule that pages. If none does, show the earliest one that makes a ticket.
    let firing = times().filter_map(|(rule, after)| Some((!is_urgent(&rule.severity), after?)));
    let first = firing.min_by_key(|(can_wait, after)| (*can_wait, *after as u64));
    html! {
        tr {
            td { b { (percentage) "\u{a0}%" } }
            td {
                @match first {
                    // The scale is logarithmic, from a second to 4 days.
                    Some((true, after)) => (bar(after.log10() / 5.6, "ticket")),
                    Some((false, after)) => (bar(after.log10() / 5.6, "page")),
                    None => (bar(1.0, "never")),
                }
            }
            @for (rule, after) in times() {
                @let time = after.map_or("never".to_owned(), duration);
                td.nw data-l=(text(&rule.name)) {
                    @if after.is_some() && after == first.map(|(_, after)| after) { b { (time) } }
                    @else { span.dim { (time) } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn smaller_share_takes_longer_and_one_below_the_limit_never_fires() {
        let full_outage_fires_after_seconds = 52.0;
        let rule =
            Rule { long_seconds: 3_600.0, full_outage_fires_after_seconds, ..Rule::default() };
        let times = [1.0, 0.2, 0.01].map(|share| fires_after(&rule, share));
        assert_eq!(times, [Some(52.0), Some(260.0), None]);
    }
}
