//! Describes a probe that is not healthy, for the web pages and `probity top`.

use probity_api::{Check, Outcome, Probe, Verdict, Voter};

use crate::attention::{is_job, pause};
use crate::marks::Mark;
use crate::runs::{failure, newest_bad};
use crate::times::{Now, moment};
use crate::words::{optional, text};

/// Returns the probers of the first target that is down. If no target is down, returns the probers
/// of the first target.
pub(crate) fn failing_check(checks: &[Check]) -> &[Voter] {
    let down = checks.iter().find(|check| check.verdict == Verdict::Down);
    down.or(checks.first()).map_or(&[], |check| &check.probers)
}

pub(crate) fn state_mark(verdict: &Verdict) -> Mark {
    match verdict {
        Verdict::Up => Mark::Up,
        Verdict::Down => Mark::Down,
        Verdict::Unknown | Verdict::Other(_) => Mark::Unknown,
    }
}

/// What is wrong with a probe, in a few words.
pub(crate) fn what(probe: &Probe, now: Now<'_>) -> String {
    if let Some(pause) = pause(probe) {
        return format!("paused until {} by {}", moment(pause.end, now), text(&pause.name));
    }
    if let Some(problem) = probe.push.as_ref().and_then(|push| push.problem.as_deref()) {
        return text(problem);
    }
    if let Some(why) = &probe.nobody {
        return format!("no prober runs it: {}", text(why));
    }
    match newest_bad(probe.checks()).filter(|_| probe.verdict != Verdict::Unknown) {
        Some((_, run)) => {
            let (step, what) = failure(&probe.kind, run);
            format!("{step}: {what}")
        }
        None if probe.last_reason.is_none() && is_job(probe) => "no report yet".to_owned(),
        None if probe.last_reason.is_none() => "no run yet".to_owned(),
        None if probe.last_reason == Some(Outcome::GOOD) && probe.since.is_none() => {
            "good so far, and waits for more runs".to_owned()
        }
        None if probe.last_reason == Some(Outcome::GOOD) => "too few probers report".to_owned(),
        None => optional(&probe.last_reason),
    }
}
