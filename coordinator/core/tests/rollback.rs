//! Until the command version is raised, a member can return to the last release with its store.
//!
//! That release hashes the stored bytes of a record, but drops unknown fields when it saves the
//! record again. One such field makes a member replace its state again and again.
//! `git archive COMMIT proto/schema | tar xO | gzip` writes `fixtures/last-release-schema.txt.gz`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use probity_core::{LAST_RELEASE_VERSION, State, apply};
use probity_proto::v1::Command;
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use protox::prost_reflect::{DescriptorPool, Kind, MessageDescriptor};

use crate::common::stored::{from_hex, unpack};

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures")
}

/// The message of each table, as the last release knows it.
static TABLES: LazyLock<BTreeMap<u32, MessageDescriptor>> = LazyLock::new(|| {
    let schema = compile_schema();
    let tables = include_str!("../src/state/mod.rs").lines().filter_map(parse_table);
    tables.filter_map(|(number, name)| Some((number, schema.get_message_by_name(&name)?))).collect()
});

fn compile_schema() -> DescriptorPool {
    let text = unpack(&fixtures().join("last-release-schema.txt.gz"));
    let is_header =
        |line: &str| ["syntax ", "package ", "import "].iter().any(|w| line.starts_with(*w));
    let mut lines = vec!["syntax = \"proto3\";", "package probity.v1;"];
    lines.extend(text.lines().filter(|line| !is_header(line)));
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let file = dir.join(format!("last_release_{}.proto", std::process::id()));
    std::fs::write(&file, lines.join("\n")).expect("written");
    let set = protox::compile([&file], [dir]).expect("the schema compiles");
    std::fs::remove_file(file).expect("removed");
    DescriptorPool::from_file_descriptor_set(set).expect("a valid schema")
}

/// Reads a line such as `meta: MetaRecord = 1, key ...`.
fn parse_table(line: &str) -> Option<(u32, String)> {
    let (declaration, rest) = line.split_once(" = ")?;
    let message = declaration.split_whitespace().nth(1)?;
    Some((rest.split_once(',')?.0.parse().ok()?, format!("probity.v1.{message}")))
}

/// Saves the changed records of `state`, and returns their unknown fields.
fn unknown_fields(state: &mut State) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    state.freeze(false);
    loop {
        let (changes, is_last) = state.drain(1 << 20);
        for change in changes {
            let bytes = change.value.unwrap_or_default();
            let message = TABLES.get(&change.table).expect("a table of the last release");
            search(message, &bytes, &mut found);
        }
        if is_last {
            return found;
        }
    }
}

fn search(message: &MessageDescriptor, mut bytes: &[u8], found: &mut BTreeSet<String>) {
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes).expect("a key");
        let kind = message.get_field(number).map(|field| field.kind());
        if kind.is_none() {
            found.insert(format!("{}.{number}", message.full_name()));
        }
        if wire_type != WireType::LengthDelimited {
            skip_field(wire_type, number, &mut bytes, DecodeContext::default()).expect("a value");
            continue;
        }
        let length = decode_varint(&mut bytes).expect("a length") as usize;
        let value = bytes.split_off(..length).expect("a value");
        if let Some(Kind::Message(inner)) = kind {
            search(&inner, value, found);
        }
    }
}

#[test]
fn logs_of_the_last_release_store_only_its_fields() {
    let mut found = BTreeSet::new();
    for file in std::fs::read_dir(fixtures().join("logs")).expect("the logs") {
        let text = unpack(&file.expect("a file").path());
        let mut state = State::new();
        let mut last_index = 0;
        for (index, hex) in text.lines().filter_map(|l| l.strip_prefix("> ")?.split_once(' ')) {
            let index: u64 = index.parse().expect("an index");
            if index <= last_index {
                state = State::new();
            }
            last_index = index;
            apply(&mut state, index, &Command::decode(&from_hex(hex)[..]).expect("a command"));
            if state.meta().version == LAST_RELEASE_VERSION {
                found.extend(unknown_fields(&mut state));
            }
        }
    }
    assert!(found.is_empty(), "these fields must wait for the next command version: {found:?}");
}
