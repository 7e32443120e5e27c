//! Runs a little of the benchmark `weather`. This build must meet the aims of rules R18 and R19.
//! The judge must see the put-back bugs.
//!
//! The tests need the program `probity`: the one in `PROBITY`, or else the one that Cargo built.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use clap::ValueEnum;
use probity_sim::Bug;
use probity_sim::weather::{Benchmark, Climate, Kind, Monitor, Pace, Period, Score, Setup};

const SETUPS: [Setup; 3] = [Setup::Plain, Setup::Slo, Setup::ThreeProbers];
/// A day with an SLO or with three probers takes several times as long, so these get fewer events.
const FEW_KINDS: [Kind; 5] =
    [Kind::RestartOfAll, Kind::FlapsFast, Kind::Proxy, Kind::SecondOutage, Kind::LinkGone];

const MINUTE_US: i64 = 60_000_000;

static BENCHMARK: LazyLock<Benchmark> = LazyLock::new(|| {
    let built = Path::new(env!("CARGO_BIN_EXE_probity-sim")).with_file_name("probity");
    let program = std::env::var_os("PROBITY").map_or(built, PathBuf::from);
    Benchmark::prepare(&program, Setup::value_variants()).expect("`probity add` writes the files")
});

fn score(setup: Setup, monitor: Monitor, seed: u64, spells: usize, kinds: &[Kind]) -> Score {
    score_in((setup, Climate::Usual, monitor), seed, spells, kinds)
}

fn score_in(case: (Setup, Climate, Monitor), seed: u64, spells: usize, kinds: &[Kind]) -> Score {
    run(case, &period(seed, spells, kinds))
}

fn period(seed: u64, spells: usize, kinds: &[Kind]) -> Period {
    Period {
        seeds: seed..seed + 1,
        spells,
        kinds: kinds.to_vec(),
        pace: Pace::Fast,
        long_interval_us: None,
        bug: None,
    }
}

fn run(case: (Setup, Climate, Monitor), period: &Period) -> Score {
    BENCHMARK.run(&[case], period, 1).remove(&case).expect("a score")
}

fn option_value(value: &impl ValueEnum) -> String {
    value.to_possible_value().expect("a name").get_name().to_owned()
}

#[test]
fn each_outage_wakes_a_person_once_and_the_weather_does_not() {
    for (seed, setup) in (0..).zip(SETUPS) {
        let all = period(seed, 0, &[]).kinds_in(setup);
        let kinds = if setup == Setup::Plain { &all[..] } else { &FEW_KINDS };

        let score = score(setup, Monitor::ThisBuild, seed, kinds.len(), kinds);

        let outages = score.outages();
        let needless = score.total().needless_pages;
        let only: Vec<String> = kinds.iter().map(option_value).collect();
        let context = format!(
            "{outages:?}\nsee: probity-sim weather --days 1 --climate usual --complaints --from \
             {seed} --setup {} --only {}",
            option_value(&setup),
            only.join(",")
        );
        assert_eq!(outages.unnotified, 0, "untold outages in {context}");
        assert!(outages.pages * 10 <= outages.events * 11, "too many pages in {context}");
        assert!(outages.early_resolves * 50 < outages.events, "early resolves in {context}");
        assert!(needless <= 1, "{needless} needless pages in {context}");
    }
}

#[test]
fn site_that_fails_partly_pages_once_within_ten_minutes() {
    for (setup, spells) in [(Setup::Plain, 8), (Setup::Slo, 2), (Setup::ThreeProbers, 4)] {
        let score = score(setup, Monitor::ThisBuild, 0, spells, &[Kind::FailsPartly]);

        let partly = score.of(Some(Kind::FailsPartly));
        let (_, worst_us) = partly.mean_and_worst_wait_us();
        assert_eq!((partly.unnotified, partly.pages), (0, partly.events), "{setup:?}: {partly:?}");
        assert!(worst_us <= 10 * MINUTE_US, "{setup:?}: a page came after {worst_us} us");
    }
}

#[test]
fn two_percent_of_random_failures_wake_nobody() {
    let case = (Setup::Plain, Climate::TwoPercent, Monitor::ThisBuild);

    let score = score_in(case, 0, 12, &[Kind::Restart, Kind::RestartOfAll, Kind::Down]);

    assert_eq!(score.total().needless_pages, 0, "{:?}", score.total());
    assert_eq!(score.outages().unnotified, 0, "{:?}", score.outages());
}

