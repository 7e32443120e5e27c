//! The oracle of statements (rule R21): each message, page and report must be true.
//!
//! `history` draws what happens, and `cluster` takes the real core through it. `surfaces` fetches
//! what users would read at several moments. `sentences` and `json` find the `claims` in it, and
//! `verify` compares them with the `truth`, which is the targets' own log of requests.
//! `closed` reads an outage again long afterwards.
//!
//! `PROBITY_FIRST_SEED` and `PROBITY_SEEDS` choose the histories. With one seed, the test also
//! prints each document that has a false statement.

mod claims;
mod closed;
mod cluster;
mod history;
mod json;
mod outages;
mod phrases;
mod resources;
mod sentences;
mod surfaces;
mod tokens;
mod truth;
mod verify;

use std::collections::BTreeMap;
use std::sync::Mutex;

use tokio::runtime::Runtime;

use claims::Kind::{self, Completeness, Count, Length, Start, Status, Target, Zone};
use cluster::Cluster;
use history::{Act, History, Situation, clock};
use surfaces::{Document, Surface};
use truth::Truth;

/// Three times each story.
const SEEDS: u64 = 36;
/// Each situation has this many variants, and the default run has one seed for each.
const VARIANTS: usize = 3;
const SITUATION_SHARE: u64 = SEEDS / VARIANTS as u64;
/// The storm makes this situation the slowest.
const CLOSED_OUTAGE_SHARE: u64 = 100;
/// Fewer histories may lack a statement of `EXPECTED` by chance.
const EXPECTED_SEEDS_MIN: usize = 48;
/// Histories with rare coincidences. They run unless `PROBITY_FIRST_SEED` is set.
const PINNED: [u64; 16] = [
    484_776_067,   // The only working zone loses its prober.
    484_776_852,   // After a restart, a zone with one bad run reports before the others.
    2_944_959_232, // A zone recovers in the period of a burn alert.
    2_944_959_391, // An outage of one zone recurs in all zones.
    2_944_959_429, // An edit comes between the good runs of a recovery.
    2_944_959_584, // A prober stops before it sees the recovery.
    2_944_959_733, // The prober with the last bad run restarts.
    2_944_959_751, // A job stays silent through a restart of the coordinator.
    2_944_959_764, // One target recovers while another is down and has no alert yet.
    2_944_959_816, // A job stays silent through a restart of all processes.
    3_400_000_173, // One probe of an incident is down, and another has scattered errors.
    4_284_352_545, // One target of an SLO recovers while the errors of another go on.
    4_284_352_713, // Scattered errors in two zones go on after their alert has resolved.
    4_284_352_800, // An alert about scattered errors outlasts the verdict "down".
    4_284_353_284, // A silent job reports again while its wait is extended.
    4_284_353_457, // After an edit, errors in one zone delay the verdict while the other recovers.
];
/// The same for the situations.
const PINNED_SITUATIONS: [(Situation, u64); 5] = [
    (Situation::Restart, 3_400_000_005), // The first good run follows a gap.
    (Situation::DeadProber, 3_400_000_004), // The prober of the only failing zone returns.
    (Situation::DeadProber, 3_400_000_102), // One zone recovers while the other is silent.
    (Situation::DeadProber, 3_500_000_101), // One zone is silent, one fails, and one has recovered.
    (Situation::SlowRuns, 3_500_000_105), // A slow target goes down before its next alert fires.
];
/// So many false statements are printed for each surface and reason.
const EXAMPLES_MAX: usize = 2;

