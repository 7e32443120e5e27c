//! The small charts in a row of the table. Each bar is a round: one run of each prober. So a probe
//! with three zones covers the same time as a probe with one.

use std::collections::BTreeSet;

use jiff::Timestamp;
use maud::{Html, html};
use probity_api::{FailingPeriod, HealthState, RunOrigin, RunOutcome};

use super::model::ProbeRow;
use crate::ui::charts::{Level, Plot, Shown, Tally, seconds};

const ROUNDS: usize = 40;
/// The distance between two bars, in pixels.
const PITCH: usize = 7;
/// The round ends of a stroke add this to its length.
const STROKE_WIDTH: usize = 5;

/// The latest rounds, oldest first. They move to the left while a probe gets no results.
pub(super) fn collect_rounds(row: &ProbeRow, now: Timestamp) -> Vec<Tally> {
    let all = row.check.zone_runs().iter().flat_map(|zone| &zone.runs);
    let mut runs = Vec::from_iter(all.filter(|run| run.origin != RunOrigin::Repeats));
    runs.sort_by_key(|run| run.at);
    let mut rounds = Vec::new();
    if let (HealthState::NoData | HealthState::Paused, Some(last)) = (&row.state, runs.last()) {
        let skipped = (seconds(now) - seconds(last.at)) / row.interval_seconds;
        rounds.resize((skipped as usize).min(ROUNDS), Tally::default());
    }
    let mut round = Tally::default();
    let mut probers = BTreeSet::new();
    for run in runs.into_iter().rev() {
        if probers.contains(run.prober.as_str()) {
            rounds.push(std::mem::take(&mut round));
            probers.clear();
        }
        probers.insert(run.prober.as_str());
        round.add_run(run);
        let has_run = |p: &FailingPeriod| p.start <= run.at && p.end.is_none_or(|end| run.at < end);
        round.is_in_outage |=
            run.outcome == RunOutcome::Bad && row.check.failing_periods().iter().any(has_run);
    }
    rounds.push(round);
    rounds.resize(ROUNDS, Tally::default());
    rounds.reverse();
    rounds
}

pub(super) fn bars(rounds: &[Tally]) -> Html {
    let path = |level: Level| {
        let mut path = String::new();
        for (index, _) in rounds.iter().enumerate().filter(|(_, round)| round.level() == level) {
            path += &format!("M{} 21v-{}", index * PITCH, level.height() - STROKE_WIDTH);
        }
        path
    };
    let bad: u64 = rounds.iter().map(|round| round.bad).sum();
    let good: u64 = rounds.iter().map(|round| round.good).sum();
    html! {
        svg.rounds viewBox={ "-2.5 0 " (ROUNDS * PITCH) " 24" } preserveAspectRatio="none"
            height="24" role="img" aria-label={ (bad) " of " (good + bad) " recent runs failed" } {
            @for level in Level::ALL { path class=(level.class()) d=(path(level)) {} }
        }
    }
}

pub(super) fn sparkline(rounds: &[Tally]) -> Html {
    let values = Vec::from_iter(rounds.iter().map(Tally::latency));
    let top = 1.2 * values.iter().flatten().copied().fold(1e-6, f64::max);
    let plot = Plot { steps: ROUNDS, shown: Shown::default(), top, height: 22 };
    plot.draw("Recent latency", &[], &plot.line(&values, "l2"), &html! {})
}
