//! Runs the simulation with a fixed set of seeds. With the normal code, no seed may break a rule.
//!
//! Another test switches on deliberate bugs, one at a time. Each bug must make a seed fail, which
//! shows that the simulation can find bugs.

use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use probity_sim::{BUGS, Bug, Counts, Report, run, run_bad_day, run_shift};

/// The usual number of seeds. These are enough to meet everything in `WANTED`.
const SEEDS: u64 = 300;
/// The usual number of bad days: each trouble alone, and each pair once.
const BAD_DAYS: u64 = 190;
/// The usual number of shifts on call.
const SHIFTS: u64 = 30;

type Simulation = fn(u64, Option<Bug>) -> Report;

/// `PROBITY_SEEDS` seeds, or else `usual`, from `PROBITY_FIRST_SEED`.
fn chosen_seeds(usual: u64) -> Range<u64> {
    let number = |name| Some(std::env::var(name).ok()?.parse::<u64>().expect(name));
    let first = number("PROBITY_FIRST_SEED").unwrap_or(0);
    first..first + number("PROBITY_SEEDS").unwrap_or(usual)
}

/// Returns the summed event counts. `flags` select the simulation on the command line.
fn assert_no_violation(simulation: Simulation, seeds: Range<u64>, flags: &str) -> Counts {
    let (counts, failure) = run_seeds(simulation, seeds, None);
    if let Some(Report { seed, violation: Some(v), .. }) = failure {
        panic!(
            "seed {seed} broke {} at {} us: {}\nagain: cargo run --release -p probity-sim -- \
             --from {seed} --seeds 1 {flags}",
            v.rule, v.at_us, v.detail
        );
    }
    for (what, n) in counts.iter() {
        println!("{n:>12}  {what}");
    }
    counts
}

/// Runs one simulation for each of `seeds`, in parallel. Stops early if a simulation breaks
/// a rule. Returns the summed event counts of all simulations, and the report of the failed
/// simulation, if any.
fn run_seeds(run: Simulation, seeds: Range<u64>, bug: Option<Bug>) -> (Counts, Option<Report>) {
    let next = AtomicU64::new(seeds.start);
    let all: Mutex<(Counts, Option<Report>)> = Mutex::default();
    let threads = std::thread::available_parallelism().map_or(1, |n| n.get());
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        break;
                    }
                    let report = run(seed, bug);
                    let mut all = all.lock().expect("no panic");
                    all.0.merge(&report.counts);
                    if report.violation.is_some() {
                        next.store(seeds.end, Ordering::Relaxed);
                        all.1.get_or_insert(report);
                    }
                }
            });
        }
    });
    all.into_inner().expect("no panic")
}

/// A change of timing can make a seed miss its case. `probity-sim --verbose` then finds another.
#[test]
fn seeds_meet_their_rare_cases_and_break_no_rule() {
    for (seed, case) in [
        (2, "rare: a forecast for a probe that had no runs for a while"),
        (101_010, "rare: a forecast for a probe that had no runs for a while"),
        (12, "rare: only an earlier step's message covers a page"),
        (227, "rare: downgrade refused"),
        (377, "rare: downgrade refused"),
    ] {
        let report = run(seed, None);
        assert_eq!(report.violation, None, "seed {seed}");
        assert_ne!(report.counts.get(case), 0, "seed {seed} misses its case, {case}");
    }
}

#[test]
fn late_reports_and_scattered_failures_break_no_rule() {
    for seed in [101_801, 102_381, 103_102, 103_147, 300_464] {
        assert_eq!(run(seed, None).violation, None, "seed {seed}");
    }
}

#[test]
fn run_meets_a_fault_that_begins_just_before_its_due_time() {
    assert_eq!(run(7_100_097, None).violation, None);
}

#[test]
fn prober_that_catches_up_does_not_end_an_alert() {
    assert_eq!(run_bad_day(500_580, None).violation, None);
}

/// What must happen with at least one seed. A fault that is never injected tests nothing.
const WANTED: &[&str] = &[
    "bit rot found, member refuses to start",
    "disk full",
    "entries sent before they were written",
    "file made smaller",
    "leadership handed over on request",
    "little processor time",
    "no descriptors left",
    "leadership handed over for a slow disk",
    "leadership handed over for a wall clock",
    "member back after a full disk",
    "member ended by a failed sync",
    "member joined",
    "member paused for longer than an election",
    "member removed",
    "member replaced",
    "discovery without targets",
    "held targets accepted",
    "silent prober removed",
    "target came back",
    "targets held",
    "trial: a game day passed",
    "trial: a game day failed",
    "trial: a game day had doubts",
    "trial: blindness paged and resolved",
    "trial: a good maintenance did not page",
    "trial: a failed maintenance paged",
    "trial: a job paged only for its own silence",
    "request forwarded to the leader",
    "request forwarded to a member that does not lead",
    "report proposed again",
    "report waits behind a full queue",
    "member started with a newer build",
    "prober stopped by a failed sync",
    "prober lost its disk",
    "snapshot chunk sent",
    "state repaired",
    "paged for a damaged state",
    "leadership handed over for a state that differs",
    "bad weather",
    "change acknowledged",
    "game-day fault started",
    "game-day fault ended by its lease",
    "leader isolated",
    "member died in a write or sync",
    "member killed",
    "member lost power right after a vote",
    "member paused",
    "message cut off by a partition",
    "message duplicated",
    "message delayed and overtaken",
    "message lost",
    "notification delivered",
    "notification of a group",
    "reminder",
    "escalation",
    "statement judged: failing",
    "statement judged: recovered",
    "statement judged: unknown",
    "statement judged: ended",
    "statement judged: forecast",
    "one-way or partial partition",
    "prober cut off",
    "prober declared silent",
    "prober died in a write or sync",
    "prober lost power",
    "prober continued after rows that it had not written",
    "older stream of a prober ended",
    "unsynced write lost",
    "unsynced write torn",
    "wall clock set",
];

