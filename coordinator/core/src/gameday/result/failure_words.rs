//! Says what has happened instead of each missed expectation, for the reason of a result.

use probity_proto::last_release::sentences;
use probity_proto::times::{between, exact, measured};
use probity_proto::v1::*;
use probity_proto::verdict_line::{VerdictLine, word};
use probity_proto::zone;

use crate::gameday::measure::tracks;
use crate::state::{Rule, State};

/// Describes an outage that only the undo has ended.
pub(in crate::gameday) const NOT_BACK: &str = "not back while the fault was active";

/// Describes the lines of a report that failed. A text names its step if another step has the same
/// expectation.
pub(in crate::gameday) fn describe_failures(
    state: &State,
    lines: &[Measured],
    has_failed: impl Fn(&Measured) -> bool,
) -> Vec<String> {
    let with_step = |m: &Measured| {
        let is_twin = |o: &Measured| o.what == m.what && o.subject == m.subject && o.step != m.step;
        if lines.iter().any(is_twin) && m.kind() != MeasuredKind::Check {
            return format!("step {}: {}", m.step, describe(m));
        }
        describe(m)
    };
    let mut failed = Vec::from_iter(lines.iter().filter(|m| has_failed(m)).cloned());
    if !state.follows(Rule::TypedFacts) {
        failed.iter_mut().for_each(sentences::type_line);
    }
    failed.iter().map(with_step).collect()
}

fn describe(m: &Measured) -> String {
    let Measured { subject, text, note, limit, step, .. } = m;
    let within = exact(m.within_us);
    let miss = m.miss();
    let is_late = m.measured_us > m.within_us as i64;
    match m.kind() {
        MeasuredKind::Unspecified | MeasuredKind::Undisturbed => m.what.clone(),
        MeasuredKind::Detection if subject.contains('/') => {
            format!("{subject} did not fire within {within}")
        }
        MeasuredKind::Detection => format!("{subject} was not detected as down within {within}"),
        MeasuredKind::Paged => format!("{subject} did not page within {within}"),
        MeasuredKind::Recovery if miss == Miss::NeverBegan => {
            format!("{subject} had no lasting outage to recover from")
        }
        MeasuredKind::Resolution if miss == Miss::NeverBegan => {
            format!("{subject} did not fire, so it could not resolve")
        }
        MeasuredKind::Recovery => format!("{subject} did not recover within {within}"),
        MeasuredKind::Resolution => format!("{subject} did not resolve within {within}"),
        MeasuredKind::Move => format!("{subject} did not move within {within}"),
        MeasuredKind::Ready if text.is_empty() => {
            format!("the pods of {subject} were not ready within {within}")
        }
        MeasuredKind::Ready => format!("only {text} pods of {subject} were ready after {within}"),
        MeasuredKind::Promql => format!("{subject} was {text} (expected {limit})"),
        MeasuredKind::NeverFires => format!("{subject} fired"),
        MeasuredKind::Budget => format!("{subject} spent {text} of its budget (limit {limit})"),
        MeasuredKind::SteadyState => format!("not steady at the end: {note}"),
        MeasuredKind::Check if note.is_empty() => format!("check {step} ended with {text}"),
        MeasuredKind::Check => format!("{note} (check {step})"),
        MeasuredKind::Outage => {
            let time = describe_length(m);
            let limit = if is_late { format!(" (limit {within})") } else { String::new() };
            let how =
                if miss == Miss::NotBack { format!(", and {NOT_BACK}") } else { String::new() };
            let Some(PartialErrors { percent, length_us }) = &m.partial_errors else {
                let what = if m.delay() == Delay::None { "was down" } else { "gave no response" };
                return format!("{subject} {what} for {time}{limit}{how}");
            };
            let errors = format!("{percent}% errors for {}", measured(*length_us as f64 / 1e6));
            format!("{subject} had {errors}, counted as an outage of {time}{limit}{how}")
        }
        MeasuredKind::Verdict if miss == Miss::NotBack => format!("{subject} was {NOT_BACK}"),
        MeasuredKind::Verdict => describe_verdict(m),
    }
}

fn describe_verdict(m: &Measured) -> String {
    let Measured { subject, text, limit, .. } = m;
    match VerdictLine::of(m) {
        Some(VerdictLine::Reaches(verdict)) => {
            format!("{subject} was not {} within {}", word(verdict), exact(m.within_us))
        }
        _ if m.miss() == Miss::ErrorRate => format!("{subject} had {text} (limit {limit})"),
        Some(VerdictLine::Stays(Verdict::Up)) if !m.failing_zones.is_empty() => {
            let zones = Vec::from_iter(m.failing_zones.iter().map(|name| zone::shown(name)));
            let noun = if zones.len() == 1 { "zone" } else { "zones" };
            format!("{subject} did not stay up in {noun} {}", zones.join(", "))
        }
        Some(VerdictLine::Stays(verdict)) => format!("{subject} did not stay {}", word(verdict)),
        Some(VerdictLine::MustSurvive) => format!("{subject} did not survive"),
        Some(VerdictLine::MustRecover) => format!("{subject} did not recover"),
        Some(VerdictLine::ShareOfErrors | VerdictLine::IsExplored) | None => m.what.clone(),
    }
}

fn describe_length(m: &Measured) -> String {
    match m.bounds {
        _ if !m.text.is_empty() => m.text.clone(),
        Some(TimeBounds { least_us, greatest_us }) if tracks::is_sparse(m.interval_us) => {
            between(least_us as f64 / 1e6, Some(greatest_us as f64 / 1e6))
        }
        Some(_) | None => measured(m.measured_us as f64 / 1e6),
    }
}
