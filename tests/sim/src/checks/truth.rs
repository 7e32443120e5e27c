//! Checks R15: what the cluster says about outages and notifications agrees with what happened.
//!
//! The simulation decides the result of each run, so it knows the truth. The cluster knows only the
//! runs that were reported. A statement must never contradict the truth, and must follow the runs
//! that the cluster has counted. Times may be off by one interval of the probe.

use std::collections::{BTreeMap, BTreeSet};

use probity_core::alerting::outage::{self, Outage, Status};
use probity_core::alerting::{AlertSource, HasSource, incidents};
use probity_core::{State, assign, checks, slo};
use probity_proto::check::CheckName;
use probity_proto::reason::{Class, from_number};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_session::SlotStart;

use crate::report::Counts;
use crate::setup::JOB_PROBE;

/// This many runs in a row from each prober leave no doubt about the state of a target.
const CONVINCING_RUNS: usize = 4;

/// A run that a prober has made.
#[derive(Debug)]
struct Run {
    /// Its assignment, and the number of its slot.
    slot: (u64, u64),
    due_us: i64,
    /// When it really started. The clock of its prober can be wrong.
    true_us: i64,
    /// When it really started, or the log time of its report if that is earlier.
    earliest_us: i64,
    interval_us: i64,
    is_bad: bool,
}

/// The longest interval of these runs. An operator can change the interval during an outage.
fn tolerance_us(runs: &[&Run]) -> i64 {
    runs.iter().map(|run| run.interval_us).max().unwrap_or(0)
}

/// Whether one of the runs had this result within one interval of `at_us`. If a prober's clock is
/// ahead of log time, the cluster cannot tell which is wrong, so any time between them matches too.
fn has_run_near(runs: &[&Run], is_bad: bool, at_us: i64) -> bool {
    let tolerance_us = tolerance_us(runs);
    let is_near = |run: &Run| {
        (run.due_us - at_us).abs() <= tolerance_us || (run.earliest_us..run.due_us).contains(&at_us)
    };
    runs.iter().any(|run| run.is_bad == is_bad && is_near(run))
}

/// What really happened.
#[derive(Debug, Default)]
pub(crate) struct Truth {
    /// The runs of each probe and target, in the order in which they began.
    runs: BTreeMap<(String, String), Vec<Run>>,
    /// For each assignment and slot: whether its first committed report says that the run was bad.
    /// A prober that restarts can run a slot again, and that result does not count (R2).
    reported: BTreeMap<(u64, u64), bool>,
    /// When each slot with a run was due.
    due_us: BTreeMap<(u64, u64), i64>,
    /// The slots that a prober with a wrong clock has reported before they were due, or that lie
    /// before the start of their assignment.
    premature: BTreeSet<(u64, u64)>,
    /// The assignments and slots that were handed out while no fault was active, until they start.
    pub(crate) undisturbed: BTreeSet<(u64, u64)>,
    pub(crate) counts: Counts,
}

impl Truth {
    /// Records that a prober starts a run that will end with `reason`.
    pub(crate) fn run_starts(&mut self, slot: &SlotStart, reason: Reason, true_us: i64) {
        let Ok(spec) = slot.spec() else { return };
        let Some(name) = CheckName::parse(&spec.check) else { return };
        self.due_us.insert((slot.assignment, slot.n), slot.due_us);
        if slot.n < spec.next_n {
            self.premature.insert((slot.assignment, slot.n));
        }
        self.runs.entry((name.probe.to_owned(), name.target.to_owned())).or_default().push(Run {
            slot: (slot.assignment, slot.n),
            due_us: slot.due_us,
            true_us,
            earliest_us: true_us,
            interval_us: spec.interval_us as i64,
            is_bad: reason.class() == Class::Bad,
        });
    }

    /// How many good and how many bad runs of a probe with one target were due in this time.
    pub(super) fn count_runs(&self, probe: &str, time: std::ops::Range<i64>) -> (usize, usize) {
        let runs = self.runs.get(&(probe.to_owned(), String::new())).into_iter().flatten();
        let runs = runs.filter(|run| time.contains(&run.due_us));
        (runs.clone().filter(|run| !run.is_bad).count(), runs.filter(|run| run.is_bad).count())
    }

