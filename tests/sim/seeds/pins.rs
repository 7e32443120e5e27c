//! Checks the pinned seeds in `bugs.txt` and `cases.txt`.
//! For a seed in `cases.txt`, a counter shows that it still reaches its rare state.
//!
//! A change of timing can make a seed miss its aim, which fails the test. With
//! `PROBITY_SEARCH=500`, the test tries up to 500 seeds for each such line, and writes the one that
//! it finds into the file.

use std::fs;
use std::path::{Path, PathBuf};

use probity_sim::{Report, run, run_bad_day, run_shift};

use crate::search::{self, Simulation};

/// A line of a file: a simulation, a seed, and the name of a bug or a counter.
pub(crate) struct Pin {
    kind: String,
    seed: u64,
    pub(crate) aim: String,
}

impl Pin {
    fn parse(line: &str) -> Option<Pin> {
        let (kind, rest) = line.split_once(' ')?;
        let (seed, aim) = rest.split_once(' ')?;
        Some(Pin { kind: kind.to_owned(), seed: seed.parse().ok()?, aim: aim.to_owned() })
    }

    fn line(&self, seed: u64) -> String {
        format!("{} {seed} {}\n", self.kind, self.aim)
    }

    pub(crate) fn simulation(&self) -> Simulation {
        match self.kind.as_str() {
            "ordinary" => run,
            "bad-day" => run_bad_day,
            "shift" => run_shift,
            other => panic!("unknown simulation {other:?}: expected ordinary, bad-day or shift"),
        }
    }
}

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

pub(crate) fn read(file: &str) -> Vec<Pin> {
    let text = fs::read_to_string(path(file)).expect(file);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| Pin::parse(line).expect(line)).collect()
}

/// Asserts that the report of each pinned seed `hits` its aim.
pub(crate) fn assert_all_hit(
    file: &str,
    run: fn(&Pin, u64) -> Report,
    hits: fn(&Pin, &Report) -> bool,
) {
    let mut missed = String::new();
    for pin in read(file).iter().filter(|pin| !hits(pin, &run(pin, pin.seed))) {
        let seeds = search::seeds(search::number("PROBITY_SEARCH").unwrap_or(0));
        let (_, found) =
            search::run_seeds(seeds, |seed| run(pin, seed), |report| hits(pin, report));
        let Some(report) = found else {
            missed += &pin.line(pin.seed);
            continue;
        };
        let text = fs::read_to_string(path(file)).expect(file);
        let text = text.replace(&pin.line(pin.seed), &pin.line(report.seed));
        fs::write(path(file), text).expect(file);
    }
    assert!(
        missed.is_empty(),
        "these seeds of {file} miss; PROBITY_SEARCH=500 pins new ones:\n{missed}"
    );
}
