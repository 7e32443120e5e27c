//! Judges the expectations that have a time limit: detection and page count from the step's
//! injection, and recovery from its undo.

use probity_proto::times::measured;
use probity_proto::units::format_duration;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;
use probity_proto::verdict_line::VerdictLine;

use super::case::{Case, Line, MARGIN_US};
use super::receivers::Receivers;
use super::{failover, recovery, rehearsed, siblings, stays_up, steady};
use crate::alerting::HasSource;
use crate::alerting::conditions::probe_alerts;
use crate::alerting::forecast::reach;
use crate::alerting::muting::holds;
use crate::gameday::clocks::{self, Clock};
use crate::gameday::measure::sightings::reading_of;
use crate::gameday::measure::{partial_errors, step_runs};
use crate::gameday::readings;
use crate::gameday::readings::external;
use crate::slo;
use crate::state::State;
use crate::state::facts::Moment;

pub(super) fn lines(case: &Case<'_>, expect: &Expect) -> Vec<Line> {
    let mut lines = Vec::new();
    let (kind, what, recovery_us) = match expect {
        Expect::Verdict(e) => {
            if e.within_us > 0 {
                lines.push(reaches(case, e));
                if e.verdict() == Verdict::Up && !case.was(Reading::Bad) {
                    return lines;
                }
            }
            (MeasuredKind::Recovery, "recovered after undo", e.recovers_within_us)
        }
        Expect::Alert(e) => {
            if e.fires_within_us > 0 {
                lines.push(unless_hastened(case, paged(case, e)));
            }
            (MeasuredKind::Resolution, "resolved after undo", e.resolves_within_us)
        }
        Expect::Budget(_) | Expect::Move(_) | Expect::Ready(_) | Expect::Promql(_) => return lines,
    };
    if recovery_us > 0 {
        let member = relieving_member(case);
        let undone = member.as_ref().unwrap_or(&case.clock).undone;
        let had_outage = recovery::had_outage(case);
        let mut line = if had_outage && recovery::applies(case) {
            recovery::after_undo(case, case.line(kind, what), undone, recovery_us)
        } else {
            recovered(case, case.line(kind, what), undone, recovery_us)
        };
        if let Some(member) = member.filter(|_| !line.measured.unknown) {
            line.measured.note = format!("from the undo of {}", member.name);
        }
        let absent = if case.is_about_runs {
            "there was no lasting outage to end"
        } else {
            "the alert did not fire"
        };
        if !had_outage && !line.measured.unknown {
            line.measured.note = absent.to_owned();
            line.measured.set_miss(Miss::NeverBegan);
        }
        // An outage that did not begin in time has no end to wait for.
        let is_awaited = had_outage || lines.iter().all(|onset| onset.is_open);
        lines.push(match is_awaited || case.doubt().is_some() {
            true => Line { is_open: line.is_open && is_awaited, ..line },
            false => missed(line, absent.to_owned()).with_miss(Miss::NeverBegan),
        });
    }
    lines
}

/// The member of a parallel step that was undone last during the outage. The recovery counts from
/// there, because a harmless member that lasts longer would hide a slow recovery.
fn relieving_member<'a>(case: &Case<'a>) -> Option<Clock<'a>> {
    let outage = case.first(Reading::Bad)?.at_us..=case.recovery()?.at_us;
    let members = case.plan.steps[case.clock.entries.clone()].iter();
    let members = members.filter(|step| !step.group.is_empty() && step.group == case.clock.name);
    let all = members.flat_map(|member| clocks::of_step(case.state, case.plan, &member.name));
    all.filter(|clock| outage.contains(&clock.undone.at_us)).max_by_key(|clock| clock.undone.at_us)
}

fn missed(mut line: Line, note: String) -> Line {
    line.measured.unknown = false;
    line.judged(false, "never", note).open_if(false)
}

/// Measures the time from `from` to `event`.
fn time(
    case: &Case<'_>,
    mut line: Line,
    from: Moment,
    event: Option<&Sighting>,
    within_us: u64,
) -> Line {
    line.measured.within_us = within_us;
    let limit_us = from.at_us.saturating_add_unsigned(within_us);
    if let Some(event) = event {
        line.measured.measured_us = (event.at_us - from.at_us).max(0);
        line.measured.error_us = from.clock_error_us + event.clock_error_us;
        let is_in_time = event.at_us <= limit_us;
        let was_blind = case.first(Reading::Unknown).is_some_and(|s| s.at_us < limit_us);
        return match case.doubt().filter(|_| was_blind && !is_in_time) {
            Some(doubt) => line.unknown(doubt),
            None => line.judged(is_in_time, "", String::new()),
        };
    }
    let has_time = case.state.now() <= limit_us.saturating_add(MARGIN_US);
    match (case.doubt(), case.is_current() && (has_time || !case.is_reported(limit_us))) {
        (Some(doubt), is_open) => line.unknown(doubt).open_if(is_open),
        (None, true) if has_time || case.day.abort_asked => {
            line.unknown("its time was not over".to_owned()).open_if(true)
        }
        (None, is_open) => missed(line, String::new()).open_if(is_open),
    }
}

