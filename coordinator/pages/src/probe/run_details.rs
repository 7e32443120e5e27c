//! Draws the details of bad runs. The drawings show where a run failed (for example in DNS or TLS),
//! and how the run spent its time.

use maud::{Html, html};
use probity_api::{Check, Outcome, Run, Voter};
use probity_proto::reason::Class;
use probity_proto::run_steps::RunStep;

use crate::ui::marks::{Mark, mark};
use crate::ui::shell::Site;
use crate::ui::times::{Now, clock, date};
use crate::ui::words::{duration, text};

/// The step in which a run failed, and what happened there: `("TCP", "refused")` or
/// `("HTTP", "502")`.
pub(crate) fn failure(kind: &str, run: &Run) -> (&'static str, String) {
    let step = match run.reason {
        Outcome::Known(reason) => reason.step(),
        Outcome::Other(_) => None,
    };
    let label = &*run.reason.to_string();
    let detail = label.split_once('_').map_or(label, |(_, detail)| detail);
    let has = |phase: &str| run.phases.iter().any(|p| p.name == phase);
    let (step, rest) = match step {
        Some(RunStep::Job) => ("Job", detail),
        Some(RunStep::Journey) => {
            let step = run.step.as_ref().map(|step| format!(" at “{}”", text(step)));
            return ("journey", format!("{detail}{}", step.unwrap_or_default()));
        }
        Some(RunStep::Command) => ("command", detail),
        Some(RunStep::Dns) => ("DNS", detail),
        Some(RunStep::Registration) => ("domain", detail),
        Some(RunStep::Connect) if kind == "dns" => ("DNS server", detail),
        Some(RunStep::Connect) if kind == "udp" => ("UDP", detail),
        Some(RunStep::Connect) if matches!(kind, "icmp" | "trace") => ("ping", detail),
        Some(RunStep::Connect) => ("TCP", detail),
        Some(RunStep::StartTls) => ("STARTTLS", detail),
        Some(RunStep::Tls) => ("TLS", detail),
        Some(RunStep::Ping) => ("ping", detail),
        Some(RunStep::Grpc) => ("gRPC", detail),
        Some(RunStep::WebSocket) => ("WebSocket", detail),
        Some(RunStep::Request) => ("request", detail),
        Some(RunStep::Response) => ("response", detail),
        Some(RunStep::Body) => ("body", detail),
        // A connection can break in any step. Blame the step after the last complete one.
        Some(RunStep::Connection) if !has("request") && !has("first_byte") => ("TCP", label),
        Some(RunStep::Connection) | None if kind.starts_with("http") => ("HTTP", label),
        Some(RunStep::Connection) | None => ("response", label),
    };
    match run.http_status {
        Some(status) => (step, status.to_string()),
        None => (step, text(&rest.replace('_', " "))),
    }
}

/// Returns the steps that a bad run completed, such as `DNS` and `TCP`. Each step comes with its
/// duration in seconds. `failed` names the step at which the run failed.
fn passed<'a>(run: &'a Run, failed: &'a str) -> impl Iterator<Item = (&'static str, f64)> + 'a {
    let steps = run.phases.iter().filter_map(move |phase| {
        let name = match phase.name.as_str() {
            "resolve" => "DNS",
            "connect" if matches!(failed, "DNS server" | "UDP") => return None,
            "connect" => "TCP",
            "tls" => "TLS",
            _ => return None,
        };
        Some((name, phase.duration_seconds))
    });
    steps.take_while(move |(name, _)| *name != failed)
}

/// Renders a one-line summary of a bad run: the steps that succeeded, and then the step that
/// failed. For example: `DNS`, `TCP`, `HTTP 502`.
pub(crate) fn reach(kind: &str, run: &Run) -> Html {
    let (failed, what) = failure(kind, run);
    html! {
        ol.reach aria-label="Request phases" {
            @for (step, _) in passed(run, failed) { li { (step) } }
            li.x { (mark(Mark::Down)) (failed) " " (what) }
        }
    }
}

/// Draws the steps of a run up to the failed one, each with its duration. The drawing is as wide as
/// the page.
pub(crate) fn ladder(kind: &str, run: &Run) -> Html {
    let (failed, what) = failure(kind, run);
    html! {
        ol.ladder aria-label="Request phases" {
            @for (step, seconds) in passed(run, failed) {
                li { b { (step) } span { (duration(seconds)) } }
            }
            li.x { b { (failed) } span {
                (what)
                // A job has a duration only if it reports its start.
                @if run.duration_seconds > 0.0 { " after " (duration(run.duration_seconds)) }
            } }
        }
    }
}

/// Returns the newest bad run in any of the `checks`, together with the prober that made the run.
/// Only runs with recorded details count.
pub(crate) fn newest_bad(checks: &[Check]) -> Option<(&Voter, &Run)> {
    bad_runs(checks).into_iter().next()
}

/// The bad runs that have recorded details, each with its prober, newest first.
fn bad_runs(checks: &[Check]) -> Vec<(&Voter, &Run)> {
    let voters = checks.iter().flat_map(|check| &check.probers);
    let runs = voters.flat_map(|voter| voter.details.iter().map(move |run| (voter, run)));
    let mut bad: Vec<_> = runs.filter(|(_, run)| run.reason.class() == Class::Bad).collect();
    bad.sort_by_key(|(_, run)| std::cmp::Reverse(run.at));
    bad
}

