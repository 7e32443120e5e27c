//! Answers that are malformed, or that belong to another query.

use std::net::SocketAddr;

use hickory_proto::op::{Message, MessageType};
use probity_prober::RunResult;
use probity_proto::v1::Reason;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UdpSocket;

use super::server::{encode, name, start_udp_server, zone_answer};
use crate::common::*;

/// Asks a server for shop.example, with a short time-out.
async fn query_shop(server: SocketAddr) -> RunResult {
    probe(&format!("target: {server}\ndns: {{name: shop.example}}\ntimeout: 500ms")).await
}

#[tokio::test]
async fn answers_to_other_queries_are_ignored() {
    // Wrong id, other question, a query instead of an answer, no question, and noise. Afterwards
    // the correct answer, or nothing.
    let false_answers = |q: &Message| {
        let truth = zone_answer(q);
        let mut wrong_id = truth.clone();
        wrong_id.metadata.id ^= 1;
        let mut other = truth.clone();
        other.queries[0].set_name(name("bank.example."));
        let mut no_answer = truth.clone();
        no_answer.metadata.message_type = MessageType::Query;
        let mut none = truth.clone();
        none.queries.clear();
        [wrong_id, other, no_answer, none]
            .iter()
            .flat_map(encode)
            .chain([vec![], vec![0; 3], vec![0xff; 600]])
            .collect::<Vec<_>>()
    };
    let liar = start_udp_server(false_answers).await;
    let result = query_shop(liar).await;
    assert_reason(&result, Reason::DnsUnsolicited);
    assert_eq!(
        result.message,
        format!("{liar}: no answer to the query, but 7 answers to other queries")
    );
    let late = start_udp_server(move |q| {
        false_answers(q).into_iter().chain(encode(&zone_answer(q))).collect()
    })
    .await;
    assert_reason(&query_shop(late).await, Reason::Good);

    let silent = start_udp_server(|_| Vec::new()).await;
    let result = query_shop(silent).await;
    assert_reason(&result, Reason::ResponseTimeout);
    assert_eq!(result.message, "no response within 500ms in first_byte");
}

#[tokio::test]
async fn malformed_answers_over_udp_are_detected() {
    // A compression pointer to itself, a truncated record, and a record count that is too high.
    let pointers = start_udp_server(|q| {
        let mut bytes = zone_answer(q).to_vec().expect("it encodes");
        bytes.truncate(12 + 13 + 4 + 1);
        let at = bytes.len() as u16;
        bytes.extend_from_slice(&(0xc000 | at).to_be_bytes());
        bytes.extend_from_slice(&[0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 1]);
        vec![bytes]
    })
    .await;
    assert_reason(&query_shop(pointers).await, Reason::DnsMalformed);
    let cut =
        start_udp_server(|q| vec![zone_answer(q).to_vec().expect("it encodes")[..40].to_vec()])
            .await;
    assert_reason(&query_shop(cut).await, Reason::DnsMalformed);
    let promises = start_udp_server(|q| {
        let mut bytes = zone_answer(q).to_vec().expect("it encodes");
        bytes[6..8].copy_from_slice(&[0xff, 0xff]);
        vec![bytes]
    })
    .await;
    assert_reason(&query_shop(promises).await, Reason::DnsMalformed);
}

#[tokio::test]
async fn answer_from_another_port_is_ignored() {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let spoofed = socket.local_addr().expect("its address");
    tokio::spawn(async move {
        let elsewhere = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
        let mut buffer = [0; 4_096];
        while let Ok((n, peer)) = socket.recv_from(&mut buffer).await {
            let answer = zone_answer(&Message::from_vec(&buffer[..n]).expect("a query"))
                .to_vec()
                .expect("it encodes");
            let _ = elsewhere.send_to(&answer, peer).await;
        }
    });
    assert_reason(&query_shop(spoofed).await, Reason::ResponseTimeout);
}

#[tokio::test]
async fn false_and_malformed_answers_over_tcp_are_detected() {
    let context = context();
    let run = async |server: SocketAddr| {
        probe_in(
            &context,
            &format!(
                "target: {server}\ndns: {{name: shop.example, transport: tcp}}\ntimeout: 500ms"
            ),
        )
        .await
    };
    let answers = async |answer: fn(&Message) -> Vec<u8>| {
        serve(move |mut stream, _| async move {
            let length = stream.read_u16().await.expect("a length");
            let mut query = vec![0; usize::from(length)];
            stream.read_exact(&mut query).await.expect("a query");
            let _ = stream.write_all(&answer(&Message::from_vec(&query).expect("a query"))).await;
            // Keep the connection open until the prober gives up.
            let _ = stream.read_u8().await;
        })
        .await
    };
    assert_reason(&run(answers(|_| vec![0]).await).await, Reason::ResponseTimeout);
    assert_reason(
        &run(answers(|_| vec![0xff, 0xff, 1, 2, 3]).await).await,
        Reason::TransferTimeout,
    );
    assert_reason(&run(answers(|_| vec![0, 3, 1, 2, 3]).await).await, Reason::DnsUnsolicited);
    let wrong = answers(|q| {
        let mut answer = zone_answer(q);
        answer.metadata.id ^= 1;
        let bytes = answer.to_vec().expect("it encodes");
        [&(bytes.len() as u16).to_be_bytes()[..], &bytes].concat()
    });
    assert_reason(&run(wrong.await).await, Reason::DnsUnsolicited);
    let closes = serve(|mut stream, _| async move {
        let _ = stream.read(&mut [0; 100]).await;
    })
    .await;
    assert_reason(&run(closes).await, Reason::ConnectionClosed);
}
