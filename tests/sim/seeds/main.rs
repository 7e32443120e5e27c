//! Runs the simulation with a fixed set of seeds. With the normal code, no seed may break a rule.
//!
//! Another test switches on deliberate bugs, one at a time. Each bug must make a seed fail, which
//! shows that the simulation can find bugs.
//!
//! No deliberate bug disables the fences, with which a prober rejects outdated orders. A leader
//! must commit the registration of a prober before it sends orders, and an old leader cannot
//! commit. So in the simulation, an outdated order never reaches a fence. The tests of the prober
//! session cover the fences.

mod pins;
mod search;

use std::ops::Range;

use probity_sim::{BUGS, Bug, Counts, Report, run, run_bad_day, run_bad_link, run_shift, run_wide};

use pins::Pin;
use search::Simulation;

/// The number of seeds of each kind in a plain `cargo test`.
const FEW: u64 = 10;
/// The number of shifts in a full run.
const SHIFTS: u64 = 30;
/// These seeds are enough to meet everything in `WANTED`.
const SEEDS: u64 = 300;
/// These bad days have each trouble alone, and each pair once.
const BAD_DAYS: u64 = 190;

/// `PROBITY_SEEDS` is a number, or `full` for `full` seeds.
fn chosen_seeds(full: u64) -> Range<u64> {
    if std::env::var("PROBITY_SEEDS").is_ok_and(|value| value == "full") {
        return search::seeds(full);
    }
    search::seeds(search::number("PROBITY_SEEDS").unwrap_or(FEW))
}

