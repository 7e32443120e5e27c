//! Measures for how long a probe was down in a step.
//!
//! `tracks` reads the runs of each prober, and `outage_bounds` combines them for a target. All
//! outages of a step add up, and the worst target stands for the probe.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::check::CheckName;
use probity_proto::footprint;
use probity_proto::v1::*;

use super::outage_bounds::{self, DownTime};
use super::tracks::{self, Track};
use super::{extra_runs, interruptions, older_stores, step_runs, streaks};
use crate::checks::zones::evaluation::{Evaluation, Pattern};
use crate::checks::zones::excuses;
use crate::checks::zones::record::{self, zone_of};
use crate::checks::{self, verdict};
use crate::gameday::clocks::{self, Clock};
use crate::gameday::readings;
use crate::state::{Rule, State};

/// Returns `None` if the game day had no room for the runs of the probe.
pub(in crate::gameday) fn of_step(
    state: &State,
    day: &GameDayRecord,
    probe: &str,
    clock: &Clock<'_>,
) -> Option<DownTime> {
    let evidence = day.evidence.as_ref()?;
    if streaks::is_dropped(day, probe) {
        return None;
    }
    let mut by_check: BTreeMap<&str, Vec<&RunStreak>> = BTreeMap::new();
    for streak in &evidence.streaks {
        if CheckName::parse(&streak.check).is_some_and(|name| name.probe == probe) {
            by_check.entry(&streak.check).or_default().push(streak);
        }
    }
    let mut worst = DownTime { watched_until_us: i64::MAX, ..DownTime::default() };
    if !state.follows(Rule::Proof) {
        for (check, streaks) in by_check {
            worst.add_target(older_stores::down_time::of_check(state, check, streaks, clock));
        }
        return Some(worst);
    }
    for check in checks::records_of_probe(state, readings::namespace_of(day), probe) {
        // A target whose first run is still to come hides no outage yet.
        let first_us = day.started_at_us.max(check.created_at_us) + check.interval_us as i64;
        if first_us + readings::REPORT_US < state.now().min(clock.until_us) {
            by_check.entry(&check.check).or_default();
        }
    }
    for (check, streaks) in by_check {
        worst.add_target(of_check(state, day, check, streaks, clock));
    }
    if !state.follows(Rule::Reach) {
        worst.delay = Delay::None;
        worst.least_us = worst.least_failing_us;
    }
    Some(worst)
}

fn of_check(
    state: &State,
    day: &GameDayRecord,
    check: &str,
    mut streaks: Vec<&RunStreak>,
    clock: &Clock<'_>,
) -> DownTime {
    streaks.sort_by_key(|streak| (&streak.prober, streak.from_us));
    let record = state.checks.get(check);
    let end_us = match record {
        Some(record) => extra_runs::reported_us(state, day, record),
        None => streaks.iter().map(|streak| streak.until_us).max().unwrap_or(0),
    };
    let start_us = clock.ordered_us.max(record.map_or(0, |record| record.created_at_us));
    let time = start_us..end_us.min(clock.until_us).max(start_us);
    let steps = day.plan.as_ref().map_or(&[][..], |plan| &plan.steps[clock.entries.clone()]);
    let is_inside = |prober: &str| {
        clocks::faults_of(state, steps).any(|f| excuses::is_inside(state, f, prober))
    };
    let has_outsider = verdict::counting(state, check).any(|a| !is_inside(&a.prober));
    let undo_us = clocks::relief_us(state, steps).unwrap_or(i64::MAX);
    let track = |own| {
        let track = Track::of(own, start_us, undo_us);
        Track { is_inside: has_outsider && is_inside(track.prober), ..track }
    };
    let tracks = Vec::from_iter(streaks.chunk_by(|a, b| a.prober == b.prober).map(track));
    let evaluation = Evaluation::of(state, check);
    let is_expected =
        day.plan.iter().zip(record).any(|(plan, c)| excuses::expects_failure(state, plan, c));
    let is_enough = |failing: &[&str]| {
        let is_of_one_zone = |prober: &str| zone_of(state, prober) == zone_of(state, failing[0]);
        let is_excused = evaluation.counts_zones()
            && !is_expected
            && failing.iter().all(|p| is_inside(p) && is_of_one_zone(p));
        !is_excused && evaluation.is_enough(Pattern::Lasting, failing)
    };
    let mut found = outage_bounds::measure(&tracks, is_enough, time.clone());
    if record.is_none_or(|record| checks::push_spec(record).is_none()) {
        let zones = by_zone(state, record, &tracks, day.started_at_us);
        found.interruptions = interruptions::find(&zones, &time);
    }
    let errors = found.interruptions.iter().filter(|one| one.has_errors());
    if let Some(errors_end_us) = errors.map(|one| one.time.end).max()
        && errors_end_us > step_runs::counted_until_us(state, steps)
    {
        let until_recovery = clock.injected.at_us..errors_end_us;
        found.lasting_errors_ppm = tracks::error_rate_ppm(&tracks, &until_recovery);
    }
    if record.is_none() {
        // The outage of a target ends with its removal.
        for outage in
            [&mut found.outages, &mut found.lasting, &mut found.unrest].into_iter().flatten()
        {
            outage.end = outage.end.min(time.end);
        }
        found.watched_until_us = i64::MAX;
    }
    found
}

