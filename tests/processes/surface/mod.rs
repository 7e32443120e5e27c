//! The public surface: all that a user's script, file, dashboard or client can name.
//!
//! `tests/fixtures/surface/` has one line for each thing. A test fails if the code no longer offers
//! one of them (rule R16). New things fail no test. `PROBITY_WRITE=1 cargo test --test processes
//! surface` adds their lines, and never removes a line.

mod answers;
mod declared;
mod openapi;
mod system;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

type Lines = BTreeSet<String>;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn is_writing() -> bool {
    std::env::var_os("PROBITY_WRITE").is_some()
}

/// One file of the snapshot.
struct Snapshot {
    path: PathBuf,
    lines: Lines,
}

impl Snapshot {
    fn read(name: &str) -> Snapshot {
        let path = root().join(format!("tests/fixtures/surface/{name}.txt"));
        let text = std::fs::read_to_string(&path).expect(name);
        Snapshot { path, lines: text.lines().map(str::to_owned).collect() }
    }

    /// With `PROBITY_WRITE`, adds the lines to the file.
    fn add(&self, offered: &Lines) {
        if is_writing() {
            let text: String = self.lines.union(offered).map(|line| format!("{line}\n")).collect();
            std::fs::write(&self.path, text).expect("the snapshot is written");
        }
    }

    /// Describes the lines that are no longer offered. The text is empty if there are none.
    fn losses(&self, offered: &Lines) -> String {
        let file = self.path.strip_prefix(root()).unwrap_or(&self.path).display();
        let lost = self.lines.difference(offered);
        lost.map(|line| format!("{file}: no longer offered: {line}\n")).collect()
    }
}

fn assert_offered(name: &str, offered: &Lines) {
    let snapshot = Snapshot::read(name);
    snapshot.add(offered);
    let losses = snapshot.losses(offered);
    assert!(losses.is_empty(), "{losses}");
}

#[test]
fn commands_and_flags_stay() {
    assert_offered("commands", &declared::commands());
}

#[test]
fn fields_of_resources_stay() {
    assert_offered("resources", &declared::resources());
}

#[test]
fn keys_of_configuration_files_stay() {
    assert_offered("configuration", &declared::configuration());
}

#[test]
fn rpcs_and_their_messages_stay() {
    assert_offered("rpcs", &declared::rpcs());
}

#[test]
fn definitions_of_metrics_stay() {
    assert_offered("defined-metrics", &declared::metrics());
}

/// Limit for the game days of the next test. One is enough, unless a busy host spoils it.
const ROUNDS_MAX: usize = 8;
/// A new line is written only if this many rounds in a row show it. So the snapshot gets no field
/// that an answer has only by chance.
const WRITING_ROUNDS: usize = 4;

/// An answer leaves out empty fields, so no single answer shows all of them. The test goes on until
/// each line of the snapshot has appeared once. At its end, the system has something of every
/// kind, so the test also compares the answers with the OpenAPI document.
#[test]
fn routes_json_fields_and_metrics_stay() {
    let system = system::System::start();
    let document = system.get(system::Site::Coordinator, "/api/v1/openapi.json");
    assert_offered("openapi", &declared::api(&document));
    let routes = Snapshot::read("routes");
    let offered = answers::routes(&system, &routes.lines);
    routes.add(&offered);
    let snapshots = ["json", "metrics"].map(Snapshot::read);
    let (mut seen, mut steady) = (Lines::new(), None::<[Lines; 2]>);
    let losses = |seen: &Lines| snapshots.iter().map(|s| s.losses(seen)).collect::<String>();

    for round in 1..=ROUNDS_MAX {
        let found = answers::round(&system);
        seen.extend(found.iter().flatten().cloned());
        let before = steady.unwrap_or_else(|| found.clone());
        steady = Some([0, 1].map(|i| &before[i] & &found[i]));
        let missing = losses(&seen);
        println!("after round {round}:\n{missing}");
        if missing.is_empty() && (!is_writing() || round >= WRITING_ROUNDS) {
            break;
        }
    }

    snapshots.iter().zip(steady.iter().flatten()).for_each(|(file, lines)| file.add(lines));
    let losses = routes.losses(&offered) + &losses(&seen);
    assert!(losses.is_empty(), "{losses}");
    openapi::assert_describes(&system, &offered);
}
