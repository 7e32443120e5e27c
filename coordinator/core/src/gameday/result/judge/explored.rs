//! Judges the impacts that an exploration has recorded. An outage fails it only if the
//! probe had to survive the step, or did not come back.

use probity_proto::footprint;
use probity_proto::v1::*;
use probity_proto::verdict_line::VerdictLine;

use super::case::Line;
use crate::gameday::measure::explore;

pub(super) fn lines(day: &GameDayRecord, plan: &GameDayPlan) -> Vec<Line> {
    explore::impacts(day).iter().filter_map(|impact| line(day, plan, impact)).collect()
}

fn line(day: &GameDayRecord, plan: &GameDayPlan, impact: &Impact) -> Option<Line> {
    let Impact { probe, good, bad, .. } = impact;
    let step = plan.steps.get(impact.step as usize).filter(|step| !step.dependency.is_empty())?;
    let expected = footprint::explored(&plan.expect).find(|e| e.probe == *probe)?;
    let must_survive = expected.survives.contains(&step.name);
    let expectation = match must_survive {
        _ if impact.stuck => VerdictLine::MustRecover,
        true => VerdictLine::MustSurvive,
        false => VerdictLine::IsExplored,
    };
    let mut line =
        Line::new(MeasuredKind::Verdict, probe, expectation.what(probe)).expecting(expectation);
    line.measured.step.clone_from(&step.name);
    line.stands_alone = true;
    line.position = impact.step as usize;
    if let Some(first) = explore::first_try(day, impact) {
        line.measured.bad_runs = first.bad;
        line.measured.runs = first.bad + first.good;
    }
    let counts = format!("runs during the fault: {good} good, {bad} bad");
    Some(match impact.fate() {
        _ if impact.stuck => line.judged(false, "no", counts),
        Fate::Unknown => line.unknown(impact.doubt.clone()),
        _ if !must_survive => return None,
        Fate::Survives => line.judged(true, "up", counts),
        Fate::Failing => line.judged(false, "was failing", counts),
        Fate::Down => line.judged(false, "was down", counts),
    })
}
