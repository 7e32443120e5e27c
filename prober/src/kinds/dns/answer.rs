//! Decides whether received bytes are the answer to a query, and formats records. This module is
//! pure. A malformed answer from the server fails the run. An unrelated or forged message is
//! ignored over UDP, but fails the run over the other transports.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXUPPER;
use hickory_proto::op::{Message, MessageType, ResponseCode};
use hickory_proto::rr::{Name, RData, Record};

/// Length of the header before the first question (RFC 1035, section 4.1.1).
const HEADER_BYTES: usize = 12;
/// Minimum length of one question in a DNS message (RFC 1035, section 4.1.2). `RECORD_BYTES` is the
/// minimum length of one record (section 4.1.3).
const QUESTION_BYTES: usize = 5;
const RECORD_BYTES: usize = 11;

/// An answer and its size.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) message: Message,
    pub(super) bytes: usize,
}

/// The result of parsing a received DNS message. It says whether the message answers our query.
#[derive(Debug)]
pub(super) enum ReceivedMessage {
    /// The answer to our query.
    Ours(Box<Answer>),
    /// An answer to another query, or not an answer: a late, misdirected or forged message.
    Foreign,
    /// Carries the identifier of our query, but cannot be parsed as a DNS message.
    Malformed(String),
}

/// Parses a received DNS message, and decides whether it answers `query`. A message that does not
/// answer the query is reported as unrelated or as malformed.
pub(super) fn read(bytes: &[u8], query: &Message) -> ReceivedMessage {
    let Some(header) = bytes.get(..HEADER_BYTES) else { return ReceivedMessage::Foreign };
    if u16::from_be_bytes([header[0], header[1]]) != query.metadata.id || header[2] & 0x80 == 0 {
        return ReceivedMessage::Foreign;
    }
    // Some servers refuse a query with a bare header that still has the counts of the query.
    if bytes.len() == HEADER_BYTES && header[3] & 0x0f != 0 && header[4..] != [0; 8] {
        return read(&[&header[..4], &[0; 8]].concat(), query);
    }
    if counted_bytes(header) > bytes.len() {
        return ReceivedMessage::Malformed(
            "it announces more records than its length allows".to_owned(),
        );
    }
    let message = match Message::from_vec(bytes) {
        Ok(message) => message,
        Err(e) => return ReceivedMessage::Malformed(e.to_string()),
    };
    // A server that could not parse the question need not repeat it.
    let repeated = message.queries == query.queries
        || message.queries.is_empty() && message.metadata.response_code != ResponseCode::NoError;
    if repeated && message.metadata.message_type == MessageType::Response {
        ReceivedMessage::Ours(Box::new(Answer { message, bytes: bytes.len() }))
    } else {
        ReceivedMessage::Foreign
    }
}

/// Returns the minimum length that a message needs for the questions and records that its header
/// announces. The caller checks this length first, because hickory allocates memory for all
/// announced records before it reads them. A message of 50 bytes could otherwise take 6 MB.
fn counted_bytes(header: &[u8]) -> usize {
    let count = |at: usize| usize::from(u16::from_be_bytes([header[at], header[at + 1]]));
    HEADER_BYTES + count(4) * QUESTION_BYTES + (count(6) + count(8) + count(10)) * RECORD_BYTES
}

/// The data of a record as dig prints it. Data of an unknown type has the format of RFC 3597.
pub(super) fn text(record: &Record) -> String {
    match &record.data {
        RData::Unknown { rdata, .. } => {
            let bytes = &rdata.anything;
            let hex = HEXUPPER.encode(bytes);
            format!("\\# {} {hex}", bytes.len()).trim_end().to_owned()
        }
        data => data.to_string(),
    }
}

/// Whether the CNAME records that start at a name form a loop.
pub(super) fn alias_loop(start: &Name, answers: &[Record]) -> bool {
    let mut targets = BTreeMap::new();
    for record in answers {
        if let RData::CNAME(target) = &record.data {
            // If a name has several CNAME records, the first one counts.
            targets.entry(record.name.to_lowercase()).or_insert_with(|| target.0.to_lowercase());
        }
    }
    let mut current = start.to_lowercase();
    let mut seen = BTreeSet::new();
    while let Some(next) = targets.get(&current) {
        if !seen.insert(std::mem::replace(&mut current, next.clone())) {
            return true;
        }
    }
    false
}

