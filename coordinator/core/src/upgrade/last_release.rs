//! Tells whether a member that still runs the last release could store a command.
//!
//! Such a member drops the protobuf fields that it does not know. If it later leads, the dropped
//! part of a resource is gone. So the leader compares each command with `last_release.txt`, the
//! frozen schema of that release. A new field needs no code here: it is simply not in the list.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::encoding::{WireType, decode_key, decode_varint};

/// A protobuf type as the last release knows it.
enum Known {
    /// The numbers of the fields, each with its type if that is a message or an enum.
    Message(BTreeMap<u64, Option<&'static str>>),
    /// The numbers of the values.
    Enum(Vec<u64>),
}

static TYPES: LazyLock<BTreeMap<&'static str, Known>> =
    LazyLock::new(|| include_str!("last_release.txt").lines().filter_map(known_type).collect());

fn known_type(line: &'static str) -> Option<(&'static str, Known)> {
    let mut words = line.split(' ');
    let (kind, name) = (words.next()?, words.next()?);
    let numbers = words.filter_map(|word| {
        let (number, inner) = word.split_once(':').map_or((word, None), |(n, t)| (n, Some(t)));
        Some((number.parse().ok()?, inner))
    });
    match kind {
        "message" => Some((name, Known::Message(numbers.collect()))),
        "enum" => Some((name, Known::Enum(numbers.map(|(number, _)| number).collect()))),
        _ => None,
    }
}

/// Whether the last release knows the operation of an encoded command, and every field and enum
/// value of the resources in it. Other operations may have more fields, such as the reports of a
/// newer prober: probing must go on during an upgrade.
pub(super) fn can_store(command: &[u8]) -> bool {
    knows_all("Command", command).is_some()
}

/// Returns `None` at the first unknown number in `bytes`, which hold a value of the type `name`.
/// For an enum, `bytes` hold any number of values.
fn knows_all(name: &str, mut bytes: &[u8]) -> Option<()> {
    let known = TYPES.get(name)?;
    while !bytes.is_empty() {
        match known {
            Known::Enum(values) => {
                let value = decode_varint(&mut bytes).ok()?;
                values.iter().find(|known| **known == value)?;
            }
            Known::Message(fields) => {
                let (number, wire_type) = decode_key(&mut bytes).ok()?;
                let value = take_value(wire_type, &mut bytes)?;
                if let Some(inner) = fields.get(&u64::from(number))? {
                    knows_all(inner, value)?;
                }
            }
        }
    }
    Some(())
}

/// Takes the value of one field from the front of `bytes`.
fn take_value<'b>(wire_type: WireType, bytes: &mut &'b [u8]) -> Option<&'b [u8]> {
    let length = match wire_type {
        WireType::Varint => 1 + bytes.iter().position(|byte| *byte < 0x80)?,
        WireType::LengthDelimited => usize::try_from(decode_varint(bytes).ok()?).ok()?,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    bytes.split_off(..length)
}
