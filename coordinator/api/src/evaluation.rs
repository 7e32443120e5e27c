//! Converts the evaluator's output for one check to the types of the read API.

use probity_api as wire;
use probity_core::State;
use probity_core::checks::timeline::{self, Origin, Outcome, Period, Run, ZoneRuns};
use probity_core::checks::zones::view::{self, ZoneView};
use probity_core::verdict::{self, Explanation, Unit};
use probity_proto::v1::CheckRecord;

use crate::convert::{seconds_u, timestamp};
use crate::zones::cells::cell;

/// The numbers behind the verdict.
pub(crate) fn summary(state: &State, check: &CheckRecord) -> wire::Evaluation {
    let Explanation { unit, counted, failing, needed } = verdict::explain(state, &check.check);
    let unit = match unit {
        Unit::Zones => wire::EvaluationUnit::Zones,
        Unit::Probers => wire::EvaluationUnit::Probers,
    };
    wire::Evaluation { unit, counted, failing, needed, failing_periods: None, zones: None }
}

/// Adds the runs and failing periods, which are several times larger than the rest of a check.
pub(crate) fn with_runs(state: &State, check: &CheckRecord) -> wire::Evaluation {
    let views = view::of_check(state, check);
    let zones = timeline::of_zones(state, check).into_iter().map(|runs| zone(runs, &views));
    wire::Evaluation {
        failing_periods: Some(timeline::of_check(state, check).into_iter().map(period).collect()),
        zones: Some(zones.collect()),
        ..summary(state, check)
    }
}

fn zone(zone: ZoneRuns<'_>, views: &[ZoneView<'_>]) -> wire::ZoneTimeline {
    wire::ZoneTimeline {
        zone: zone.zone.to_owned(),
        condition: views.iter().find(|v| v.zone == zone.zone).map(|v| cell(v).condition),
        runs: zone.runs.into_iter().map(run).collect(),
        failing_periods: zone.failing_periods.into_iter().map(period).collect(),
    }
}

fn period(period: Period) -> wire::FailingPeriod {
    wire::FailingPeriod { start: timestamp(period.start_us), end: period.end_us.map(timestamp) }
}

fn run((prober, run): (&str, Run)) -> wire::RecentRun {
    wire::RecentRun {
        at: timestamp(run.at_us),
        prober: prober.to_owned(),
        outcome: match run.outcome {
            Outcome::Good => wire::RunOutcome::Good,
            Outcome::Bad => wire::RunOutcome::Bad,
            Outcome::Missed => wire::RunOutcome::Missed,
        },
        origin: match run.origin {
            Origin::Scheduled => wire::RunOrigin::Scheduled,
            Origin::Extra => wire::RunOrigin::Extra,
            Origin::Repeats => wire::RunOrigin::Repeats,
        },
        duration_seconds: run.duration_us.map(seconds_u),
    }
}