    /// How many bad runs were reported before the first good run of their assignment. Only these
    /// can be from a zone in which the check has never worked. The cluster does not count a run
    /// of a premature slot.
    pub(super) fn count_early_failures(&self) -> u64 {
        let mut working = None;
        let mut count = 0;
        for (slot @ (assignment, _), is_bad) in &self.reported {
            if !is_bad && !self.premature.contains(slot) {
                working = Some(assignment);
            }
            count += u64::from(*is_bad && working != Some(assignment));
        }
        count
    }

    pub(super) fn committed(&mut self, command: &Command) {
        let Some(Op::AcceptRows(op)) = &command.op else { return };
        for row in &op.rows {
            let mut first = row.first_n;
            for outcome in &row.outcomes {
                let (class, end) =
                    (from_number(outcome.reason).class(), first + u64::from(outcome.count));
                if class != Class::Missed {
                    for n in first..end {
                        let slot = (row.assignment, n);
                        self.reported.entry(slot).or_insert(class == Class::Bad);
                        if self.due_us.get(&slot).is_some_and(|due_us| *due_us > command.time_us) {
                            self.premature.insert(slot);
                        }
                    }
                }
                first = end;
            }
        }
        for runs in self.runs.values_mut() {
            let ahead = runs.iter_mut().rev().take_while(|run| run.true_us > command.time_us);
            for run in ahead.filter(|run| self.reported.contains_key(&run.slot)) {
                run.earliest_us = run.earliest_us.min(command.time_us);
            }
        }
    }

    /// Returns the first false statement that `state` makes about an outage or an incident.
    pub(super) fn false_statement(&mut self, state: &State) -> Option<String> {
        let mut failing: BTreeMap<&str, u64> = BTreeMap::new();
        for episode in state.episodes.iter() {
            let Some(outage) = outage::of(state, episode) else { continue };
            let (probe, target) = match episode.source() {
                // No prober runs a push check. `trials.rs` judges its alerts.
                AlertSource::Probe { probe: JOB_PROBE, .. } => continue,
                // Each SLO of the simulation has the name of its probe.
                AlertSource::Slo(probe) => (probe, None),
                AlertSource::Probe { probe, target } => (probe, Some(target)),
                _ => return Some(format!("{} has an outage, but no runs", episode.id)),
            };
            self.counts.add(match outage.status {
                Status::Failing => "statement judged: failing",
                Status::Recovered { .. } => "statement judged: recovered",
                Status::Unknown => "statement judged: unknown",
                Status::Ended => "statement judged: ended",
            });
            let is_meant = |key: &str| target.is_none_or(|target| target == key);
            let runs = self.runs.iter().filter(|((name, key), _)| name == probe && is_meant(key));
            let runs: Vec<&Run> = runs.flat_map(|(_, runs)| runs).collect();
            let checks = checks::records_of_probe(state, &episode.namespace, probe);
            let checks = checks.filter(|check| is_meant(&check.target_key));
            let open = checks.flat_map(|check| assign::of_check(state, &check.check));
            let open: Vec<&AssignmentRecord> = open.filter(|a| a.until_us == 0).collect();
            let wrong = wrong_start(&outage, &runs)
                .or_else(|| wrong_end(&outage, &runs, self.has_gap(&outage, &runs)))
                .or_else(|| wrong_count(&outage, &runs));
            let newest = Outage { start_us: outage.latest_start_us, ..outage };
            if let Some(wrong) = wrong.or_else(|| self.wrong_status(state, &newest, &runs, &open)) {
                return Some(format!("{}: {wrong}: {outage:?}", episode.id));
            }
            if newest.status == Status::Failing
                && !open.is_empty()
                && open.iter().all(|a| self.is_convincing(state, a, false))
                && is_scattered(&runs, newest.last_bad_us)
            {
                self.counts.add("rare: good runs do not yet end scattered failures");
            }
            let incident = incidents::current_number(episode);
            if outage.status == Status::Failing
                && episode.cooling_since_us == 0
                && episode.incident != 0
            {
                let other = *failing.entry(probe).or_insert(incident);
                if other != incident {
                    return Some(format!("{probe} fails in two incidents, {other} and {incident}"));
                }
            }
        }
        state.ledgers.iter().find_map(|ledger| self.false_forecast(state, ledger))
    }