/// What each surface must state in some history. If one of these is never seen, its wording has
/// changed, and the oracle no longer understands it.
const EXPECTED: [(Surface, &[Kind]); 16] = [
    (Surface::Chat, &[Status, Start, Length, Count, Zone, Target]),
    (Surface::Pager, &[Status, Start, Length, Count, Zone, Target]),
    (Surface::Describe, &[Status, Start, Length, Count, Zone, Target]),
    (Surface::ProbeTable, &[Status]),
    (Surface::IncidentTable, &[Status, Length, Target]),
    (Surface::UptimeCommand, &[Start, Length, Count, Target, Completeness]),
    (Surface::Overview, &[Status, Length, Count, Zone, Target, Completeness]),
    (Surface::ProbePage, &[Status, Start, Length, Count, Zone, Target]),
    (Surface::IncidentList, &[Status, Start, Length, Zone, Target]),
    (Surface::IncidentPage, &[Status, Start, Length, Count, Zone, Target]),
    (Surface::UptimePage, &[Start, Length, Count, Target, Completeness]),
    (Surface::PublicPage, &[Status, Start, Length, Zone, Completeness]),
    (Surface::Feed, &[Status, Start, Length, Completeness]),
    (Surface::Badges, &[Status, Length]),
    (Surface::StatusJson, &[Status, Start, Length, Zone, Completeness]),
    (Surface::Api, &[Status, Start, Length, Count, Zone, Target, Completeness]),
];

#[derive(Default)]
struct Report {
    verified: BTreeMap<(Surface, Kind), u64>,
    /// By the surface and the reason: the first false statement of each seed.
    false_ones: BTreeMap<(Surface, &'static str), BTreeMap<u64, String>>,
    quotes_documents: bool,
}

fn verify_document(document: &Document, truth: &mut Truth<'_>, report: &Mutex<Report>) {
    let read = if document.surface.is_json() { json::read } else { sentences::read };
    let statements = read(document, truth.history);
    if document.surface == Surface::Pager {
        let now_us = truth.now_us;
        truth.pages.extend(verify::paged(&statements).map(|subject| (now_us, subject)));
    }
    for statement in statements {
        let reason = verify::refute(truth, &statement);
        let mut report = report.lock().expect("no panic");
        for kind in statement.kinds() {
            *report.verified.entry((document.surface, kind)).or_default() += 1;
        }
        let Some(reason) = reason else { continue };
        let quote = statement.quote.replace('\n', "\n  > ");
        let mut text =
            format!("at {}, {} says:\n  > {quote}\n", clock(truth.now_us), document.source);
        if report.quotes_documents && !document.surface.is_json() {
            text += &format!("read as {statement:?} from:\n{}\n", document.text);
        }
        let seeds = report.false_ones.entry((document.surface, reason)).or_default();
        seeds.entry(truth.history.seed).or_insert(text);
    }
}

fn run(history: &History, runtime: &Runtime, report: &Mutex<Report>) {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut cluster, mut added) = (Cluster::start(history, dir.path()), Vec::new());
    for (at_us, act) in history.acts.iter().copied() {
        while cluster.truth.now_us < at_us {
            for message in cluster.step(at_us) {
                verify_document(&surfaces::of_message(&message), &mut cluster.truth, report);
            }
        }
        cluster.act(act);
        if let Act::Add { probe } = act {
            added.push(probe);
        }
        if matches!(act, Act::Browse | Act::BrowseAndType) && cluster.is_running {
            cluster.tick();
            let probes = Vec::from_iter(added.iter().map(|probe| cluster.name_of(*probe)));
            let services = Vec::from_iter(added.iter().map(|probe| history.probes[*probe].name));
            let (config, state) = (cluster.present_config(), cluster.state.clone());
            let names = (probes.as_slice(), services.as_slice());
            for document in surfaces::visit((runtime, &config), state, names, act) {
                verify_document(&document, &mut cluster.truth, report);
            }
        }
    }
    if history.situation == Situation::ClosedOutage {
        closed::verify(&mut cluster, runtime);
    }
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

/// A situation runs one seed for every `share` seeds of the stories.
fn seeds(share: u64) -> Vec<u64> {
    let first = number("PROBITY_FIRST_SEED").unwrap_or(0);
    let count = number("PROBITY_SEEDS").unwrap_or(SEEDS);
    Vec::from_iter(first..first + count.div_ceil(share))
}

/// Fails if a statement is false. Returns how many statements it has verified.
fn verify_seeds(situation: Situation, seeds: &[u64]) -> BTreeMap<(Surface, Kind), u64> {
    let quotes_documents = number("PROBITY_SEEDS") == Some(1);
    let report = Mutex::new(Report { quotes_documents, ..Report::default() });
    let seeds = Mutex::new(seeds.iter().copied());
    let runtime = Runtime::new().expect("a runtime");

    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(seed) = seeds.lock().ok().and_then(|mut seeds| seeds.next()) {
                    let history = History::draw(situation, seed);
                    let one =
                        std::thread::scope(|s| s.spawn(|| run(&history, &runtime, &report)).join());
                    assert!(one.is_ok(), "seed {seed} has panicked:\n{history}");
                }
            });
        }
    });

    let Report { verified, false_ones, .. } = report.into_inner().expect("no panic");
    for (surface, _) in EXPECTED {
        let own = verified.iter().filter(|((of, _), _)| *of == surface);
        println!("{surface:?}: {:?}", BTreeMap::from_iter(own.map(|((_, kind), n)| (kind, n))));
    }
    for ((surface, reason), seeds) in &false_ones {
        println!("\nFALSE on {surface:?}: {reason}; seeds {:?}", Vec::from_iter(seeds.keys()));
        for (seed, text) in seeds.iter().take(EXAMPLES_MAX) {
            println!("seed {seed}: {text}{}", History::draw(situation, *seed));
        }
    }
    assert!(
        false_ones.is_empty(),
        "again: PROBITY_FIRST_SEED=SEED PROBITY_SEEDS=1 tests/run full oracle"
    );
    verified
}

