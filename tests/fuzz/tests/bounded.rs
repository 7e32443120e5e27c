//! Fuzzes every parser in `ENTRIES` with a limited, repeatable set of inputs. A parser gets its
//! valid samples, random variations of those samples, inputs that once broke it, and long inputs
//! that are hard to parse. It must not panic, and must stay within its limits on time and memory.
//!
//! Environment variables:
//!
//! - `PROBITY_FUZZ_INPUTS`: the number of variations per parser (2,000 by default); slow parsers
//!   get only a fraction of this number
//! - `PROBITY_FUZZ_SEED`: the random seed for the variations
//! - `PROBITY_FUZZ_BYTES`: the size of the long inputs
//! - `PROBITY_FUZZ_ENTRY`: the name of the only parser to fuzz
//!
//! If an input breaks a parser, the test saves the input in a file. Copy that file to
//! `tests/fuzz/regressions/NAME/`. A stack overflow ends the process before the input is saved. In
//! that case set `PROBITY_FUZZ_KEEP=FILE`: the test then writes each input to FILE before trying
//! it.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use probity_fuzz::mutate::{Random, mutated};
use probity_fuzz::{ENTRIES, Entry, shapes};

const INPUTS: usize = 2_000;
/// The size of a long input.
const BYTES: usize = 64 << 10;
/// If a parser needs longer than this for one input, the test reports that the parser hangs.
const PATIENCE: Duration = Duration::from_secs(120);

fn setting(name: &str, default: usize) -> usize {
    std::env::var(name).ok().and_then(|v| v.parse().ok()).unwrap_or(default)
}

fn short_inputs(entry: &Entry) -> Vec<Vec<u8>> {
    let seeds = (entry.seeds)();
    assert!(!seeds.is_empty(), "{}: the entry has no seeds", entry.name);
    let mut all = seeds.clone();
    all.push(Vec::new());
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions").join(entry.name);
    all.extend(
        std::fs::read_dir(dir)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|e| std::fs::read(e.path()).ok()),
    );
    // Each entry has its own random numbers, so a change of another entry does not change its
    // inputs.
    let name = entry.name.bytes().fold(0u64, |n, b| n.wrapping_mul(31).wrapping_add(u64::from(b)));
    let mut random = Random::new(name ^ setting("PROBITY_FUZZ_SEED", 1) as u64);
    all.extend(
        (0..setting("PROBITY_FUZZ_INPUTS", INPUTS) * entry.per_mille / 1_000)
            .map(|_| mutated(&seeds, &mut random)),
    );
    all
}

/// Runs an entry on all inputs, on a separate thread. If an input fails, returns a message that
/// names the problem and the file in which the input was saved.
fn find_failure(entry: &'static Entry) -> Option<String> {
    let (reported, tells) = mpsc::channel::<(String, Vec<u8>)>();
    let run = std::thread::spawn(move || {
        let keep = std::env::var_os("PROBITY_FUZZ_KEEP");
        let short = short_inputs(entry).into_iter().map(|input| ("short".to_owned(), input));
        for (name, input) in short.chain(shapes::all(setting("PROBITY_FUZZ_BYTES", BYTES))) {
            if let Some(file) = &keep {
                std::fs::write(file, &input).expect("the input is kept");
            }
            if reported.send((name, input.clone())).is_err() {
                return;
            }
            entry.check(&input);
        }
    });
    let mut last = Default::default();
    let end = loop {
        match tells.recv_timeout(PATIENCE) {
            Ok(input) => last = input,
            Err(end) => break end,
        }
    };
    let what = match end {
        mpsc::RecvTimeoutError::Timeout => "does not end",
        mpsc::RecvTimeoutError::Disconnected => {
            run.join().err()?;
            "panics or exceeds its budget: see above"
        }
    };
    let (name, input) = last;
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("broken-{}", entry.name));
    std::fs::write(&file, &input).expect("the input is written");
    Some(format!(
        "{}: {what}; input: {name}, {} bytes in {}",
        entry.name,
        input.len(),
        file.display()
    ))
}

#[test]
fn every_entry_stays_within_its_budget() {
    let only = std::env::var("PROBITY_FUZZ_ENTRY").ok();
    let failures: Vec<String> = ENTRIES
        .iter()
        .filter(|e| only.as_ref().is_none_or(|name| name == e.name))
        .filter_map(find_failure)
        .collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn every_entry_has_a_fuzz_target() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("libfuzzer/fuzz_targets");
    let targets: BTreeSet<String> = std::fs::read_dir(dir)
        .expect("fuzz_targets")
        .map(|e| {
            e.expect("an entry").path().file_stem().expect("a name").to_string_lossy().into_owned()
        })
        .collect();
    let entries: BTreeSet<String> = ENTRIES.iter().map(|e| e.name.to_owned()).collect();
    assert_eq!(
        targets, entries,
        "fuzz_targets/ has one file for each row of ENTRIES: run libfuzzer/write_targets"
    );
}
