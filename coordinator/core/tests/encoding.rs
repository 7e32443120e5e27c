//! Stored data must stay readable for ever. One fixture file holds the bytes of every stored record
//! and command. A second file holds every field number.
//!
//! Both files only grow. After a change of the schema, `PROBITY_BLESS=1 cargo test -p probity-core
//! --test core encoding` appends the new lines. If an existing line fails, the new schema would
//! misread stored data: fix the schema, not the fixture.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use probity_proto::v1::*;
use prost::Message;
use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value,
};

type Reencode = fn(&[u8]) -> Result<Vec<u8>, prost::DecodeError>;

fn reencode<M: Message + Default>(bytes: &[u8]) -> Result<Vec<u8>, prost::DecodeError> {
    M::decode(bytes).map(|m| m.encode_to_vec())
}

/// All messages that are written to the store, the log or a prober's spool.
fn stored() -> BTreeMap<&'static str, Reencode> {
    macro_rules! types {
        ($($name:ident)*) => {
            BTreeMap::from([$((stringify!($name), reencode::<$name> as Reencode)),*])
        };
    }
    types! {
        MetaRecord MemberRecord Resource ProberRecord CheckRecord VoterRecord AssignmentRecord
        LedgerRecord AlertRecord EpisodeRecord OutboxRecord GameDayRecord FaultRecord EventRecord
        AuditRecord AnnotationRecord NewsRecord RequestRecord TokenRecord RevocationRecord
        DiscoveryRecord RetiredCheckRecord SilenceRecord ReceiverTestRecord Command CommandResult
        ReportRow AssignmentSpec HardStateRecord ConfStateRecord ConfChangeRecord RaftEntry
        RaftEntries StateRows SnapshotManifest BackupPart Formation OpenHistoryRecord
        HistorySegmentRecord HistorySweepRecord PastMaintenanceRecord GameDayLaneRecord
        LogFilesRecord BlindAlertRecord BlindCheckRecord BlindnessRecord PushRecord RouteHoursRecord
        BlindSloRecord OverloadedCheckRecord PastRunsRecord IdentityRecord PastNamesRecord
        DrillNoticeRecord DrillRecord DrillRunRecord DrillScheduleRecord ExternalAlertsRecord
        ScenarioRecord OutageRecord CheckAlertsRecord DepartedProberRecord InvitedProberRecord
        MaintenanceWindowRecord ObjectiveRecord PlacementPassRecord DeletedReceiverRecord
        ArchivedRecord ArchivedRecords ArchiveShelfRecord ArchivedIncident ArchivedGameDay
    }
}

fn schema() -> DescriptorPool {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../proto/schema");
    let files: Vec<PathBuf> = std::fs::read_dir(&dir)
        .expect("the schema directory")
        .map(|e| e.expect("an entry").path())
        .collect();
    let set = protox::compile(files, [dir]).expect("the schema compiles");
    DescriptorPool::from_file_descriptor_set(set).expect("a valid schema")
}

fn message(pool: &DescriptorPool, name: &str) -> MessageDescriptor {
    pool.get_message_by_name(&format!("probity.v1.{name}"))
        .unwrap_or_else(|| panic!("no message {name}"))
}

/// Builds a message with every field set. In each oneof, `variant` selects the alternative.
fn filled(descriptor: &MessageDescriptor, variant: usize, seed: &mut u64) -> DynamicMessage {
    let mut out = DynamicMessage::new(descriptor.clone());
    for field in descriptor.fields() {
        if let Some(oneof) = field.containing_oneof() {
            let alternatives: Vec<FieldDescriptor> = oneof.fields().collect();
            if alternatives[variant % alternatives.len()] != field {
                continue;
            }
        }
        let value = if field.is_map() {
            let Kind::Message(entry) = field.kind() else {
                unreachable!("a map's entries are messages")
            };
            let key = match single(&entry.map_entry_key_field(), variant, seed) {
                Value::String(s) => MapKey::String(s),
                Value::U32(n) => MapKey::U32(n),
                Value::U64(n) => MapKey::U64(n),
                Value::I64(n) => MapKey::I64(n),
                other => panic!("unsupported map key {other:?}"),
            };
            Value::Map([(key, single(&entry.map_entry_value_field(), variant, seed))].into())
        } else if field.is_list() {
            Value::List(vec![single(&field, variant, seed), single(&field, variant + 1, seed)])
        } else {
            single(&field, variant, seed)
        };
        out.set_field(&field, value);
    }
    out
}

