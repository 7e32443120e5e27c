//! Worlds that begin with a state which the rules of an older release have made.
//!
//! A file in `fixtures/states/` is compressed text. Each line has a table's number, an encoded
//! record in hexadecimal digits, and its key. These rules are gone, so no file can be made again.

use std::io::Read;
use std::path::Path;

use flate2::read::GzDecoder;
use probity_core::State;

use super::World;

/// Reads a compressed text in the folder `fixtures`.
pub fn unpack(path: &Path) -> String {
    let mut text = String::new();
    let file = std::fs::File::open(path).expect("a fixture");
    GzDecoder::new(file).read_to_string(&mut text).expect("compressed text");
    text
}

pub fn from_hex(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal digits");
    (0..hex.len()).step_by(2).map(byte).collect()
}

impl World {
    /// Opens the stored state `name`. No command has been applied to it yet.
    pub fn stored(name: &str) -> World {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/states");
        let mut state = State::new();
        for line in unpack(&dir.join(format!("{name}.txt.gz"))).lines() {
            let (table, rest) = line.split_once(' ').expect("a table");
            let (hex, key) = rest.split_once(' ').expect("a record and a key");
            state.load(table.parse().expect("a number"), key, &from_hex(hex)).expect("a record");
        }
        let probers = state.probers.iter();
        let spools = probers.map(|p| (p.name.clone(), (format!("{}-1", p.name), p.last_sequence)));
        World {
            is_unchecked: false,
            index: 1_000_000,
            time_us: state.now(),
            spools: spools.collect(),
            log: Vec::new(),
            history: Default::default(),
            state,
        }
    }
}
