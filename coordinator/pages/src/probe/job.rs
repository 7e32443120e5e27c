//! The parts of a probe's page that only a push check has. A job reports to it, so it has a
//! schedule and deadlines instead of probers.

use maud::{Html, html};
use probity_api::Probe;

use crate::ui::marks::ticks;
use crate::ui::times::{Now, moment, moment_with_age};
use crate::ui::words::text;

/// Says what the figure of the last report cannot.
fn progress(probe: &Probe, now: Now<'_>) -> Option<String> {
    let push = probe.push.as_ref()?;
    match (push.started_at, push.last_report_at) {
        (Some(at), _) => Some(format!("It has been running since {}.", moment(at, now))),
        (None, Some(_)) => None,
        (None, None) => Some("It has not reported yet.".to_owned()),
    }
}

/// The sentences below the headline: the schedule, and what keeps Probity from watching the job.
pub(super) fn schedule(probe: &Probe, now: Now<'_>) -> Html {
    html! {
        @if let Some(problem) = probe.push.as_ref().and_then(|push| push.problem.as_deref()) {
            "Probity cannot watch the job: " (text(problem)) ". "
        }
        "A job reports to this push check: " (text(&probe.target)) "."
        @if let Some(sentence) = progress(probe, now) { " " (sentence) }
    }
}

/// The newest reports, and when the next one is due.
pub(crate) fn reports(probe: &Probe, now: Now<'_>) -> Html {
    let push = probe.push.clone().unwrap_or_default();
    let times = [
        ("Latest", push.last_report_at),
        ("Started", push.started_at),
        ("Next due", push.expected_at),
        ("Late after", push.late_at),
    ];
    html! {
        @for voter in probe.checks().iter().flat_map(|check| &check.probers) { (ticks(voter)) }
        dl.facts {
            @for (name, at) in times {
                @if let Some(at) = at {
                    div { dt { (name) } dd { (moment_with_age(at, now)) } }
                }
            }
        }
    }
}