    /// Whether a bad run of the latest failure follows a slot without a reported run, or a change
    /// of the assignment.
    fn has_gap(&self, outage: &Outage, runs: &[&Run]) -> bool {
        let latest = runs.iter().filter(|run| run.due_us >= outage.latest_start_us);
        let mut bad = latest.filter(|run| self.reported.get(&run.slot) == Some(&true));
        bad.any(|run| {
            let (assignment, n) = run.slot;
            let previous = self.reported.range((assignment, 0)..run.slot).next_back();
            match previous {
                Some(((_, earlier), _)) => earlier + 1 < n,
                None => run.due_us > outage.latest_start_us + run.interval_us,
            }
        })
    }

    /// Judges "the budget is gone at". A budget is a time of full outage, and each bad run spends
    /// at most one interval of it. While all runs fail, the rest goes by with the clock.
    fn false_forecast(&mut self, state: &State, ledger: &LedgerRecord) -> Option<String> {
        let gone_us = slo::budget_gone_at_us(state, &ledger.namespace, &ledger.slo)?;
        let (_, spec) = slo::find(state, &ledger.namespace, &ledger.slo)?;
        let (name, outage) = (&ledger.slo, ledger.outages.last()?);
        let runs = self.runs.iter().filter(|((probe, _), _)| *probe == spec.probe);
        let runs: Vec<&Run> = runs.flat_map(|(_, runs)| runs).collect();
        let interval_us = tolerance_us(&runs);
        let budget_us = spec.window_us as i64 / 1_000_000 * i64::from(1_000_000 - spec.target_ppm);
        let has_gap = runs.windows(2).any(|two| two[1].due_us - two[0].due_us > 5 * interval_us);
        self.counts
            .add_n("rare: a forecast for a probe that had no runs for a while", has_gap.into());
        let spent_us = runs.iter().filter(|run| run.is_bad).count() as i64 * interval_us;
        if !has_run_near(&runs, true, outage.last_us) {
            return Some(format!("the forecast of {name} counts from a run that did not fail"));
        }
        let lasts_us = gone_us - outage.last_us;
        if lasts_us < budget_us - spent_us - interval_us {
            return Some(format!("the budget of {name} cannot be gone in {lasts_us} us"));
        }
        let is_full = outage.last_us - outage.first_us >= 2 * interval_us
            && runs.iter().all(|run| run.is_bad || run.due_us < outage.first_us);
        self.counts.add_n("statement judged: forecast", u64::from(is_full));
        (is_full && lasts_us > budget_us)
            .then(|| format!("all runs fail, but the budget of {name} lasts {lasts_us} us"))
    }

