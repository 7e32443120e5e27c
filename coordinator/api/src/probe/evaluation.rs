//! Converts the evaluator's output for one check to the types of the read API.

use std::ops::Range;

use probity_api as wire;
use probity_core::State;
use probity_core::checks::recent_runs::{self, Origin, Outcome, Run, ZoneRuns};
use probity_core::checks::zones::view::ZoneView;
use probity_core::history::{self, DownTimes};
use probity_core::verdict::{self, Explanation, Unit};
use probity_proto::v1::CheckRecord;

use crate::fleet::zones::cells::cell;
use crate::read::convert::{seconds_u, timestamp};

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
    let views = history::current_zones(state, check);
    let down = history::down_times(state, check);
    let zones =
        recent_runs::of_zones(state, check).into_iter().map(|runs| zone(runs, &views, &down));
    wire::Evaluation {
        failing_periods: Some(down.check.iter().map(period).collect()),
        zones: Some(zones.collect()),
        ..summary(state, check)
    }
}

fn zone(zone: ZoneRuns<'_>, views: &[ZoneView<'_>], down: &DownTimes) -> wire::ZoneRuns {
    wire::ZoneRuns {
        zone: zone.zone.to_owned(),
        condition: views.iter().find(|v| v.zone == zone.zone).map(|v| cell(v).condition),
        runs: zone.runs.into_iter().map(run).collect(),
        failing_periods: down.zones.get(zone.zone).into_iter().flatten().map(period).collect(),
    }
}

fn period(time_us: &Range<i64>) -> wire::FailingPeriod {
    let end = (time_us.end != i64::MAX).then(|| timestamp(time_us.end));
    wire::FailingPeriod { start: timestamp(time_us.start), end }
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
