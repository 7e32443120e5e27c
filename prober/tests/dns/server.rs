//! The servers of these tests, with a small example zone.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hickory_proto::op::{Edns, Message, MessageType, ResponseCode};
use hickory_proto::rr::rdata::{A, CNAME, MX, SOA, TXT};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UdpSocket;

use crate::common::tls::Authority;
use crate::common::*;

pub(crate) fn name(text: &str) -> Name {
    text.parse().expect("a name")
}

/// An empty answer to a query, with the flags that a recursive server sets.
pub(crate) fn answer_to(query: &Message) -> Message {
    let mut answer = query.clone();
    answer.metadata.message_type = MessageType::Response;
    answer.metadata.recursion_available = true;
    answer.edns = query.edns.as_ref().map(|_| Edns::new());
    answer
}

pub(crate) type AnswerFn = Arc<dyn Fn(&Message) -> Vec<Vec<u8>> + Send + Sync>;

/// Starts a DNS server on UDP, and returns its address. For each query, the server sends back the
/// datagrams that `answer_fn` returns.
pub(crate) async fn start_udp_server(
    answer_fn: impl Fn(&Message) -> Vec<Vec<u8>> + Send + Sync + 'static,
) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let address = socket.local_addr().expect("its address");
    serve_udp(socket, Arc::new(answer_fn));
    address
}

fn serve_udp(socket: UdpSocket, answer_fn: AnswerFn) {
    tokio::spawn(async move {
        let mut buffer = [0; 4_096];
        while let Ok((n, peer)) = socket.recv_from(&mut buffer).await {
            let Ok(query) = Message::from_vec(&buffer[..n]) else { continue };
            for bytes in answer_fn(&query) {
                let _ = socket.send_to(&bytes, peer).await;
            }
        }
    });
}

pub(crate) async fn answer_stream(
    stream: &mut (impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin),
    answer_fn: &AnswerFn,
) {
    let Ok(length) = stream.read_u16().await else { return };
    let mut bytes = vec![0; usize::from(length)];
    if stream.read_exact(&mut bytes).await.is_err() {
        return;
    }
    for answer in answer_fn(&Message::from_vec(&bytes).expect("a query")) {
        let _ =
            stream.write_all(&[&(answer.len() as u16).to_be_bytes()[..], &answer].concat()).await;
    }
    let _ = stream.flush().await;
}

/// Starts a UDP server and a TCP server on the same port.
pub(crate) async fn start_udp_and_tcp_server(
    over_udp: impl Fn(&Message) -> Vec<Vec<u8>> + Send + Sync + 'static,
    over_tcp: impl Fn(&Message) -> Vec<Vec<u8>> + Send + Sync + 'static,
) -> SocketAddr {
    let answer_fn: AnswerFn = Arc::new(over_tcp);
    let address = serve(move |mut stream, _| {
        let answer_fn = answer_fn.clone();
        async move { answer_stream(&mut stream, &answer_fn).await }
    })
    .await;
    serve_udp(UdpSocket::bind(address).await.expect("the same port over UDP"), Arc::new(over_udp));
    address
}

/// Answers a query from a small example zone.
pub(crate) fn zone_answer(query: &Message) -> Message {
    let mut answer = answer_to(query);
    answer.metadata.authoritative = true;
    let question = query.queries[0].clone();
    let data = match (question.name().to_string().as_str(), u16::from(question.query_type())) {
        ("shop.example.", 1) => {
            vec![RData::A(A(Ipv4Addr::new(192, 0, 2, 1))), RData::A(A(Ipv4Addr::new(192, 0, 2, 2)))]
        }
        ("shop.example.", 15) => vec![RData::MX(MX::new(10, name("Mail.Shop.example.")))],
        ("shop.example.", 16) if question.query_class() == DNSClass::CH => {
            vec![RData::TXT(TXT::try_new(["chaos".as_bytes()].into_iter()).expect("a short text"))]
        }
        ("shop.example.", 16) => {
            vec![RData::TXT(
                TXT::try_new(["v=spf1 -all".as_bytes()].into_iter()).expect("a short text"),
            )]
        }
        ("example.", 6) => vec![RData::SOA(SOA::new(
            name("ns.example."),
            name("admin.example."),
            2026,
            60,
            60,
            60,
            60,
        ))],
        ("loop.example.", _) => vec![],
        ("shop.example.", 65_280) => vec![RData::Unknown {
            code: RecordType::Unknown(65_280),
            rdata: hickory_proto::rr::rdata::NULL::with(vec![1, 171]),
        }],
        _ => {
            answer.metadata.response_code = ResponseCode::NXDomain;
            answer.add_authority(Record::from_rdata(
                name("example."),
                60,
                RData::SOA(SOA::new(
                    name("ns.example."),
                    name("admin.example."),
                    2026,
                    60,
                    60,
                    60,
                    60,
                )),
            ));
            vec![]
        }
    };
    for data in data {
        let mut record = Record::from_rdata(question.name().clone(), 300, data);
        record.dns_class = question.query_class();
        answer.add_answer(record);
    }
    if question.name() == &name("loop.example.") {
        answer.add_answer(Record::from_rdata(
            name("loop.example."),
            60,
            RData::CNAME(CNAME(name("pool.example."))),
        ));
        answer.add_answer(Record::from_rdata(
            name("pool.example."),
            60,
            RData::CNAME(CNAME(name("LOOP.example."))),
        ));
    }
    answer
}

pub(crate) fn encode(message: &Message) -> Vec<Vec<u8>> {
    vec![message.to_vec().expect("it encodes")]
}

/// Starts a server for DNS over HTTPS that supports only HTTP/2. Also returns a counter of the
/// queries that it receives.
pub(crate) async fn start_https2_server(
    authority: &Authority,
    answer_fn: impl Fn(&Message) -> Message + Send + Sync + 'static,
) -> (SocketAddr, Arc<AtomicUsize>) {
    let acceptor = authority.acceptor("dns.example", &[b"h2"]);
    let (answer_fn, query_count) = (Arc::new(answer_fn), Arc::new(AtomicUsize::new(0)));
    let count = query_count.clone();
    let address = serve(move |stream, _| {
        let (acceptor, answer_fn, count) = (acceptor.clone(), answer_fn.clone(), count.clone());
        async move {
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let service =
                hyper::service::service_fn(move |request: http::Request<hyper::body::Incoming>| {
                    let (answer_fn, count) = (answer_fn.clone(), count.clone());
                    async move {
                        count.fetch_add(1, Ordering::SeqCst);
                        let good = request.uri().path() == "/dns-query"
                            && request.method() == http::Method::POST;
                        let body = request.into_body().collect().await?.to_bytes();
                        let answer = answer_fn(&Message::from_vec(&body).expect("a query"))
                            .to_vec()
                            .expect("it encodes");
                        let status = if good { 200 } else { 404 };
                        Ok::<_, hyper::Error>(
                            http::Response::builder()
                                .status(status)
                                .body(Full::new(bytes::Bytes::from(answer)))
                                .expect("a response"),
                        )
                    }
                });
            let _ = hyper::server::conn::http2::Builder::new(TokioExecutor::new())
                .serve_connection(TokioIo::new(stream), service)
                .await;
        }
    })
    .await;
    (address, query_count)
}
