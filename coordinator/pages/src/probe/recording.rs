//! Shows what the browser saw in a failed journey.
//!
//! The recording is on a prober, and only operators may see it. So other pages have only a link,
//! which `recording.js` replaces with the content of the recording's own page.

use maud::{Html, html};
use probity_api::{Object, Probe};
use probity_proto::text::printable_lines;
use probity_proto::v1::{Recording, RecordingRequest};

use crate::ui::marks::{Mark, mark};
use crate::ui::shell::{Site, Tone, brand, probe_path, skeleton};
use crate::ui::words::{duration, text};

const TITLE: &str = "Browser recording";

fn path(namespace: &str, probe: &str, run: &str) -> String {
    format!("{}/recordings/{run}", probe_path(namespace, probe))
}

/// The place for the recording of the bad run with the trace id `run`, if the probe is a journey.
pub(crate) fn section(site: &Site, probe: &Object<Probe>, run: Option<&str>) -> Html {
    let Object { metadata, status, .. } = probe;
    if status.kind != "browser" {
        return html! {};
    }
    let Some(run) = run.filter(|run| run.bytes().all(|byte| byte.is_ascii_hexdigit())) else {
        return html! { section hidden {} };
    };
    html! {
        section.o3 {
            h2 { (TITLE) }
            @if site.may.publish.contains(&metadata.namespace) {
                div.recording id={ "recording-" (run) } data-keep {
                    a.awaited href=(path(&metadata.namespace, &metadata.name, run)) {
                        "Open the screenshot and the errors"
                    }
                }
            } @else {
                p.dim { "Only operators can see the screenshot, the console and the requests." }
            }
        }
    }
}

/// Builds the page of a recording. `picture` is its screenshot in Base64.
pub fn recording(
    [style, _]: &[String; 2],
    asked: &RecordingRequest,
    recording: &Recording,
    picture: &str,
) -> String {
    let path = path(&asked.namespace, &asked.probe, &asked.run);
    let at = jiff::Timestamp::from_microsecond(recording.started_at_us).unwrap_or_default();
    let body = html! {
        body.ok {
            header { nav aria-label="Pages" { (brand()) } h1 { (TITLE) } }
            main { section { div.recording {
                @if !picture.is_empty() {
                    a href={ (path) "/screenshot.png" } {
                        img src={ "data:image/png;base64," (picture) } alt="The failed page";
                    }
                }
                (steps(recording))
                pre tabindex="0" { (printable_lines(&recording.error)) }
                (list("Console errors", &recording.console_errors))
                (list("Failed requests", &recording.failed_requests))
                (list("Omissions", &recording.omissions))
                p.note {
                    (text(&recording.check)) " on " (text(&recording.prober)) ", "
                    (at.strftime("%F %T UTC").to_string()) "."
                    @if recording.has_trace {
                        " " a href={ (path) "/trace.zip" } download { "Save the trace" } " for "
                        code { "npx playwright show-trace" } "."
                    }
                }
            } } }
        }
    };
    skeleton(TITLE, Tone::Fine, &html! { link rel="stylesheet" href=(style); }, &body)
}

fn steps(recording: &Recording) -> Html {
    html! {
        ul.ev {
            @for step in &recording.steps {
                li.inner[step.parent.is_some()] {
                    (mark(if step.has_failed { Mark::Down } else { Mark::Up }))
                    (text(&step.title)) " " small { (duration(step.duration_us as f64 / 1e6)) }
                }
            }
        }
    }
}

fn list(title: &str, lines: &[String]) -> Html {
    html! {
        @if !lines.is_empty() {
            h3 { (title) }
            ul.ev { @for line in lines { li { code { (printable_lines(line)) } } } }
        }
    }
}