/// Entry point for tests/fuzz: reads the bytes as the answer to a fixed query. The fuzzing seeds
/// are answers to the same query.
#[cfg(feature = "fuzz")]
pub(super) fn fuzz(bytes: &[u8]) {
    let mut query = Message::query();
    query.metadata.id = 0x1234;
    let Ok(name) = "shop.example.".parse::<Name>() else { return };
    query
        .add_query(hickory_proto::op::Query::query(name.clone(), hickory_proto::rr::RecordType::A));
    if let ReceivedMessage::Ours(answer) = read(bytes, &query) {
        let _ = alias_loop(&name, &answer.message.answers);
        let sections =
            [&answer.message.answers, &answer.message.authorities, &answer.message.additionals];
        sections
            .into_iter()
            .flatten()
            .for_each(|r| drop((text(r), super::record_text::record_text(r))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hickory_proto::op::Query;
    use hickory_proto::rr::RecordType;
    use hickory_proto::rr::rdata::CNAME;
    use proptest::prelude::*;

    fn query() -> Message {
        let mut query = Message::query();
        query.metadata.id = 0x1234;
        query.add_query(Query::query("shop.example.".parse().expect("a name"), RecordType::A));
        query
    }

    fn alias(from: &str, to: &str) -> Record {
        Record::from_rdata(
            from.parse().expect("a name"),
            60,
            RData::CNAME(CNAME(to.parse().expect("a name"))),
        )
    }

    #[test]
    fn alias_loops_are_found() {
        let start: Name = "a.".parse().expect("a name");
        assert!(!alias_loop(&start, &[alias("a.", "b."), alias("b.", "c.")]));
        assert!(alias_loop(&start, &[alias("a.", "b."), alias("B.", "A.")]));
        assert!(alias_loop(&start, &[alias("a.", "a.")]));
        assert!(
            !alias_loop(&start, &[alias("x.", "y."), alias("y.", "x.")]),
            "a loop that does not start at the queried name does not count"
        );
    }

    #[test]
    fn compression_pointer_to_itself_is_malformed() {
        let mut bytes = vec![0x12, 0x34, 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0];
        bytes.extend_from_slice(b"\x04shop\x07example\x00\x00\x01\x00\x01");
        let at = bytes.len() as u16;
        bytes.extend_from_slice(&(0xc000 | at).to_be_bytes());
        bytes.extend_from_slice(b"\x00\x01\x00\x01\x00\x00\x00\x3c\x00\x04\x7f\x00\x00\x01");
        assert!(matches!(read(&bytes, &query()), ReceivedMessage::Malformed(_)));
    }

    #[test]
    fn a_message_cannot_have_more_records_than_bytes() {
        let mut bytes = vec![0x12, 0x34, 0x81, 0x80, 0, 1, 0xff, 0xff, 0, 0, 0, 0];
        bytes.extend_from_slice(b"\x04shop\x07example\x00\x00\x01\x00\x01");
        assert!(matches!(
            read(&bytes, &query()),
            ReceivedMessage::Malformed(m) if m.starts_with("it announces more")
        ));
    }

    proptest! {
        #[test]
        fn no_input_causes_a_panic(
            tail in proptest::collection::vec(any::<u8>(), 0..256),
            header in any::<[u8; 10]>()
        ) {
            let bytes = [&[0x12, 0x34][..], &header, &tail].concat();
            if let ReceivedMessage::Ours(answer) = read(&bytes, &query()) {
                let _ = alias_loop(
                    &answer.message.queries.first().map(|q| q.name().clone()).unwrap_or_default(),
                    &answer.message.answers
                );
                answer.message.answers.iter().for_each(|r| { let _ = text(r); });
            }
        }
    }
}
