//! Protects the field numbers of the gRPC messages, which two releases exchange during an upgrade.
//!
//! `tests/fixtures/rpcs.txt` lists each method, field and enum value. A field or a value may leave
//! the list only with its whole type, or if the schema reserves its number.
//! `PROBITY_WRITE=1 tests/run repository -- rpcs` records the changes that follow this rule.

use std::collections::BTreeSet;

use probity_style::{read, root};
use protox::prost_reflect::{DescriptorPool, Kind, MessageDescriptor};

use crate::generated::check;

const RECORD: &str = "tests/fixtures/rpcs.txt";

fn schema() -> DescriptorPool {
    let folders = ["proto/rpc/schema", "proto/schema"].map(|folder| root().join(folder));
    let set = protox::compile(["api.proto"], folders).expect("the schema compiles");
    DescriptorPool::from_file_descriptor_set(set).expect("a valid schema")
}

fn list(pool: &DescriptorPool) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for method in pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()) {
        let stream = |is_stream| if is_stream { "stream " } else { "" };
        lines.insert(format!(
            "rpc {}({}{}) returns ({}{})",
            method.full_name(),
            stream(method.is_client_streaming()),
            method.input().name(),
            stream(method.is_server_streaming()),
            method.output().name()
        ));
        add_message(&method.input(), &mut lines);
        add_message(&method.output(), &mut lines);
    }
    lines
}

fn add_message(message: &MessageDescriptor, lines: &mut BTreeSet<String>) {
    for field in message.fields() {
        let many = if field.is_list() { "repeated " } else { "" };
        let kind = format!("{:?}", field.kind()).replace("probity.v1.", "");
        let name = field.full_name().trim_start_matches("probity.v1.");
        if !lines.insert(format!("field {name} = {} {many}{kind}", field.number())) {
            return;
        }
        if let Kind::Message(inner) = field.kind() {
            add_message(&inner, lines);
        } else if let Kind::Enum(values) = field.kind() {
            let values = values.values();
            lines.extend(values.map(|v| format!("value {kind}.{} = {}", v.name(), v.number())));
        }
    }
}

/// Whether a recorded line, which `listed` lacks, has left by the rule.
fn is_retired(line: &str, pool: &DescriptorPool, listed: &BTreeSet<String>) -> bool {
    let [what @ ("field" | "value"), name, "=", number, ..] = Vec::from_iter(line.split(' '))[..]
    else {
        return line.starts_with("rpc ");
    };
    let (owner, _) = name.rsplit_once('.').expect("a type and a name");
    let is_in_use = listed.iter().any(|other| other.starts_with(&format!("{what} {owner}.")));
    let (owner, number) = (format!("probity.v1.{owner}"), number.parse().expect("a number"));
    let is_reserved = match pool.get_message_by_name(&owner) {
        Some(message) => message.reserved_ranges().any(|range| range.contains(&number)),
        None => pool.get_enum_by_name(&owner).is_some_and(|kind| {
            kind.reserved_ranges().any(|range| range.contains(&number.cast_signed()))
        }),
    };
    is_reserved || !is_in_use
}

#[test]
fn numbers_of_fields_never_change() {
    let pool = schema();
    let listed = list(&pool);
    let recorded = read(RECORD);

    let gone = recorded.lines().filter(|line| !listed.contains(*line));
    let broken = Vec::from_iter(gone.filter(|line| !is_retired(line, &pool, &listed)));

    assert!(broken.is_empty(), "restore these, or reserve their numbers: {broken:#?}");
    check(RECORD, &String::from_iter(listed.iter().map(|line| format!("{line}\n"))), "rpcs");
}

#[test]
fn field_may_leave_only_with_its_message_or_a_reserved_number() {
    let pool = schema();
    let listed = list(&pool);
    for (line, expected) in [
        ("field RevokeReply.blocks_enrolment = 1105 bool", true),
        ("field GoneReply.kind = 1 string", true),
        ("field RevokeReply.kind = 1 bool", false),
        ("field RevokeReply.other = 2 string", false),
    ] {
        assert_eq!(is_retired(line, &pool, &listed), expected, "{line}");
    }
}
