//! The codec of all gRPC services. It uses prost, and limits the number of rows and parts
//! (length-delimited fields) in a prober's message.
//!
//! An empty row of a report has 2 bytes on the wire and a few hundred bytes in memory. With only a
//! size limit, a message of 16 MiB could take gigabytes. So the decoder first counts the rows and
//! parts. If there are too many, it refuses the message before it allocates anything.
//! Lists of numbers need only the size limit: one byte becomes at most eight.

use std::any::TypeId;
use std::marker::PhantomData;

use probity_proto::v1::ProberMessage;
use prost::Message;
use prost::bytes::Buf;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::ProstCodec;

/// Limit for the rows of one message. A prober sends at most 256.
pub const ROWS_MAX: usize = 1_024;
/// Limit for the number of parts in one message from a prober. A part is a length-delimited
/// protobuf field, such as a string or a nested message.
///
/// For comparison, a prober sends at most 256 rows at once. They have about 50,000 parts if each
/// check runs 10 times per second.
pub const PARTS_MAX: usize = 200_000;

/// Returns the settings for the send buffer and the receive buffer of a gRPC call. Both buffers
/// start small, because most messages are small, and grow when needed.
fn buffer_settings() -> BufferSettings {
    const FIRST_BYTES: usize = 1 << 10;
    const SEND_AT_BYTES: usize = 32 << 10;
    BufferSettings::new(FIRST_BYTES, SEND_AT_BYTES)
}

/// Encodes `T` and decodes `U`.
#[derive(Debug)]
pub struct LimitedCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for LimitedCodec<T, U> {
    fn default() -> Self {
        LimitedCodec(PhantomData)
    }
}

impl<T, U> Codec for LimitedCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = <ProstCodec<T, U> as Codec>::Encoder;
    type Decoder = LimitedDecoder<<ProstCodec<T, U> as Codec>::Decoder>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::raw_encoder(buffer_settings())
    }

    fn decoder(&mut self) -> Self::Decoder {
        LimitedDecoder(ProstCodec::<T, U>::raw_decoder(buffer_settings()))
    }
}

/// A decoder that rejects a prober's message if it has too many rows or too many length-delimited
/// protobuf fields. It counts them before decoding, so it allocates no memory for the fields of a
/// rejected message.
#[derive(Debug)]
pub struct LimitedDecoder<D>(D);

impl<D: Decoder<Error = Status>> Decoder for LimitedDecoder<D>
where
    D::Item: 'static,
{
    type Item = D::Item;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<D::Item>, Status> {
        if TypeId::of::<D::Item>() == TypeId::of::<ProberMessage>() {
            // tonic keeps a message in one piece.
            debug_assert_eq!(from.chunk().len(), from.remaining());
            check(from.chunk()).map_err(Status::invalid_argument)?;
        }
        self.0.decode(from)
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer_settings()
    }
}

/// Says which part of a prober's message the decoder is scanning. Each variant is a protobuf
/// message type that can contain lists. Long lists take much memory, so the decoder counts their
/// items before it decodes them.
#[derive(Clone, Copy)]
enum Part {
    Message,
    Hello,
    Rows,
    Row,
    Detail,
    Capability,
    Trial,
    Look,
    ExtraRun,
    Path,
    PathChange,
    Heartbeat,
    Pods,
    /// A message whose own lists are counted, and whose items have none.
    Flat,
}

impl Part {
    /// Returns the message type of the protobuf field with the number `tag`, if the decoder must
    /// also count the items inside that field. Otherwise returns `None`.
    fn inner(self, tag: u32) -> Option<Part> {
        match (self, tag) {
            (Part::Message, 1) => Some(Part::Hello),
            (Part::Message, 3) => Some(Part::Rows),
            (Part::Rows, 1) => Some(Part::Row),
            (Part::Row, 8 | 900) | (Part::ExtraRun, 1) => Some(Part::Detail),
            (Part::Row, 850) => Some(Part::ExtraRun),
            (Part::Message, 340) => Some(Part::Trial),
            (Part::Trial, 2) => Some(Part::Detail),
            (Part::Hello, 6) => Some(Part::Capability),
            (Part::Detail | Part::Capability | Part::Trial, 510) => Some(Part::Flat),
            (Part::Row, 610) => Some(Part::Look),
            (Part::Row, 1780) => Some(Part::Path),
            (Part::Path, 2) => Some(Part::PathChange),
            (Part::Path, 1) | (Part::PathChange, 1 | 2) => Some(Part::Flat),
            (Part::Path | Part::PathChange, _) => None,
            (Part::Message, 2) => Some(Part::Heartbeat),
            (Part::Heartbeat, 9) => Some(Part::Pods),
            // A finding, a pod, and the report of a fault.
            (Part::Look, 4) | (Part::Pods, 1) | (Part::Message, 4) => Some(Part::Flat),
            (Part::Look | Part::ExtraRun | Part::Heartbeat | Part::Pods, _) => None,
            (Part::Message | Part::Hello | Part::Rows | Part::Row | Part::Detail, _) => None,
            (Part::Capability | Part::Trial | Part::Flat, _) => None,
        }
    }
}