/// Returns the summed event counts. `flags` select the simulation on the command line.
fn assert_no_violation(simulation: Simulation, seeds: Range<u64>, flags: &str) -> Counts {
    let (counts, failure) = search::run_seeds(
        seeds,
        |seed| simulation(seed, None),
        |report| report.violation.is_some(),
    );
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

#[test]
fn pinned_seeds_reach_their_rare_cases_and_break_no_rule() {
    let run = |pin: &Pin, seed| {
        let report = pin.simulation()(seed, None);
        assert_eq!(report.violation, None, "seed {seed}, for {}", pin.aim);
        report
    };
    pins::assert_all_hit("cases.txt", run, |pin, report| report.counts.get(&pin.aim) > 0);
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

#[test]
fn each_outage_of_a_shift_pages_and_few_page_twice() {
    let counts = assert_no_violation(run_shift, chosen_seeds(SHIFTS), "--shifts");

    let pages = counts.get("shift: pages");
    let outages = counts.get("shift: outages");
    assert!(10 * pages <= 11 * outages, "{pages} pages for {outages} outages");
}

#[test]
fn shifts_with_rare_coincidences_break_no_rule() {
    for seed in [
        7_014_110,     // A burn alert spans an open page and an acknowledged one.
        9_200_102,     // The page at the end of a silence waits for its group.
        9_200_215,     // A recurrence ends within its silence, and its page must resolve.
        9_200_360,     // Two targets of a list fail in the same second.
        9_300_080,     // A burn alert is renewed just after the outage of another target is over.
        9_300_303,     // The first alert fires in a recurrence, after a pause.
        9_300_387, // Two probes with a common dependency fail in the same second, by themselves.
        27_010_669, // An incident is silenced before its cause fires, and then acknowledged.
        2_212_920_666, // A partial failure returns while another target's burn alert fires.
        2_559_450_327, // A probe is edited in a recurrence that only its SLO watches.
        2_944_959_051, // A later failure has more streaks than a check keeps.
        2_944_959_635, // A failure is reported just after the incident before it has closed.
        3_189_219_848, // A silence ends between the bad runs of a partial failure.
        3_189_219_921, // A target recovers and fails again before its burn alert is renewed.
        3_300_000_011, // A burn alert outlasts its own outages, while an older one is recovering.
        4_253_232_284, // A partial failure returns in full, and is acknowledged before its alert.
        4_253_232_435, // The slow rule of a partial failure is acknowledged before the fast one.
        4_284_352_380, // A bad run is reported after the deletion of its probe closed the incident.
    ] {
        assert_no_violation(run_shift, seed..seed + 1, "--shifts");
    }
}

#[test]
fn faults_with_rare_coincidences_break_no_rule() {
    for seed in [
        178,           // The streak of a prober lacks a run.
        224,           // Before an upgrade, late runs extend the outage of a resolved alert.
        60_200_042,    // A prober whose clock is ahead reports a failure from the future.
        60_200_104,    // A ticket about a recurrence is sent anew within its group.
        1_864_826_233, // After an upgrade, the only two aligned members differ.
        2_212_921_642, // Several targets of one burn alert have lasting recurrences.
        2_337_898_733, // A failing zone loses its prober, and the other zone recovers.
        2_337_898_839, // An outage begins while log time lags behind all clocks.
        2_559_450_594, // A prober reports a good run from before the start of its assignment.
        2_900_000_612, // A prober repeats slots of an assignment that has ended since.
        2_944_958_985, // A prober reports a good run of a future slot.
        2_944_959_111, // The streak of a prober lacks a run between two assignments.
        2_944_959_686, // Saves take so long that the members would never compare their states.
        3_189_220_458, // A prober falls silent before a recurrence that another reports late.
        3_189_220_650, // A delivered alert moves to a new page.
        3_452_183_323, // A prober whose clock is ahead reports a recovery from the future.
        3_452_183_435, // A former prober's good runs are newer than all reported bad ones.
        4_253_232_178, // A prober with a wrong clock runs slots that its lost spool had missed.
        4_253_232_324, // A recurrence lasts, and gets its own message on the page that covered it.
        3_875_761_806, // A prober restarts, and repeats its first slot with another result.
        4_167_333_526, // Two periods end with the same good run, after different bad ones.
    ] {
        assert_no_violation(run, seed..seed + 1, "");
    }
}

#[test]
fn wide_network_causes_no_election_and_no_flood() {
    assert_no_violation(run_wide, search::seeds(4), "--wide");
}

#[test]
fn prober_with_a_bad_link_reports_through_a_follower_and_returns() {
    let counts = assert_no_violation(run_bad_link, search::seeds(4), "--bad-link");

    for wanted in ["prober reported through a follower", "prober left its tunnel"] {
        assert!(counts.get(wanted) > 0, "never happened: {wanted}");
    }
}

mod bad_days {
    use super::*;

    #[test]
    fn no_outage_goes_unnotified() {
        assert_no_violation(run_bad_day, chosen_seeds(BAD_DAYS), "--bad-days");
    }
}

mod put_back_bugs {
    use super::*;

    /// The judge of the weather finds these, in tests/sim/tests/weather.rs.
    const IN_WEATHER: [Bug; 8] = [
        Bug::NoRecoveryPeriod,
        Bug::RecurrenceStaysQuiet,
        Bug::NoExtraRuns,
        Bug::OneZoneIsNoise,
        Bug::BurnNeedsTwoZones,
        Bug::NewZoneCounts,
        Bug::ProbersOfUpVoteApart,
        Bug::ReturningProberWaits,
    ];

    #[test]
    fn each_bug_has_a_seed() {
        let pins = pins::read("bugs.txt");
        for (name, _) in BUGS.iter().filter(|(_, bug)| !IN_WEATHER.contains(bug)) {
            assert!(pins.iter().any(|pin| pin.aim == *name), "bugs.txt lacks {name}");
        }
    }

    #[test]
    fn known_bugs_are_found() {
        let run = |pin: &Pin, seed| {
            let (_, bug) = BUGS.iter().find(|(name, _)| *name == pin.aim).expect(&pin.aim);
            pin.simulation()(seed, Some(*bug))
        };
        // A seed that also fails without the bug proves nothing.
        pins::assert_all_hit("bugs.txt", run, |pin, report| {
            report.violation.is_some() && pin.simulation()(report.seed, None).violation.is_none()
        });
    }
}
