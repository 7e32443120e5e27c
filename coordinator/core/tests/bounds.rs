//! Checks that every field of a command has a size limit, so that no field in the state can grow as
//! large as a whole message. The test reads the fields from the schema, so it covers new fields
//! too.

use std::path::{Path, PathBuf};

use probity_core::bounds::{self, PLAN_BYTES_MAX, TEXT_BYTES_MAX};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use prost::Message as _;
use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value,
};

use crate::common::*;

/// More bytes than any limit allows.
const HUGE: usize = 2 << 20;
/// More elements than any list may have.
const MANY: usize = 20_000;
/// The largest size, in bytes, that the test accepts for a shortened command.
///
/// The test builds commands with one huge field each. [`bounds::fit`] must refuse each command or
/// shorten it to this size.
const SMALL: usize = TEXT_BYTES_MAX + 100;

/// The fields that may have `PLAN_BYTES_MAX`.
const LARGE: [&str; 5] = [
    "start_game_day.plan",
    "external_alerts.firing",
    "external_alerts.unnamed",
    "external_alerts.turn",
    "put_counts.objectives.as_events",
];

/// Fields whose size is limited elsewhere. Each entry has the field and a note on what limits it.
const ELSEWHERE: [(&str, &str); 9] = [
    ("apply_resources.put", "common/resources, before the leader sees them"),
    ("apply_resources.delete", "the resources that there are"),
    ("apply_resources.renames", "the leader finds at most one for each resource in `put`"),
    ("accept_rows.rows", "rows.rs: malformed; the leader proposes 8 MiB at a time"),
    ("fleet_change.joined", "the leader joins 64 at a time"),
    ("fleet_change.left", "the probers that there are"),
    ("fleet_change.sickness", "the probers that there are"),
    ("fault_reports.reports", "a coordinator reports one at a time"),
    ("effects_done.done", "the deliveries under way"),
];

fn command_descriptor() -> MessageDescriptor {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../proto/schema");
    let files: Vec<PathBuf> =
        std::fs::read_dir(&dir).expect("the schema").map(|e| e.expect("an entry").path()).collect();
    let set = protox::compile(files, [dir]).expect("the schema compiles");
    let pool = DescriptorPool::from_file_descriptor_set(set).expect("the schema is whole");
    pool.get_message_by_name("probity.v1.Command").expect("commands")
}

/// Searches a protobuf message type for fields that can grow: strings, bytes, lists and maps. Adds
/// the path of each to `found`. A path is a chain of nested fields, such as
/// `start_game_day.plan.name`.
fn collect_paths(
    of: &MessageDescriptor,
    path: &[FieldDescriptor],
    found: &mut Vec<Vec<FieldDescriptor>>,
) {
    for field in of.fields() {
        let path = [path, std::slice::from_ref(&field)].concat();
        let is_text = matches!(field.kind(), Kind::String | Kind::Bytes);
        if is_text || field.is_list() || field.is_map() {
            found.push(path.clone());
        }
        if let Kind::Message(inner) = field.kind()
            && !field.is_map()
            && inner != *of
        {
            collect_paths(&inner, &path, found);
        }
    }
}

fn name(path: &[FieldDescriptor]) -> String {
    path.iter().map(FieldDescriptor::name).collect::<Vec<_>>().join(".")
}

/// Returns a huge value for a field: one long text, or many elements.
fn huge(field: &FieldDescriptor) -> Value {
    let text = |length: usize| "x".repeat(length);
    if field.is_map() {
        let Kind::Message(entry) = field.kind() else {
            unreachable!("a map's entries are messages")
        };
        assert_eq!(entry.map_entry_key_field().kind(), Kind::String, "{}", field.full_name());
        return Value::Map([(MapKey::String("k".to_owned()), Value::String(text(HUGE)))].into());
    }
    let (one, many) = match field.kind() {
        Kind::String => (Value::String(text(HUGE)), Value::String("x".to_owned())),
        Kind::Bytes => (Value::Bytes(text(HUGE).into()), Value::Bytes("x".into())),
        Kind::Message(m) => (Value::Bool(false), Value::Message(DynamicMessage::new(m))),
        Kind::Uint64 => (Value::Bool(false), Value::U64(7)),
        Kind::Int64 => (Value::Bool(false), Value::I64(7)),
        Kind::Uint32 => (Value::Bool(false), Value::U32(7)),
        Kind::Enum(_) => (Value::Bool(false), Value::EnumNumber(1)),
        kind => panic!("{}: {kind:?}", field.full_name()),
    };
    if field.is_list() { Value::List(vec![many; MANY]) } else { one }
}

fn command(path: &[FieldDescriptor], of: &MessageDescriptor) -> DynamicMessage {
    let mut message = DynamicMessage::new(of.clone());
    let value = match path {
        [last] => huge(last),
        [next, rest @ ..] => {
            let Kind::Message(inner) = next.kind() else {
                unreachable!("only messages have fields")
            };
            let inner = Value::Message(command(rest, &inner));
            if next.is_list() { Value::List(vec![inner]) } else { inner }
        }
        [] => unreachable!("a path has at least one field"),
    };
    message.set_field(&path[0], value);
    message
}