/// Draws the newest bad runs with their details. Each run is a bar that is split into phases, and
/// all bars share one scale.
pub(crate) fn newest_bad_runs(kind: &str, checks: &[Check], trace_url: &str, site: &Site) -> Html {
    const SHOWN: usize = 8;
    let now = site.now();
    let mut bad = bad_runs(checks);
    // Only the first run of an outage traces the network path, so keep that run in the list.
    if let Some(traced) = bad.iter().position(|(_, run)| run.path.is_some()) {
        bad.swap(traced.min(SHOWN - 1), traced);
    }
    let shown = &bad[..bad.len().min(SHOWN)];
    let longest = shown.iter().map(|(_, run)| run.duration_seconds).fold(1e-6, f64::max);
    if shown.is_empty() {
        return html! {};
    }
    html! {
        details.fold {
            summary { "Latest bad runs" }
            @for (i, (voter, run)) in shown.iter().enumerate() {
                details open[i == 0] {
                    summary.run data-row {
                        @if now.at.as_second() - run.at.as_second() < 86_400 {
                            (clock(run.at, now))
                        } @else { (date(run.at, now)) }
                        span { @if !site.is_one_host { (text(&voter.prober)) } }
                        span.bad-t { (failure(kind, run).1) }
                        (bar(run, longest))
                        span.num {
                            @if run.duration_seconds > 0.0 { (duration(run.duration_seconds)) }
                        }
                    }
                    (details(run, trace_url, now))
                }
            }
        }
    }
}

/// Draws a bad run as a horizontal bar, with one part for each phase, such as connecting. An X at
/// the end marks the moment of failure. `longest` sets the scale: it is the duration of the longest
/// run shown, in seconds.
fn bar(run: &Run, longest: f64) -> Html {
    // The rest of the width is for the cross.
    let x = |seconds: f64| format!("{:.2}%", seconds / longest * 92.0);
    html! {
        svg.fall height="16" role="img" aria-label=(duration(run.duration_seconds)) {
            @for phase in &run.phases {
                rect class=(phase_class(&phase.name)) x=(x(phase.start_seconds)) y="3"
                    width=(x(phase.duration_seconds)) height="10" {}
            }
            svg x=(x(run.duration_seconds)) y="3" width="14" height="10" {
                path.cross d="M4 1l8 8m0-8l-8 8" {}
            }
        }
    }
}

/// The CSS class of a phase, which gives the phase the same colour in all drawings.
fn phase_class(name: &str) -> String {
    let known = probity_proto::run_steps::PHASES.iter().position(|phase| *phase == name);
    format!("ph{}", known.unwrap_or(3))
}

/// Each run has a trace id, so it is left out unless there is a sign of an exporter.
pub(crate) fn trace_link(run: &Run, trace_url: &str) -> Option<Html> {
    let id = run.trace_id.as_deref().filter(|_| run.sampled || !trace_url.is_empty())?;
    // The trace id comes from a prober and could be any text, so only hex digits go into a link.
    if trace_url.is_empty() || !id.bytes().all(|b| b.is_ascii_hexdigit()) {
        return Some(html! { code { (text(id)) } });
    }
    Some(html! { a href=(trace_url.replace("{traceId}", id)) { (id) } })
}

fn details(run: &Run, trace_url: &str, now: Now<'_>) -> Html {
    html! {
        div.detail {
            ul.legend {
                @for phase in &run.phases {
                    li {
                        i.sw.(phase_class(&phase.name)) {}
                        (phase.name.replace('_', " ")) " " b { (duration(phase.duration_seconds)) }
                    }
                }
            }
            dl.kv {
                @if let Some(message) = &run.message { dt { "Error" } dd { (text(message)) } }
                @if let Some(output) = &run.output {
                    dt { "Output" }
                    dd { @for line in output.lines() { div { (text(line)) } } }
                }
                @if let Some(peer) = &run.peer { dt { "Peer" } dd { (text(peer)) } }
                @if let Some(at) = run.certificate_expires_at {
                    dt { "Certificate" }
                    dd {
                        @if at > run.at { "valid until " } @else { "expired on " }
                        (now.format(at, "%-d %b %Y"))
                    }
                }
                @if let Some(path) = &run.path {
                    dt { "Path" }
                    dd { @for hop in path.split(", ") { div { (text(hop)) } } }
                }
                @if let Some(link) = trace_link(run, trace_url) {
                    dt { "Trace" }
                    dd { (link) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use probity_api::Phase;
    use probity_proto::v1::Reason;

    use super::*;

    #[test]
    fn trace_id_is_shown_only_with_an_exporter() {
        let run = Run { trace_id: Some("4bf9".to_owned()), ..Run::default() };

        assert!(trace_link(&run, "").is_none());
        assert!(trace_link(&Run { sampled: true, ..run }, "").is_some());
    }

    #[test]
    fn reach_names_the_steps_before_the_failed_one() {
        let phase = |name: &str| Phase { name: name.to_owned(), ..Phase::default() };
        let run = Run {
            reason: Reason::StatusMismatch.into(),
            message: Some("IPv6: status 502, want 200-299".to_owned()),
            http_status: Some(502),
            phases: ["resolve", "connect", "tls", "request"].map(phase).into(),
            ..Run::default()
        };
        let drawn = reach("http", &run).into_string();
        for part in ["<li>DNS</li><li>TCP</li><li>TLS</li><li class=\"x\">", "HTTP 502"] {
            assert!(drawn.contains(part), "{part} is not in {drawn}");
        }
        let run = Run { reason: Reason::ConnectionReset.into(), http_status: None, ..run };
        assert_eq!(failure("http", &run), ("HTTP", "connection reset".to_owned()));
        let run = Run { reason: Reason::ConnectRefused.into(), ..run };
        let drawn = reach("http", &run).into_string();
        assert!(
            drawn.contains("<li>DNS</li><li class=\"x\">") && drawn.contains("TCP refused"),
            "{drawn}"
        );
    }
}