#[derive(Default)]
struct Counts {
    rows: usize,
    parts: usize,
}

impl Counts {
    /// Counts the rows and the length-delimited protobuf fields in the encoded message `bytes`.
    /// `part` is the type of the message. Stops as soon as a count exceeds its limit.
    ///
    /// Returns `None` if the message is malformed. The caller can ignore that result, because prost
    /// decodes the message afterwards and reports the error.
    fn add(&mut self, part: Part, mut bytes: &[u8]) -> Option<()> {
        while !bytes.is_empty() && self.rows <= ROWS_MAX && self.parts <= PARTS_MAX {
            let (tag, wire_type) = decode_key(&mut bytes).ok()?;
            if wire_type != WireType::LengthDelimited {
                skip_field(wire_type, tag, &mut bytes, DecodeContext::default()).ok()?;
                continue;
            }
            let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
            let (inner, rest) = bytes.split_at_checked(length)?;
            bytes = rest;
            self.parts += 1;
            if let Some(part) = part.inner(tag) {
                self.rows += usize::from(matches!(part, Part::Row));
                self.add(part, inner)?;
            }
        }
        Some(())
    }
}

fn check(message: &[u8]) -> Result<(), String> {
    let mut counts = Counts::default();
    let _ = counts.add(Part::Message, message);
    if counts.rows > ROWS_MAX {
        return Err(format!("a message from a prober has more than {ROWS_MAX} rows"));
    }
    if counts.parts > PARTS_MAX {
        return Err(format!(
            "a message from a prober has more than {PARTS_MAX} outcomes, details and texts"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::prober_message::Message as Kind;
    use probity_proto::v1::*;
    use protox::prost_reflect::{self, DescriptorPool, FieldDescriptor, MessageDescriptor};

    use super::*;

    fn checked(kind: Kind) -> Result<(), String> {
        check(&ProberMessage { message: Some(kind) }.encode_to_vec())
    }

    fn rows(count: usize, row: &ReportRow) -> Kind {
        Kind::Rows(ReportRows { rows: vec![row.clone(); count] })
    }

    #[test]
    fn rows_of_a_prober_are_limited_before_they_are_decoded() {
        let empty = ReportRow::default();
        assert_eq!(checked(rows(ROWS_MAX, &empty)), Ok(()));
        let too_many = Err("a message from a prober has more than 1024 rows".to_owned());
        assert_eq!(checked(rows(ROWS_MAX + 1, &empty)), too_many);
    }

    /// Finds each list or map of texts or messages, with the fields around it, the innermost first.
    fn find_lists(message: &MessageDescriptor) -> Vec<Vec<FieldDescriptor>> {
        let mut lists = Vec::new();
        for field in message.fields() {
            if field.is_map() || field.is_list() && !field.is_packed() {
                lists.push(vec![field.clone()]);
            }
            if let prost_reflect::Kind::Message(inner) = field.kind() {
                for mut path in find_lists(&inner) {
                    path.push(field.clone());
                    lists.push(path);
                }
            }
        }
        lists
    }

    fn encode_in(content: Vec<u8>, field: &FieldDescriptor) -> Vec<u8> {
        let mut encoded = Vec::new();
        prost::encoding::bytes::encode(field.number(), &content, &mut encoded);
        encoded
    }

    #[test]
    fn each_list_in_the_schema_of_a_prober_is_limited() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/messages");
        let files = protox::compile(["fleet.proto"], [folder]).expect("the schema compiles");
        let pool = DescriptorPool::from_file_descriptor_set(files).expect("a valid schema");
        let message = pool.get_message_by_name("probity.v1.ProberMessage").expect("the message");
        let lists = find_lists(&message);
        assert!(lists.len() > 20, "only {} lists were found", lists.len());

        for path in lists {
            let names: Vec<&str> = path.iter().rev().map(FieldDescriptor::name).collect();
            for (items, is_accepted) in [(1, true), (PARTS_MAX + 1, false)] {
                let list = encode_in(Vec::new(), &path[0]).repeat(items);

                let result = check(&path[1..].iter().fold(list, encode_in));

                assert_eq!(result.is_ok(), is_accepted, "{items} in {names:?}: see `Part::inner`");
            }
        }
    }

    #[test]
    fn largest_report_of_a_prober_is_accepted() {
        // 10 s at 10 runs per second, and every outcome differs from the one before.
        let text = || "x".repeat(256);
        let attempt = FailedAttempt { message: text(), ..FailedAttempt::default() };
        let detail = RunDetail {
            phases: vec![Phase { name: "resolve".to_owned(), ..Phase::default() }; 7],
            message: text(),
            trace_id: text(),
            peer: text(),
            failed_attempts: vec![attempt; 10],
            ..RunDetail::default()
        };
        let row = ReportRow {
            prober: "edge-1".to_owned(),
            spool_id: "s1".to_owned(),
            sequence: u64::MAX,
            outcomes: vec![OutcomeRun { count: 1, reason: 1, slower_than: 1 }; 100],
            details: vec![detail; 4],
            ..ReportRow::default()
        };
        assert_eq!(checked(rows(256, &row)), Ok(()));
    }
}
