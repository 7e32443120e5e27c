//! Runs a little of the benchmark `weather`. This build must meet the aims of rule R18, and the
//! judge must see the faults of the last release.
//!
//! The tests need the program `probity`: the one in `PROBITY`, or else the one that Cargo built.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use clap::ValueEnum;
use probity_sim::weather::{Benchmark, Climate, Kind, Monitor, Pace, Period, Score, Setup};

const SETUPS: [Setup; 3] = [Setup::Plain, Setup::Slo, Setup::ThreeProbers];
/// A day with an SLO or with three probers takes several times as long, so these get fewer events.
const FEW_KINDS: [Kind; 5] =
    [Kind::RestartOfAll, Kind::FlapsFast, Kind::Proxy, Kind::SecondOutage, Kind::LinkGone];

const MINUTE_US: i64 = 60_000_000;

static BENCHMARK: LazyLock<Benchmark> = LazyLock::new(|| {
    let built = Path::new(env!("CARGO_BIN_EXE_probity-sim")).with_file_name("probity");
    let program = std::env::var_os("PROBITY").map_or(built, PathBuf::from);
    Benchmark::prepare(&program, &SETUPS).expect("`probity add` writes the files")
});

fn score(setup: Setup, monitor: Monitor, seed: u64, spells: usize, kinds: &[Kind]) -> Score {
    score_in((setup, Climate::Usual, monitor), seed, spells, kinds)
}

fn score_in(case: (Setup, Climate, Monitor), seed: u64, spells: usize, kinds: &[Kind]) -> Score {
    let period = Period { seeds: seed..seed + 1, spells, kinds: kinds.to_vec(), pace: Pace::Fast };
    BENCHMARK.run(&[case], &period, 1).remove(&case).expect("a score")
}

fn option_value(value: &impl ValueEnum) -> String {
    value.to_possible_value().expect("a name").get_name().to_owned()
}

#[test]
fn each_outage_wakes_a_person_once_and_the_weather_does_not() {
    for (seed, setup) in (0..).zip(SETUPS) {
        let kinds = if setup == Setup::Plain { Kind::value_variants() } else { &FEW_KINDS };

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
        assert_eq!(outages.untold, 0, "untold outages in {context}");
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
        assert_eq!((partly.untold, partly.pages), (0, partly.events), "{setup:?}: {partly:?}");
        assert!(worst_us <= 10 * MINUTE_US, "{setup:?}: a page came after {worst_us} us");
    }
}

#[test]
fn two_percent_of_random_failures_wake_nobody() {
    let case = (Setup::Plain, Climate::TwoPercent, Monitor::ThisBuild);

    let score = score_in(case, 0, 12, &[Kind::Restart, Kind::RestartOfAll, Kind::Down]);

    assert_eq!(score.total().needless_pages, 0, "{:?}", score.total());
    assert_eq!(score.outages().untold, 0, "{:?}", score.outages());
}

#[test]
fn judge_sees_the_faults_of_the_last_release() {
    let kinds = [Kind::Down, Kind::Proxy, Kind::LinkGone, Kind::FlapsFast, Kind::MixedCertificates];

    let score = score(Setup::Plain, Monitor::LastRelease, 0, kinds.len(), &kinds);

    let down = score.of(Some(Kind::Down));
    assert_eq!((down.untold, down.pages), (0, down.events), "plain outages were right: {down:?}");
    let proxy = score.of(Some(Kind::Proxy));
    assert!(proxy.pages >= 20 * proxy.events, "each site behind the proxy paged: {proxy:?}");
    assert_eq!(proxy.misnamed, proxy.events, "no page named all sites: {proxy:?}");
    let link = score.of(Some(Kind::LinkGone));
    assert!(link.needless_pages > 0, "a lost link paged for each site: {link:?}");
    let flapping = score.of(Some(Kind::FlapsFast));
    assert!(flapping.early_resolves > 0, "a flapping site was resolved: {flapping:?}");
    let certificate = score.of(Some(Kind::MixedCertificates));
    assert!(certificate.notices > certificate.events, "notices repeated: {certificate:?}");
}
