//! Sends one query to one of this host's DNS servers, over UDP or TCP.
//!
//! hickory's client is not used here. It cannot reach a server whose address has a zone, and it
//! rejects a whole answer for a flaw in a section that the C library never reads.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use hickory_resolver::proto::op::{Edns, Header, Message, MessageType, Query, ResponseCode};
use hickory_resolver::proto::rr::{RData, Record};
use hickory_resolver::proto::serialize::binary::{BinDecodable, BinDecoder};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UdpSocket;

use crate::error::Error;
use crate::resolv_conf::Options;

/// The pauses after which a datagram is sent again, so that one lost packet does not fail a run.
const RESEND_PAUSES: [Duration; 2] = [Duration::from_millis(333), Duration::from_millis(667)];
/// The size of answers that `options edns0` announces, as in the C library.
const EDNS_BYTES: u16 = 1_200;
/// The rest of a longer datagram is dropped. Some servers send more than a query allows.
const DATAGRAM_BYTES_MAX: usize = 4_096;

/// The records of the wanted type, of which there is at least one.
pub(crate) type Answer = Result<Vec<RData>, Error>;

/// What a received message means.
#[derive(Debug)]
pub(crate) enum Reply {
    /// The message does not belong to the query.
    Unrelated,
    Truncated,
    Complete(Answer),
}

/// Asks a server. The caller limits the time.
pub(crate) async fn ask(server: SocketAddr, question: &Query, options: &Options) -> Answer {
    let mut message = Message::query();
    let id = rand::random();
    message.metadata.id = id;
    message.metadata.recursion_desired = true;
    message.add_query(question.clone());
    if options.edns0 {
        let mut edns = Edns::new();
        edns.set_max_payload(EDNS_BYTES);
        message.set_edns(edns);
    }
    let query = message.to_vec().map_err(|_| Error::InvalidName)?;
    let read = |bytes: &[u8]| read_reply(bytes, id, question);
    if !options.use_tcp
        && let Reply::Complete(answer) = ask_by_udp(server, &query, read).await?
    {
        return answer;
    }
    let mut stream = probity_os::own_traffic::connect(server).await?;
    stream.write_all(&[&(query.len() as u16).to_be_bytes(), query.as_slice()].concat()).await?;
    let mut bytes = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut bytes).await?;
    match read(&bytes) {
        Reply::Complete(answer) => answer,
        Reply::Unrelated | Reply::Truncated => Err(malformed()),
    }
}

/// Returns the first reply that belongs to the query. The kernel picks a random port.
async fn ask_by_udp(
    server: SocketAddr,
    query: &[u8],
    read: impl Fn(&[u8]) -> Reply,
) -> Result<Reply, Error> {
    let local: SocketAddr = match server {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let socket = UdpSocket::bind(local).await?;
    probity_os::own_traffic::tag(&socket);
    socket.connect(server).await?;
    let receive = || async {
        loop {
            let mut bytes = Vec::with_capacity(DATAGRAM_BYTES_MAX);
            socket.recv_buf(&mut bytes).await?;
            match read(&bytes) {
                Reply::Unrelated => {}
                reply @ (Reply::Truncated | Reply::Complete(_)) => return Ok(reply),
            }
        }
    };
    for pause in RESEND_PAUSES {
        socket.send(query).await?;
        if let Ok(reply) = tokio::time::timeout(pause, receive()).await {
            return reply;
        }
    }
    socket.send(query).await?;
    receive().await
}

/// Reads the header, the question and the answer section of a message.
pub(crate) fn read_reply(bytes: &[u8], id: u16, question: &Query) -> Reply {
    let mut decoder = BinDecoder::new(bytes);
    let Ok(Header { metadata, counts }) = Header::read(&mut decoder) else {
        return Reply::Unrelated;
    };
    let code = metadata.response_code;
    let repeats_question = match counts.queries {
        // Some servers leave the question out of an error.
        0 => !matches!(code, ResponseCode::NoError | ResponseCode::NXDomain),
        1 => Query::read(&mut decoder).is_ok_and(|repeated| repeated == *question),
        _ => false,
    };
    if metadata.id != id || metadata.message_type != MessageType::Response || !repeats_question {
        return Reply::Unrelated;
    }
    if metadata.truncation {
        return Reply::Truncated;
    }
    if code != ResponseCode::NoError {
        return Reply::Complete(Err(Error::of_code(code)));
    }
    if counts.answers == 0 && !metadata.authoritative && !metadata.recursion_available {
        let message = "the DNS server does not offer recursion";
        return Reply::Complete(Err(Error::Other(message.to_owned())));
    }
    let (mut found, mut otherwise) = (Vec::new(), Error::NoRecords);
    for _ in 0..counts.answers {
        let Ok(record) = Record::read(&mut decoder) else {
            otherwise = malformed();
            break;
        };
        if record.record_type() == question.query_type() {
            found.push(record.data);
        }
    }
    Reply::Complete(if found.is_empty() { Err(otherwise) } else { Ok(found) })
}

fn malformed() -> Error {
    Error::Other("the DNS server sent an invalid response".to_owned())
}