/// Like [`time`], for an event that the injection must have caused.
fn onset(case: &Case<'_>, line: Line, event: Option<&Sighting>, within_us: u64) -> Line {
    let injected = case.clock.injected;
    let line = time(case, line, injected, event, within_us);
    let is_earlier = |bad: &Sighting| {
        let error_us = bad.clock_error_us + injected.clock_error_us;
        bad.at_us.saturating_add_unsigned(error_us) + MARGIN_US < injected.at_us
    };
    let was_there = case.reading_at(case.clock.ordered_us) == Reading::Bad
        || case
            .first(Reading::Bad)
            .is_some_and(|s| s.log_time_us > case.clock.ordered_us && is_earlier(s));
    if was_there {
        return line.unknown("the outage began before the injection".to_owned()).open_if(false);
    }
    if line.measured.ok && case.is_outage_unrelated() {
        let (probe, step) = (case.probe.unwrap_or(case.subject), case.clock.name);
        return line.unknown(format!("{probe} failed only after the undo of step {step}"));
    }
    if line.measured.ok
        && let Some(doubt) = siblings::doubt(case)
    {
        return line.unknown(doubt);
    }
    line
}

/// Measures how soon after the injection a probe is up again, without the help of the undo.
fn fails_over(case: &Case<'_>, line: Line, within_us: u64) -> Line {
    if recovery::applies(case) {
        return recovery::after_injection(case, line, within_us);
    }
    if !case.was(Reading::Bad) {
        return stays_up::line(case, None);
    }
    let line = recovered(case, line, case.clock.injected, within_us);
    let outage = case.recovery().map(|back| case.clock.ordered_us..back.at_us);
    failover::unless_undone(case, line, outage.as_slice())
}

/// Measures how soon after the injection a probe has the expected verdict.
fn reaches(case: &Case<'_>, e: &VerdictExpectation) -> Line {
    let reading = readings::of_verdict(e.verdict());
    let line = case.verdict_line(VerdictLine::Reaches(e.verdict()));
    match reading {
        Reading::Unknown => time(case, line, case.clock.injected, case.first(reading), e.within_us),
        Reading::Good => fails_over(case, line, e.within_us),
        Reading::Bad => {
            let line = case.line(MeasuredKind::Detection, "detected after injection");
            let mut line = onset(case, line, case.first(Reading::Bad), e.within_us);
            if !case.was(Reading::Bad) && !line.measured.unknown {
                line.measured.note = steady::counts(case);
            }
            line
        }
    }
}

/// Measures how soon the receivers accepted the alert. Before that, no person has been paged.
fn paged(case: &Case<'_>, expected: &AlertExpectation) -> Line {
    let within_us = expected.fires_within_us;
    if let Some(note) = rehearsed::suppressed(case) {
        let line = case.line(MeasuredKind::Detection, "fired after injection");
        let mut line = onset(case, line, case.first(Reading::Bad), within_us);
        if !line.measured.unknown {
            line.measured.note = note;
        }
        return line;
    }
    let receivers = Receivers::of(case, expected);
    let page = receivers.page();
    let line = case.line(MeasuredKind::Paged, "paged after injection");
    let mut line = onset(case, line, page.as_ref(), within_us);
    if !line.measured.unknown {
        line.measured.note = match page {
            Some(_) => rehearsed::diverted(case)
                .or_else(|| external::reported_note(case.plan, case.subject))
                .or_else(|| receivers.note())
                .unwrap_or_else(|| predicted_note(case.state, &case.plan.namespace, case.subject)),
            None => receivers.note().unwrap_or_else(|| why_not_paged(case)),
        };
    }
    line.is_open |= receivers.awaits_route();
    line
}

/// Failures from before the step count towards burn rates and recurrences. So an alert can meet a
/// limit that it would miss in a first outage.
fn unless_hastened(case: &Case<'_>, line: Line) -> Line {
    if !line.measured.ok {
        return line;
    }
    match least_time_to_fire_us(case) {
        Some(least_us) if least_us > line.measured.within_us && has_failed_before(case) => line
            .unknown(format!(
                "{} fired early because of failures before step {}; without them it needs at \
                 least {}",
                case.subject,
                case.clock.name,
                measured(least_us as f64 / 1e6)
            )),
        Some(_) | None => line,
    }
}