fn single(field: &FieldDescriptor, variant: usize, seed: &mut u64) -> Value {
    *seed += 1;
    let n = *seed;
    match field.kind() {
        // A message that contains its own type, such as a parallel step, would never end.
        Kind::Message(message) if message == *field.parent_message() => {
            Value::Message(DynamicMessage::new(message))
        }
        Kind::Message(message) => Value::Message(filled(&message, variant, seed)),
        Kind::Enum(kind) => {
            Value::EnumNumber(kind.values().last().expect("an enum has values").number())
        }
        Kind::String => Value::String(format!("{}-{n}", field.name())),
        Kind::Bytes => Value::Bytes(vec![n as u8, 0, 255].into()),
        Kind::Bool => Value::Bool(true),
        Kind::Uint32 => Value::U32(n as u32 + 1_000),
        Kind::Uint64 => Value::U64(n << 40),
        // Negative numbers have the longest encoding.
        Kind::Int64 => Value::I64(-(n as i64)),
        Kind::Int32 => Value::I32(-(n as i32)),
        other => {
            panic!("{}: unsupported kind {other:?}; floats must not be stored", field.full_name())
        }
    }
}

/// Adds a protobuf message type to `found`. Then adds the message types of its fields, recursively.
fn reachable(descriptor: &MessageDescriptor, found: &mut BTreeMap<String, MessageDescriptor>) {
    if found.insert(descriptor.full_name().to_owned(), descriptor.clone()).is_some() {
        return;
    }
    for field in descriptor.fields() {
        if let Kind::Message(inner) = field.kind() {
            reachable(&inner, found);
        }
    }
}

/// The number of alternatives of the largest oneof inside the message.
fn variants(descriptor: &MessageDescriptor) -> usize {
    let mut inside = BTreeMap::new();
    reachable(descriptor, &mut inside);
    inside.values().flat_map(|m| m.oneofs()).map(|o| o.fields().len()).max().unwrap_or(1)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut out, b| {
        let _ = write!(out, "{b:02x}");
        out
    })
}

fn unhex(text: &str) -> Vec<u8> {
    (0..text.len())
        .step_by(2)
        .map(|i| u8::from_str_radix(&text[i..i + 2], 16).expect("hexadecimal"))
        .collect()
}

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)
}

/// Returns the lines of the fixture file `name`, after checking that the file is up to date.
///
/// The file must contain every line in `now`, which the test generates from the current schema. A
/// missing line fails the test. With `PROBITY_BLESS` set, the line is appended to the file instead.
fn committed(name: &str, now: &[String]) -> Vec<String> {
    let text = std::fs::read_to_string(fixture(name)).unwrap_or_default();
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let known: BTreeSet<&String> = lines.iter().collect();
    let new: Vec<String> = now.iter().filter(|l| !known.contains(l)).cloned().collect();
    if std::env::var_os("PROBITY_BLESS").is_some() {
        lines.extend(new);
        std::fs::write(fixture(name), lines.join("\n") + "\n").expect("the fixture is written");
    } else {
        assert!(
            new.is_empty(),
            "{name} lacks {} lines, such as {:.200}: see the first comment of this test",
            new.len(),
            new[0]
        );
    }
    lines
}

#[test]
fn stored_bytes_are_read_and_written_unchanged() {
    let pool = schema();
    let types = stored();
    let mut now = Vec::new();
    for name in types.keys() {
        let descriptor = message(&pool, name);
        for variant in 0..variants(&descriptor) {
            // The store writes a oneof at the place of its lowest number, so the order can differ.
            let full = filled(&descriptor, variant, &mut 0);
            let written = types[name](&full.encode_to_vec()).expect(name);
            let read = DynamicMessage::decode(descriptor.clone(), &written[..]).expect(name);
            assert!(read.encode_to_vec() == full.encode_to_vec(), "{name}#{variant} loses a field");
            now.push(format!("{name}#{variant} {}", hex(&written)));
        }
    }
    for line in committed("encoding.txt", &now) {
        let (what, bytes) = line.split_once(' ').expect("a name and bytes");
        let (name, _) = what.split_once('#').expect("a name and a variant");
        let bytes = unhex(bytes);
        let again = types[name](&bytes).unwrap_or_else(|e| panic!("{what}: {e}"));
        assert_eq!(hex(&again), hex(&bytes), "{what} changes when it is read and written again");
    }
}

#[test]
fn field_numbers_never_change() {
    let pool = schema();
    let mut messages = BTreeMap::new();
    stored().keys().for_each(|name| reachable(&message(&pool, name), &mut messages));
    let mut now = BTreeSet::new();
    for message in messages.values() {
        for field in message.fields() {
            let many = if field.is_list() { "repeated " } else { "" };
            now.insert(format!(
                "{}.{} = {many}{:?} {}",
                message.full_name(),
                field.number(),
                field.kind(),
                field.name()
            ));
            if let Kind::Enum(kind) = field.kind() {
                now.extend(
                    kind.values()
                        .map(|v| format!("{}.{} = {}", kind.full_name(), v.number(), v.name())),
                );
            }
        }
    }
    let now: Vec<String> = now.into_iter().collect();
    for line in committed("fields.txt", &now) {
        assert!(
            now.contains(&line),
            "the schema no longer has {line:?}: it would misread stored data"
        );
    }
}
