//! The oracle of statements (rule R21): each message, page and report must be true.
//!
//! `history` draws what happens, and `cluster` takes the real core through it. `surfaces` fetches
//! what users would read at several moments. `sentences` and `json` find the `claims` in it, and
//! `verify` compares them with the `truth`, which is the targets' own log of requests.
//!
//! `PROBITY_FIRST_SEED` and `PROBITY_SEEDS` choose the histories. With one seed, the test also
//! prints each document that has a false statement.

mod claims;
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

use probity_coordinator::CoordinatorConfig;
use tokio::runtime::Runtime;

use claims::Kind::{self, Completeness, Count, Length, Start, Status, Target, Zone};
use cluster::Cluster;
use history::{Act, History, clock};
use surfaces::{Document, Surface};
use truth::Truth;

/// Four times each story.
const SEEDS: u64 = 48;
/// Histories with rare coincidences. They run unless `PROBITY_FIRST_SEED` is set.
const PINNED: [u64; 15] = [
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
    4_284_352_545, // One target of an SLO recovers while the errors of another go on.
    4_284_352_713, // Scattered errors in two zones go on after their alert has resolved.
    4_284_352_800, // An alert about scattered errors outlasts the verdict "down".
    4_284_353_284, // A silent job reports again while its wait is extended.
    4_284_353_457, // After an edit, errors in one zone delay the verdict while the other recovers.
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

fn run(seed: u64, runtime: &Runtime, report: &Mutex<Report>) {
    let history = History::draw(seed);
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("coordinator.yaml");
    std::fs::write(&path, resources::configuration(&history)).expect("a file");
    let mut config = CoordinatorConfig::load(&path, true).expect("a valid configuration");
    config.data_dir = dir.path().join("data");
    let (mut cluster, mut probes) = (Cluster::start(&history, &config), Vec::new());
    for (at_us, act) in history.acts.iter().copied() {
        while cluster.truth.now_us < at_us {
            for message in cluster.step(at_us) {
                verify_document(&surfaces::of_message(&message), &mut cluster.truth, report);
            }
        }
        cluster.act(act);
        if let Act::Add { probe } = act {
            probes.push(history.probes[probe].name);
        }
        if matches!(act, Act::Browse | Act::BrowseAndType) && cluster.is_running {
            cluster.tick();
            for document in surfaces::visit((runtime, &config), cluster.state.clone(), &probes, act)
            {
                verify_document(&document, &mut cluster.truth, report);
            }
        }
    }
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

#[test]
fn each_statement_is_true() {
    let chosen = number("PROBITY_FIRST_SEED");
    let first = chosen.unwrap_or(0);
    let count = number("PROBITY_SEEDS").unwrap_or(SEEDS);
    let seeds =
        Mutex::new((first..first + count).chain(PINNED.into_iter().filter(|_| chosen.is_none())));
    let report = Mutex::new(Report { quotes_documents: count == 1, ..Report::default() });
    let runtime = Runtime::new().expect("a runtime");

    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(seed) = seeds.lock().ok().and_then(|mut seeds| seeds.next()) {
                    let one =
                        std::thread::scope(|s| s.spawn(|| run(seed, &runtime, &report)).join());
                    assert!(one.is_ok(), "seed {seed} has panicked");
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
            println!("seed {seed}: {text}{}", History::draw(*seed));
        }
    }
    assert!(
        false_ones.is_empty(),
        "again: PROBITY_FIRST_SEED=SEED PROBITY_SEEDS=1 tests/run full oracle"
    );
    for (surface, kinds) in EXPECTED.into_iter().filter(|_| count >= SEEDS) {
        let unseen = kinds.iter().filter(|kind| !verified.contains_key(&(surface, **kind)));
        assert_eq!(Vec::from_iter(unseen), [&Status; 0], "never stated on {surface:?}");
    }
}