/// The shortest time in which the errors of this step alone can fire the alert.
fn least_time_to_fire_us(case: &Case<'_>) -> Option<u64> {
    let namespace = &case.plan.namespace;
    let full_us = predicted_us(case.state, namespace, case.subject)?;
    let least_us = full_us.saturating_sub(case.interval_us());
    let (name, _) = case.subject.split_once('/')?;
    let errors = partial_errors::of_step(case.day, case.probe?, &case.clock);
    Some(match errors.zip(slo::find(case.state, namespace, name)) {
        // Random errors can come twice as fast as their average.
        Some((errors, _)) => least_us.max(least_us * 50 / u64::from(errors.percent.max(1))),
        None => least_us,
    })
}

fn has_failed_before(case: &Case<'_>) -> bool {
    let Some(probe) = case.probe else { return false };
    let accounts = case.day.accounts.iter().filter(|account| account.probe == probe);
    accounts.flat_map(|account| &account.start).any(|start| start.bad > 0)
        || step_runs::of_probe(case.day, probe, 0..case.clock.entries.start)
            .any(|runs| runs.bad + runs.slow > 0)
}

/// Measures the end of the step's last outage.
fn recovered(case: &Case<'_>, line: Line, from: Moment, within_us: u64) -> Line {
    let event = case.recovery();
    let mut line = time(case, line, from, event, within_us);
    let tenths = |us: i64| format_duration(us.max(0) as u64 / 100_000 * 100_000);
    let undone_us = case.clock.undone.at_us;
    match event {
        _ if line.measured.unknown => {}
        // The outage may have come back in runs that are missing.
        Some(event) if event.at_us < undone_us => match case.doubt() {
            Some(doubt) => return line.unknown(doubt),
            None => {
                line.measured.note = format!("{} before the undo", tenths(undone_us - event.at_us));
            }
        },
        // The limit is missed, but the report should say by how much.
        None if case.was(Reading::Bad) => {
            let watched_us = case.state.now().min(case.clock.until_us) - undone_us;
            line.measured.note = format!("not over {} after the undo", tenths(watched_us));
            if case.sightings().any(|s| s.at_us > undone_us && reading_of(s) == Some(Reading::Good))
            {
                line.measured.note += "; it ended, but began again";
            }
            line.is_open = case.is_current();
        }
        Some(_) | None => {}
    }
    line
}

/// Explains why an expected alert paged no person.
fn why_not_paged(case: &Case<'_>) -> String {
    let (state, namespace, alert) = (case.state, &case.plan.namespace, case.subject);
    if !case.was(Reading::Bad) {
        return format!("{alert} did not fire");
    }
    if let Some(why) = external::why_unreported(case.plan, alert) {
        return why;
    }
    let episode = state.episodes.iter().find(|e| {
        case.covers(e.fired_at_us)
            && e.namespace == *namespace
            && e.source().alert_name(&e.rule) == alert
    });
    if let Some(hold) = episode.and_then(|e| holds::of_episode(state, e).into_iter().next()) {
        return format!("{alert} fired, but was suppressed: {hold}");
    }
    match reach::obstacle_of(state, namespace, alert) {
        Some(obstacle) => format!("{alert} fired, but no receiver accepted it: {obstacle}"),
        None => format!("{alert} fired, but was not delivered in time"),
    }
}

/// Predicts how long an alert takes to fire in a full outage.
pub(crate) fn predicted_us(state: &State, namespace: &str, alert: &str) -> Option<u64> {
    let (name, rule) = alert.split_once('/')?;
    let of_slo = || {
        let (_, spec) = slo::find(state, namespace, name)?;
        let policy = slo::policy::of(state, namespace, spec)?;
        let rule = policy.rules.iter().find(|r| r.name == rule)?;
        let kind = probity_proto::ResourceKind::Probe.name();
        let probe = state.resources.get(&crate::resource_key(kind, namespace, &spec.probe));
        let fires_us =
            slo::detection_time::with_evidence_us(spec, rule, &policy, probe, state.probers.len());
        Some(fires_us + slo::delay_us(state, namespace, name, spec))
    };
    of_slo().or_else(|| probe_alerts::predicted_us(state, namespace, name, rule))
}

/// That time as a note, such as "theory 8.6 s".
pub(crate) fn predicted_note(state: &State, namespace: &str, alert: &str) -> String {
    let tenths = |us: u64| format!("predicted {}.{} s", us / 1_000_000, us / 100_000 % 10);
    predicted_us(state, namespace, alert).map_or_else(String::new, tenths)
}