/// Also fails if no surface makes the kind of statement that the situation is about.
fn verify_situation(situation: Situation, expected: Kind) {
    let mut seeds = seeds(SITUATION_SHARE);
    if number("PROBITY_FIRST_SEED").is_none() {
        let pinned = PINNED_SITUATIONS.into_iter().filter(|(own, _)| *own == situation);
        seeds.extend(pinned.map(|(_, seed)| seed));
    }
    let verified = verify_seeds(situation, &seeds);
    let is_stated = verified.keys().any(|(_, kind)| *kind == expected);
    assert!(is_stated || seeds.len() < VARIANTS, "never stated: {expected:?}");
}

#[test]
fn each_statement_is_true() {
    let mut seeds = seeds(1);
    if number("PROBITY_FIRST_SEED").is_none() {
        seeds.extend(PINNED);
    }
    let verified = verify_seeds(Situation::Stories, &seeds);
    for (surface, kinds) in EXPECTED.into_iter().filter(|_| seeds.len() >= EXPECTED_SEEDS_MIN) {
        let unseen = kinds.iter().filter(|kind| !verified.contains_key(&(surface, **kind)));
        assert_eq!(Vec::from_iter(unseen), [&Status; 0], "never stated on {surface:?}");
    }
}

#[test]
fn slow_runs_are_called_slow() {
    verify_situation(Situation::SlowRuns, Kind::Slowness);
}

#[test]
fn pause_is_neither_a_failure_nor_a_recovery() {
    verify_situation(Situation::Pause, Kind::Pause);
}

#[test]
fn failure_that_begins_in_a_window_is_maintenance() {
    verify_situation(Situation::FailureInWindow, Kind::Maintenance);
}

#[test]
fn window_that_starts_during_an_outage_hides_nothing() {
    verify_situation(Situation::WindowInOutage, Completeness);
}

#[test]
fn renamed_probe_keeps_its_outage() {
    verify_situation(Situation::Rename, Completeness);
}

#[test]
fn vote_of_a_dead_prober_is_not_a_present_failure() {
    verify_situation(Situation::DeadProber, Kind::Absence);
}

#[test]
fn restart_during_an_outage_leaves_a_gap() {
    verify_situation(Situation::Restart, Completeness);
}

#[test]
fn closed_outage_reads_the_same_later() {
    verify_seeds(Situation::ClosedOutage, &seeds(CLOSED_OUTAGE_SHARE));
}