#[test]
fn each_event_in_several_places_is_notified_rightly() {
    // `FAULTS` has the other kinds.
    let in_two = [Kind::ProberJoins, Kind::FarProberJoins, Kind::LossyLine, Kind::DownInDyingZone];
    for (seed, setup, kinds) in [
        (0, Setup::TwoZones, &in_two[..]),
        (1, Setup::ThreeZones, &[Kind::ProberRestarts, Kind::EdgeFails]),
        (2, Setup::SixZones, &[Kind::ProberReplaced, Kind::DownMeanwhile]),
    ] {
        let score = score(setup, Monitor::ThisBuild, seed, kinds.len(), kinds);

        assert_eq!(score.complaints(), [""; 0], "{setup:?}, seed {seed}, {kinds:?}");
    }
}

/// Known faults: each with its put-back bug, its weather, and the complaint.
const FAULTS: [(Bug, Setup, Kind, u64, &str); 8] = [
    (Bug::NoRecoveryPeriod, Setup::Plain, Kind::FlapsSlowly, 0, "pages"),
    (Bug::RecurrenceStaysQuiet, Setup::Plain, Kind::Recurrence, 0, "untold"),
    (Bug::AcknowledgementCoversAll, Setup::Plain, Kind::Cascade, 0, "untold"),
    (Bug::OneZoneIsNoise, Setup::TwoZones, Kind::DownInZone, 0, "untold"),
    (Bug::BurnNeedsTwoZones, Setup::ThreeZonesSlo, Kind::StaysDownInZone, 0, "untold"),
    (Bug::NewZoneCounts, Setup::ThreeZones, Kind::ZoneDies, 0, "a needless page"),
    (Bug::ProbersOfUpVoteApart, Setup::ThreeZones, Kind::DownInTwoZones, 0, "all its sites"),
    (Bug::ReturningProberWaits, Setup::ThreeZones, Kind::DownAfterCuts, 0, "untold"),
];

#[test]
fn judge_finds_each_put_back_bug() {
    let mut wrong = Vec::new();
    for (bug, setup, kind, seed, complaint) in FAULTS {
        for (bug, is_expected) in [(Some(bug), true), (None, false)] {
            let period = Period { bug, ..period(seed, 1, &[kind]) };

            let score = run((setup, Climate::Usual, Monitor::ThisBuild), &period);

            let all = score.complaints();
            if all.iter().any(|text| !is_expected || text.contains(complaint)) != is_expected {
                wrong.push(format!("{setup:?}, {kind:?}, {bug:?}: {all:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn long_interval_delays_no_page_after_the_first_bad_run() {
    for (setup, minutes, bug) in [
        (Setup::Plain, 1, None),
        (Setup::ThreeProbers, 5, None),
        (Setup::ThreeZones, 60, None),
        (Setup::ThreeProbers, 720, None),
        (Setup::Plain, 5, Some(Bug::NoExtraRuns)),
    ] {
        let long_interval_us = Some(minutes * MINUTE_US as u64);
        let period = Period { long_interval_us, bug, ..period(0, 3, &[Kind::Proxy]) };

        let outages = run((setup, Climate::Usual, Monitor::ThisBuild), &period).outages();

        assert_eq!(outages.unnotified > 0, bug.is_some(), "{minutes} min: {outages:?}");
        assert_eq!(outages.to_page_us.is_empty(), bug.is_some(), "{minutes} min: {outages:?}");
    }
}

#[test]
fn outages_that_zones_or_long_intervals_can_hide_are_reported() {
    let mut wrong = Vec::new();
    for (setup, kind, minutes, spells) in [
        (Setup::TwoZones, Kind::FirewallCloses, None, 1),
        (Setup::ThreeZones, Kind::DownBesideAbsentZone, None, 1),
        (Setup::ThreeZones, Kind::NewHostFails, None, 1),
        (Setup::TwoZones, Kind::FailureMoves, None, 1),
        (Setup::SixZones, Kind::FailureSpreads, None, 1),
        (Setup::Plain, Kind::CrashLoop, Some(5), 8),
    ] {
        let long_interval_us = minutes.map(|minutes| minutes * MINUTE_US as u64);
        let period = Period { long_interval_us, ..period(0, spells, &[kind]) };

        let score = run((setup, Climate::Usual, Monitor::ThisBuild), &period);

        if score.total().unnotified > 0 {
            wrong.push(format!("{kind:?}: {:?}", score.complaints()));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