    /// Judges "is failing" and "has recovered". `open` are the present assignments of the checks.
    fn wrong_status(
        &self,
        state: &State,
        outage: &Outage,
        runs: &[&Run],
        open: &[&AssignmentRecord],
    ) -> Option<&'static str> {
        let all_say = |is_bad: bool| {
            !open.is_empty() && open.iter().all(|a| self.is_convincing(state, a, is_bad))
        };
        match outage.status {
            // Late reports of the present probers do not refute a newer good run of a former one.
            Status::Recovered { since_us }
                if all_say(true) && runs.iter().any(|run| run.is_bad && run.due_us > since_us) =>
            {
                Some("it has recovered, but all runs fail")
            }
            Status::Recovered { since_us } => {
                let was_good = has_run_near(runs, false, since_us);
                (!was_good).then_some("no run was good when it recovered")
            }
            // After scattered failures, a few good runs prove nothing.
            Status::Failing => {
                let mut since_start = runs.iter().filter(|run| run.due_us >= outage.start_us);
                let is_over =
                    since_start.all(|run| run.is_bad == (run.due_us <= outage.last_bad_us));
                let is_proven = all_say(false) && !has_absent_failing_zone(state, open);
                (is_over && !is_scattered(runs, outage.last_bad_us) && is_proven)
                    .then_some("it is failing, but all runs are good")
            }
            Status::Unknown | Status::Ended => None,
        }
    }

    /// Whether the newest runs of each prober of a probe, or of one of its targets, are all bad.
    pub(super) fn all_fail(&self, state: &State, probe: &str, target: Option<&str>) -> bool {
        let checks = checks::records_of_probe(state, "default", probe);
        let checks = checks.filter(|check| target.is_none_or(|key| key == check.target_key));
        let all = checks.flat_map(|check| assign::of_check(state, &check.check));
        let mut open = all.filter(|a| a.until_us == 0).peekable();
        open.peek().is_some() && open.all(|a| self.is_convincing(state, a, true))
    }

    /// Whether the newest runs that the cluster has counted for an assignment all have this result.
    fn is_convincing(&self, state: &State, a: &AssignmentRecord, is_bad: bool) -> bool {
        let mut newest = (1..=CONVINCING_RUNS as u64).map(|back| a.next_n.wrapping_sub(back));
        state.probers.get(&a.prober).is_some_and(|prober| prober.alive && !prober.sick)
            && newest.all(|n| self.reported.get(&(a.id, n)) == Some(&is_bad))
    }
}

/// Whether a zone failed when it lost its probers. Good runs elsewhere do not prove its recovery.
fn has_absent_failing_zone(state: &State, open: &[&AssignmentRecord]) -> bool {
    let probers = || open.iter().filter_map(|a| state.probers.get(&a.prober));
    let checks = open.iter().filter_map(|a| state.checks.get(&a.check));
    let mut zones = checks.filter_map(|check| check.zones.as_ref()).flat_map(|zones| &zones.all);
    zones.any(|zone| {
        zone.vote() == ZoneVote::Fails && probers().all(|p| probity_proto::zone::of(p) != zone.name)
    })
}

fn wrong_start(outage: &Outage, runs: &[&Run]) -> Option<&'static str> {
    (!has_run_near(runs, true, outage.start_us)).then_some("no run failed at its start")
}

/// Whether three separate failures lie in the 20 intervals up to `until_us`.
fn is_scattered(runs: &[&Run], until_us: i64) -> bool {
    let time = until_us - 20 * tolerance_us(runs)..=until_us;
    let recent: Vec<&Run> = runs.iter().filter(|run| time.contains(&run.due_us)).copied().collect();
    let streaks = recent.chunk_by(|a, b| a.is_bad == b.is_bad);
    streaks.filter(|streak| streak[0].is_bad).count() >= 3
}

fn wrong_end(outage: &Outage, runs: &[&Run], has_gap: bool) -> Option<&'static str> {
    // The runs of a streak count as evenly spaced, which they are not if one is missing, or if the
    // interval has changed.
    let is_uneven = has_gap || runs.iter().any(|run| run.interval_us != tolerance_us(runs));
    let is_exact = runs.iter().any(|run| run.is_bad && run.due_us == outage.last_bad_us);
    if !(is_exact || is_uneven && has_run_near(runs, true, outage.last_bad_us)) {
        return Some("its last bad run did not fail");
    }
    (!has_run_near(runs, true, outage.end_us)).then_some("no run failed at its end")
}

fn wrong_count(outage: &Outage, runs: &[&Run]) -> Option<&'static str> {
    let period = outage.start_us - tolerance_us(runs)..=outage.last_bad_us;
    let bad = runs.iter().filter(|run| run.is_bad && period.contains(&run.due_us));
    (outage.bad_runs > bad.count() as u64).then_some("fewer runs failed")
}