#[test]
fn every_rule_holds_under_faults_and_the_cluster_recovers() {
    let seeds = chosen_seeds(SEEDS);
    let counts = assert_no_violation(run, seeds.clone(), "");
    if seeds != (0..SEEDS) {
        return;
    }
    let never: Vec<&str> = WANTED.iter().copied().filter(|what| counts.get(what) == 0).collect();
    assert_eq!(never, [""; 0], "these faults were never injected");
}

#[test]
fn same_seed_gives_the_same_run() {
    for seed in 0..6 {
        assert_eq!(run(seed, None), run(seed, None), "seed {seed}");
    }
    assert_ne!(run(0, None).trace, run(1, None).trace);
}

/// The deliberate bugs that a test can switch on, each with a number of seeds to try. The
/// simulation must detect the bug with at least one of those seeds.
const WITHIN: &[(Bug, u64)] = &[
    (Bug::VoteNotPersisted, 120),
    (Bug::AckBeforeCommit, 10),
    (Bug::DuplicateRowApplied, 10),
    (Bug::LeaseByWallClock, 160),
    (Bug::HashMapOrder, 10),
    (Bug::EndedIdForgotten, 500),
    (Bug::ApplyBeforeCommit, 10),
    (Bug::SnapshotWithoutConfState, 80),
    (Bug::ReadWithoutQuorum, 100),
    (Bug::LogNotSynced, 10),
    (Bug::WallClockUnchecked, 80),
    (Bug::RequestForgotten, 150),
    (Bug::SmallSetTaken, 60),
    (Bug::SilenceIsEvidence, 100),
    (Bug::StepsShareEvidence, 100),
    (Bug::SilentProberRunsChecks, 10),
    (Bug::HeldPageAlwaysSent, 10),
    (Bug::DeafnessBlamesJob, 10),
    (Bug::OutageFollowsClock, 30),
    (Bug::OutageStartsWithBucket, 30),
    (Bug::FailingWhileFiring, 100),
    (Bug::ForecastFromWindow, 100),
    (Bug::FirstDeliveryMoves, 30),
    (Bug::RowNumbersReused, 30),
];

/// The deliberate bugs that lose a page, or leave one open. Each must be found within `BAD_DAYS`.
const ON_BAD_DAYS: &[Bug] = &[
    Bug::VotesNeverAge,
    Bug::SickProbersBlockQuorum,
    Bug::BlindPageUnrouted,
    Bug::HostClockKept,
    Bug::StuckCoordinatorKept,
    Bug::BacklogAtOnce,
    Bug::ClockStepIgnored,
    Bug::ClocksMustAgree,
    Bug::OnlyLeaderSends,
    Bug::SilentWithoutQuorum,
    Bug::QuorumPageForgotten,
    Bug::NewConnectionsNeeded,
    Bug::AnyMessageCounts,
    Bug::UnfitLeaderStays,
    Bug::LeadNotConfirmed,
    Bug::LateSendStays,
    Bug::RepeatsRevive,
    Bug::ResolveWithoutAlert,
    Bug::TimeoutIsRefusal,
];

/// The deliberate bugs in incidents. Each must be found within `SHIFTS`.
const ON_SHIFTS: &[Bug] = &[
    Bug::AcknowledgementCoversAll,
    Bug::BurnNeverRenewed,
    Bug::OldKeyTakesAll,
    Bug::ClosedIncidentGrows,
    Bug::NoTimeToCalm,
];

#[test]
fn each_outage_of_a_shift_wakes_a_person_once() {
    assert_no_violation(run_shift, chosen_seeds(SHIFTS), "--shifts");
}

#[test]
fn relapse_just_after_the_acknowledgement_of_a_recovered_outage_pages() {
    assert_eq!(run_shift(300_087, None).violation, None);
}

mod bad_days {
    use super::*;

    #[test]
    fn no_outage_goes_untold() {
        assert_no_violation(run_bad_day, chosen_seeds(BAD_DAYS), "--bad-days");
    }
}

mod put_back_bugs {
    use super::*;

    #[test]
    fn known_bugs_are_found() {
        let mut hidden = Vec::new();
        for (name, bug) in BUGS {
            let (_, failure) = match WITHIN.iter().find(|(known, _)| known == bug) {
                Some((_, seeds)) => run_seeds(run, 0..*seeds, Some(*bug)),
                None if ON_BAD_DAYS.contains(bug) => {
                    run_seeds(run_bad_day, 0..BAD_DAYS, Some(*bug))
                }
                None if ON_SHIFTS.contains(bug) => run_seeds(run_shift, 0..SHIFTS, Some(*bug)),
                None => panic!("{name} is not in WITHIN, ON_BAD_DAYS or ON_SHIFTS"),
            };
            match failure {
                Some(Report { seed, violation: Some(v), .. }) => {
                    println!("{name}: seed {seed} broke {}: {}", v.rule, v.detail);
                }
                _ => hidden.push(*name),
            }
        }
        assert_eq!(hidden, [""; 0], "these bugs were not found");
    }
}