#[test]
fn every_field_of_every_command_has_a_size_limit() {
    let descriptor = command_descriptor();
    let mut found = Vec::new();
    collect_paths(&descriptor, &[], &mut found);
    assert!(found.len() > 100, "{} fields", found.len());
    let mut unbounded = Vec::new();
    for path in found {
        let name = name(&path);
        // The length of a list may be checked elsewhere, while its elements are checked here.
        let elsewhere = |(field, _): &(&str, &str)| {
            name == *field
                || name.starts_with(&format!("{field}.")) && field.contains("put")
                || name.starts_with("accept_rows.rows.")
        };
        if ELSEWHERE.iter().any(elsewhere) {
            continue;
        }
        let bytes = command(&path, &descriptor).encode_to_vec();
        let command = Command::decode(&bytes[..]).expect("a command");
        let is_large = LARGE.iter().any(|field| name.starts_with(field));
        let most = if is_large { PLAN_BYTES_MAX } else { SMALL };
        if bounds::fit(command).is_ok_and(|command| command.encoded_len() > most) {
            unbounded.push(name);
        }
    }
    assert_eq!(unbounded, [""; 0], "add a limit for each in core/src/bounds.rs");
}

fn hello(name: &str) -> ProberHello {
    ProberHello { name: name.to_owned(), spool_id: "s".to_owned(), ..ProberHello::default() }
}

#[test]
fn hello_that_is_too_large_is_refused_with_the_reason() {
    let long = "x".repeat(300);
    let long_name = probity_proto::names::check_party(&long).expect_err("too long");
    let capability = |name: &str, detail: usize| Capability {
        name: name.to_owned(),
        detail: "x".repeat(detail),
        ..Capability::default()
    };
    let labels = |key: &str, value: usize| [(key.to_owned(), "x".repeat(value))].into();
    let table = [
        (hello("e1"), ""),
        (hello(&long), &long_name),
        (
            ProberHello { spool_id: "x".repeat(15 << 20), ..hello("e1") },
            "the spool id has 15728640 bytes, at most 128 are allowed",
        ),
        (
            ProberHello { labels: labels("zone", 2_000), ..hello("e1") },
            "the value of label \"zone\" of the prober has 2000 bytes, at most 1024 are allowed",
        ),
        (
            ProberHello {
                labels: (0..201).map(|n| (n.to_string(), String::new())).collect(),
                ..hello("e1")
            },
            "the prober has 201 labels, at most 200 are allowed",
        ),
        (
            ProberHello { capabilities: vec![capability("probe/tcp", 5_000)], ..hello("e1") },
            "the detail of a capability has 5000 bytes, at most 4096 are allowed",
        ),
        (
            ProberHello { capabilities: vec![capability("probe/tcp", 0); 257], ..hello("e1") },
            "the prober has 257 capabilities, at most 256 are allowed",
        ),
        (
            ProberHello { proxies: vec![ProxyInfo::default(); 257], ..hello("e1") },
            "the prober has 257 fault proxies, at most 256 are allowed",
        ),
    ];
    for (hello, problem) in table {
        let said = bounds::check_hello(&hello).err().map_or(String::new(), |r| r.message);
        assert_eq!(said, problem);
        // Apply checks the hello too, because it does not rely on the leader.
        let mut world = World::new();
        let joined = vec![ProberJoined { hello: Some(hello) }];
        let op = Op::FleetChange(FleetChange { joined, ..FleetChange::default() });
        let refused = matches!(world.apply(op), command_result::Result::Refused(_));
        assert_eq!(refused, !problem.is_empty(), "{problem}");
        assert_eq!(world.state.probers.len(), usize::from(!refused));
    }
}

#[test]
fn halt_with_a_long_reason_is_accepted() {
    let mut world = World::new();
    let reason = format!("17 {}", "ä".repeat(1 << 20));
    let bytes = reason.len();
    world.apply(Op::SetHalt(SetHalt { reason }));
    let kept = world.state.meta().halt.clone().expect("a halt").reason;
    assert!(
        kept.starts_with("17 ä") && kept.ends_with(&format!("... ({bytes} bytes)")),
        "{kept:.20}"
    );
    assert!(kept.len() <= TEXT_BYTES_MAX);
    // The leader cut the text already. Cutting it again changes nothing.
    let mut again = kept.clone();
    bounds::truncate(&mut again);
    assert_eq!(again, kept);
}

#[test]
fn command_that_is_too_large_does_not_change_the_state() {
    let mut world = World::new();
    world.state.take_changes();
    let command = Command {
        version: 1,
        request_id: "x".repeat(1 << 20),
        op: Some(Op::Tick(Tick {})),
        ..Command::default()
    };
    world.time_us += 5 * S;
    assert!(matches!(world.command(command), command_result::Result::Refused(_)));
    assert_eq!(world.state.take_changes(), []);
}
