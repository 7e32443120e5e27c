//! The expectations of a game day that 0.1.0 has begun, and that therefore has no evidence.
//!
//! These rules pass expectations without evidence, so no new game day uses them. They stay for
//! stored data (rule R16): a game day that has ended in the last entries of a log must end with the
//! same result when they are applied again.

use probity_proto::percent;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;
use probity_proto::verdict_line::{VerdictLine, word};

use super::judge;
use crate::gameday::measure::conditions::verdict_of_probe;
use crate::state::State;
use crate::state::facts::Moment;

/// The minimum time between undoing a game day's faults and the deadline for its expectations.
///
/// The deadline normally comes from the time limits in the expectations. But the expectation "this
/// alert never fires" has no time limit. Without a minimum, the game day could stop watching that
/// alert too soon.
pub(in crate::gameday) const SETTLE_US: i64 = 2 * 1_000_000;

/// Returns the deadline for the recovery after a game day's faults are undone. The plan's
/// expectations set time limits for an alert to fire or resolve, and for a probe to be up again.
/// The deadline is the time of the undo plus the longest of these limits.
pub(crate) fn settle_by(day: &GameDayRecord, plan: &GameDayPlan) -> i64 {
    let within = |e: &Expectation| match &e.expect {
        Some(Expect::Alert(e)) => e.resolves_within_us.max(e.fires_within_us),
        Some(Expect::Verdict(e)) => e.recovers_within_us,
        Some(Expect::Budget(_) | Expect::Move(_) | Expect::Ready(_) | Expect::Promql(_)) | None => {
            0
        }
    };
    day.undone_at_us + plan.expect.iter().map(within).max().unwrap_or(0) as i64
}

/// How long a game day keeps waiting after an expectation's time limit has passed. An event may
/// have happened in time, while the prober's message about it is still on its way.
const MARGIN_US: i64 = 1_000_000;

/// Whether the game day can stop waiting: each expected event has happened, or its time limit has
/// passed.
pub(crate) fn settled(state: &State, day: &GameDayRecord, plan: &GameDayPlan, now: i64) -> bool {
    // If the alert did not fire within its time after the injection, the expectation has failed. Do
    // not wait for the events that should have followed.
    let too_late = |fired_at_us: i64, within_us: u64| {
        within_us > 0 && fired_at_us == 0 && now > day.injected_at_us + within_us as i64 + MARGIN_US
    };
    let decided = |e: &Expectation, p: &ExpectationProgress| match &e.expect {
        // Only the end of the game day shows that the alert never fired.
        Some(Expect::Alert(e)) if e.never => false,
        Some(Expect::Alert(e)) => {
            let happened = (e.fires_within_us == 0 || p.fired_at_us != 0)
                && (e.resolves_within_us == 0 || p.recovered_at_us != 0);
            happened || too_late(p.fired_at_us, e.fires_within_us)
        }
        Some(Expect::Verdict(e)) => {
            let recovered = || {
                p.recovered_at_us != 0
                    && verdict_of_probe(state, &plan.namespace, &e.probe) == Verdict::Up
            };
            let happened = (e.within_us == 0 || p.fired_at_us != 0)
                && (e.recovers_within_us == 0 || recovered());
            happened || too_late(p.fired_at_us, e.within_us)
        }
        Some(Expect::Budget(_) | Expect::Move(_) | Expect::Ready(_) | Expect::Promql(_)) | None => {
            true
        }
    };
    plan.expect.iter().zip(&day.progress).all(|(e, p)| decided(e, p))
        || now >= day.deadline_us + MARGIN_US
}

/// The lines of the report. All steps share one clock.
pub(in crate::gameday) fn measure(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> Vec<Measured> {
    let injected = Moment { at_us: day.injected_at_us, clock_error_us: day.injected_error_us };
    let undone = Moment { at_us: day.undone_at_us, clock_error_us: day.undone_error_us };
    let fact = |what: String, ok: bool, text: &str| Measured {
        what,
        ok,
        text: text.to_owned(),
        ..Measured::default()
    };
    let mut lines = Vec::new();
    for (expectation, p) in plan.expect.iter().zip(&day.progress) {
        let fired = Moment { at_us: p.fired_at_us, clock_error_us: p.fired_error_us };
        let over = Moment { at_us: p.recovered_at_us, clock_error_us: p.recovered_error_us };
        let onset = |what, within_us| between(what, within_us, day, injected, fired);
        let end = |what, within_us| between(what, within_us, day, undone, over);
        match &expectation.expect {
            Some(Expect::Verdict(e)) if e.within_us == 0 && e.recovers_within_us == 0 => {
                let now = verdict_of_probe(state, &plan.namespace, &e.probe);
                let broke = e.verdict() == Verdict::Up && p.fired_at_us != 0;
                let what = VerdictLine::Stays(e.verdict()).what(&e.probe);
                let text = if broke { "was down" } else { word(now) };
                lines.push((4, Some(fact(what, !broke && now == e.verdict(), text))));
            }
            Some(Expect::Verdict(e)) => {
                lines.push((0, onset("detected after injection", e.within_us)));
                lines.push((2, end("recovered after undo", e.recovers_within_us)));
            }
            Some(Expect::Alert(e)) if e.never => {
                let (what, ok) = (format!("{} never fires", e.alert), p.fired_at_us == 0);
                lines.push((4, Some(fact(what, ok, if ok { "did not fire" } else { "fired" }))));
            }
            Some(Expect::Alert(e)) => {
                let note = judge::predicted_note(state, &plan.namespace, &e.alert);
                let paged = onset("paged after injection", e.fires_within_us);
                lines.push((1, paged.map(|paged| Measured { note, ..paged })));
                lines.push((3, end("resolved after undo", e.resolves_within_us)));
            }
            Some(Expect::Budget(e)) => {
                let line = day.budgets.iter().find(|b| b.slo == e.slo).map(|spent| {
                    let ppm = spent.end_ppm.saturating_sub(spent.start_ppm);
                    let (limit_ppm, text) =
                        (u64::from(e.at_most_ppm), percent::exact(ppm / 1_000 * 1_000));
                    let line = fact("budget spent".to_owned(), ppm <= limit_ppm, &text);
                    Measured { limit: percent::exact(limit_ppm), ..line }
                });
                lines.push((5, Some(line.unwrap_or_default())));
            }
            Some(Expect::Move(_) | Expect::Ready(_) | Expect::Promql(_)) | None => {}
        }
    }
    lines.sort_by_key(|(place, _)| *place);
    lines.into_iter().filter_map(|(_, line)| line).collect()
}

/// Measures the time between two events; a time of 0 means that the event never happened. Returns
/// `None` without a limit, or if the game day was aborted while the event still had time.
fn between(
    what: &str,
    within_us: u64,
    day: &GameDayRecord,
    from: Moment,
    to: Moment,
) -> Option<Measured> {
    let happened = from.at_us != 0 && to.at_us != 0;
    let had_time =
        from.at_us == 0 || day.ended_at_us < from.at_us.saturating_add_unsigned(within_us);
    if within_us == 0 || day.abort_asked && !happened && had_time {
        return None;
    }
    let measured_us = if happened { (to.at_us - from.at_us).max(0) } else { 0 };
    Some(Measured {
        what: what.to_owned(),
        within_us,
        measured_us,
        error_us: if happened { from.clock_error_us + to.clock_error_us } else { 0 },
        ok: happened && measured_us as u64 <= within_us,
        text: if happened { String::new() } else { "never".to_owned() },
        ..Measured::default()
    })
}
