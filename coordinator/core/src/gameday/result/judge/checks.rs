//! Judges the checks of a game day by their exit codes.

use probity_proto::times::exact;
use probity_proto::v1::*;

use super::case::Line;
use crate::gameday::faults::helpers;
use crate::state::State;

/// One line for each host on which a check has ended, and for each check that an abort has skipped.
pub(super) fn lines(state: &State, day: &GameDayRecord, plan: &GameDayPlan) -> Vec<Line> {
    let mut lines = Vec::new();
    for (position, step) in plan.steps.iter().enumerate() {
        let is_unstarted = !step.helpers.is_empty() && helpers::of_step(state, step).count() == 0;
        if is_unstarted && day.abort_asked {
            let why = format!("check {} did not run", step.name);
            lines.push(Line { position, ..new_line(step, &step.name).unknown(why) });
        }
        let ended = helpers::of_step(state, step).filter(|check| check.ended_at_us != 0);
        lines.extend(ended.map(|check| Line { position, stands_alone: true, ..line(step, check) }));
    }
    lines
}

fn new_line(step: &PlannedStep, subject: &str) -> Line {
    let mut line = Line::new(MeasuredKind::Check, subject, "check passes".to_owned());
    line.measured.step.clone_from(&step.name);
    line
}

fn line(step: &PlannedStep, check: &FaultRecord) -> Line {
    let line = new_line(step, &check.prober);
    if let Some(HelperEnd { exit_code: Some(code), last_lines, .. }) = &check.helper_end {
        let last = last_lines.lines().next_back().unwrap_or_default();
        return line.judged(*code == 0, &format!("exit code {code}"), last.to_owned());
    }
    let ran_us =
        check.ended_at_us.abs_diff(check.active_at_us).saturating_add(check.clock_error_us);
    let why = if check.helper_end.is_some() && ran_us >= check.hold_us {
        format!("did not exit within its timeout of {}", exact(check.hold_us))
    } else {
        check.detail.clone()
    };
    line.unknown(format!("check {} on {}: {why}", step.name, check.prober))
}
