//! The codec of all gRPC services. It uses prost, and limits the number of rows and parts
//! (length-delimited fields) in a prober's message.
//!
//! An empty row of a report has 2 bytes on the wire and a few hundred bytes in memory. With only a
//! size limit, a message of 16 MiB could take gigabytes. So the decoder first counts the rows and
//! parts. If there are too many, it refuses the message before it allocates anything.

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
            (Part::Row, 8) => Some(Part::Detail),
            (Part::Message, 340) => Some(Part::Trial),
            (Part::Trial, 2) => Some(Part::Detail),
            (Part::Hello, 6) => Some(Part::Capability),
            (Part::Detail | Part::Capability | Part::Trial, 510) => Some(Part::Flat),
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

    use super::*;

    fn checked(kind: Kind) -> Result<(), String> {
        check(&ProberMessage { message: Some(kind) }.encode_to_vec())
    }

    fn rows(count: usize, row: &ReportRow) -> Kind {
        Kind::Rows(ReportRows { rows: vec![row.clone(); count] })
    }

    #[test]
    fn lists_of_a_prober_are_limited_before_they_are_decoded() {
        let empty = ReportRow::default();
        assert_eq!(checked(rows(ROWS_MAX, &empty)), Ok(()));
        let too_many = Err("a message from a prober has more than 1024 rows".to_owned());
        assert_eq!(checked(rows(ROWS_MAX + 1, &empty)), too_many);

        let outcomes = vec![OutcomeRun::default(); PARTS_MAX];
        let attempts = vec![FailedAttempt::default(); PARTS_MAX];
        let detail = |detail| ReportRow { details: vec![detail], ..ReportRow::default() };
        let hello = ProberHello {
            capabilities: vec![Capability::default(); PARTS_MAX],
            ..ProberHello::default()
        };
        for (what, kind) in [
            ("outcomes", rows(1, &ReportRow { outcomes, ..ReportRow::default() })),
            (
                "details",
                rows(
                    1,
                    &ReportRow {
                        details: vec![RunDetail::default(); PARTS_MAX],
                        ..ReportRow::default()
                    },
                ),
            ),
            (
                "attempts",
                rows(1, &detail(RunDetail { failed_attempts: attempts, ..RunDetail::default() })),
            ),
            (
                "phases",
                rows(
                    1,
                    &detail(RunDetail {
                        phases: vec![Phase::default(); PARTS_MAX],
                        ..RunDetail::default()
                    }),
                ),
            ),
            ("capabilities", Kind::Hello(hello)),
        ] {
            let error = checked(kind).expect_err(what);
            assert!(error.contains("more than 200000 outcomes"), "{what}: {error}");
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
