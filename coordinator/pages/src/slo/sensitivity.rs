//! A table of how soon each rule of an SLO would fire, for several bad shares.

use maud::{Html, html};
use probity_api::{Sensitivity, Slo, SmallestOutage, Trigger};

use super::words::counted;
use crate::ui::charts::bar;
use crate::ui::words::{duration, percent, text};

/// The bad shares, in percent, that get a row in the table.
const PERCENTAGES: [f64; 8] = [100.0, 20.0, 5.0, 2.0, 1.0, 0.5, 0.2, 0.05];

pub(super) fn sensitivity(slo: &Slo) -> Html {
    let triggers = Trigger::all(slo, slo);
    let fires = |share: f64| triggers.iter().any(|trigger| trigger.fires_after(share).is_some());
    // One row in which no rule fires is enough.
    let rows = PERCENTAGES.iter().filter(|percentage| fires(*percentage / 100.0)).count() + 1;
    html! {
        section {
            h2 { "Time to notification" small { "by error rate" } }
            table.t.sens {
                thead { tr {
                    th { "Bad " (counted(&slo.unit)) } th { "Time to notification" }
                    @for rule in &slo.rules { th { (text(&rule.name)) } }
                } }
                tbody { @for bad in PERCENTAGES.into_iter().take(rows) { (row(&triggers, bad)) } }
            }
        }
        (smallest_outages(&Sensitivity::of(slo, slo)))
    }
}

fn smallest_outages(sensitivity: &Sensitivity) -> Html {
    let cell = |label: &str, outage: &Option<SmallestOutage>| {
        html! {
            td data-l=(label) {
                @if let Some(outage) = outage {
                    b { (percent(f64::from(outage.bad_ppm) / 1e6)) } " "
                    small {
                        (text(&outage.rule)) ", costs " (percent(outage.spent_ppm as f64 / 1e6))
                        " of the budget"
                    }
                } @else { span.dim { "never" } }
            }
        }
    };
    html! {
        section {
            h2 { "Smallest detected outage" small { "minimum error rate" } }
            table.t {
                thead { tr { th { "Duration" } th { "Page" } th { "Ticket" } } }
                tbody {
                    @for outage in &sensitivity.outages {
                        tr {
                            td { b { (duration(outage.length_seconds)) } }
                            (cell("page", &outage.page)) (cell("ticket", &outage.ticket))
                        }
                    }
                }
            }
        }
    }
}

fn row(triggers: &[Trigger<'_>], percentage: f64) -> Html {
    let times = || triggers.iter().map(|of| (of, of.fires_after(percentage / 100.0)));
    // Show the earliest rule that pages. If none does, show the earliest one that makes a ticket.
    let firing = times().filter_map(|(of, after)| Some((!of.is_urgent(), after?)));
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
            @for (of, after) in times() {
                @let time = after.map_or("never".to_owned(), duration);
                td.nw data-l=(text(&of.rule.name)) {
                    @if after.is_some() && after == first.map(|(_, after)| after) { b { (time) } }
                    @else { span.dim { (time) } }
                }
            }
        }
    }
}