/// Groups the probers by zone. It leaves out those inside the fault, and the zones that have failed
/// since before the game day.
fn by_zone<'a>(
    state: &'a State,
    check: Option<&CheckRecord>,
    tracks: &'a [Track<'a>],
    started_us: i64,
) -> Vec<(&'a str, Vec<&'a Track<'a>>)> {
    let mut zones: BTreeMap<&str, Vec<&Track<'_>>> = BTreeMap::new();
    for track in tracks.iter().filter(|track| !track.is_inside) {
        zones.entry(zone_of(state, track.prober)).or_default().push(track);
    }
    zones.retain(|name, _| {
        let zone = check.and_then(|check| record::find(check, name));
        zone.is_none_or(|zone| !(1..started_us).contains(&zone.failing_since_us))
    });
    zones.into_iter().collect()
}

/// Notes each outage that may have exceeded its limit. Its pages are real from now on.
pub(in crate::gameday) fn note_overruns(
    state: &State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
) {
    for expectation in &plan.expect {
        let Some(e) = footprint::failover(expectation).filter(|e| e.outage_max_us > 0) else {
            continue;
        };
        let Some(clock) = clocks::of_step(state, plan, &expectation.step).pop() else { continue };
        if of_step(state, day, &e.probe, &clock).is_some_and(|t| t.at_worst_us <= e.outage_max_us) {
            continue;
        }
        let steps_end = clock.entries.end as u32;
        let known = &mut day.evidence.get_or_insert_default().overruns;
        if !known.iter().any(|one| one.probe == e.probe && one.steps_end == steps_end) {
            known.push(Overrun { probe: e.probe.clone(), steps_end, at_us: state.now() });
        }
    }
}

/// Replaces the streaks of an ended game day with the lengths of its outages.
pub(in crate::gameday) fn close(state: &State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    let mut outages = Vec::new();
    for clock in clocks::of_step(state, plan, "") {
        for probe in BTreeSet::from_iter(streaks::expected(plan).map(|e| &e.probe)) {
            let check = checks::records_of_probe(state, &plan.namespace, probe).next();
            let pace_us = check
                .map_or(0, |check| extra_runs::pace_us(day, probe).unwrap_or(check.interval_us));
            let is_reported =
                readings::is_reported(state, &plan.namespace, probe, clock.undone.at_us);
            let partial_errors = super::partial_errors::of_step(day, probe, &clock);
            outages.extend(of_step(state, day, probe, &clock).map(|time| StepOutage {
                probe: probe.clone(),
                step: clock.name.to_owned(),
                down_us: time.down_us,
                partial_errors,
                is_over: is_reported && time.is_exact(pace_us),
                delay: time.delay.into(),
                bounds: time.sparse_bounds().filter(|_| state.follows(Rule::Reach)),
            }));
        }
    }
    if let Some(evidence) = &mut day.evidence {
        evidence.outages = outages;
        evidence.streaks = Vec::new();
    }
}
