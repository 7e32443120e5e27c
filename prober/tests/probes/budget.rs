//! The shared memory budget for answer bodies. When it is exhausted, runs report the prober's
//! overload, and not a failure of their target.

use crate::common::*;
use flate2::Compression;
use flate2::write::GzEncoder;
use probity_prober::ProbeContext;
use probity_prober::kinds::ContextConfig;
use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;
use std::io::Write;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const KIB: usize = 1 << 10;

fn context_with_budget(bytes: usize) -> ProbeContext {
    probity_rpc::crypto::install();
    ProbeContext::new(ContextConfig {
        address_policy: AddressPolicy::Anywhere,
        bodies_bytes_max: Some(bytes as u64),
        ..ContextConfig::default()
    })
}

#[tokio::test]
async fn runs_without_budget_are_overloaded() {
    // Each body uses a quarter of the budget, plus the 64 KiB that are not counted, then stalls.
    let server = serve(|mut stream, _| async move {
        read_request(&mut stream).await;
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", 1_000 * KIB);
        let _ = stream.write_all(&[head.as_bytes(), &vec![b'x'; (256 + 64) * KIB]].concat()).await;
        let _ = stream.read(&mut [0]).await;
    })
    .await;
    let small = answer(ok("small")).await;
    let context = context_with_budget(1_024 * KIB);
    let spec = format!("target: http://{server}/\ntimeout: 5s");
    // Five runs need five quarters, so at least one of them gets no budget. The others continue
    // until their timeouts.
    let results = futures_util::future::join_all((0..5).map(|_| probe_in(&context, &spec))).await;
    let (overloaded, others): (Vec<_>, Vec<_>) =
        results.iter().partition(|r| r.reason == Reason::Overloaded);
    assert!(!overloaded.is_empty() && !others.is_empty(), "{results:#?}");
    for result in others {
        assert_reason(result, Reason::TransferTimeout);
    }
    assert_eq!(
        overloaded[0].message,
        "the response bodies of this prober's runs need more than 1048576 bytes together \
         (bodies.maxBytes; the first 64 KiB of each run are not counted)"
    );
    // The finished runs have released their memory.
    assert_reason(
        &probe_in(
            &context,
            &format!("target: http://{small}/\nhttp: {{expect: {{body: [{{contains: small}}]}}}}"),
        )
        .await,
        Reason::Good,
    );
    assert_reason(&probe_in(&context, &spec).await, Reason::TransferTimeout);
}

#[tokio::test]
async fn budget_applies_to_every_kind_of_body() {
    let context = context_with_budget(1_024 * KIB);
    let body = vec![b'x'; 2_048 * KIB];
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(&body).expect("in memory");
    let gzip = gzip.finish().expect("in memory");
    let plain = answer(
        [format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len()).as_bytes(), &body]
            .concat(),
    )
    .await;
    let packed = answer(
        [
            format!(
                "HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\ncontent-length: {}\r\n\r\n",
                gzip.len()
            )
            .as_bytes(),
            &gzip,
        ]
        .concat(),
    )
    .await;
    let chat = serve(move |stream, _| async move {
        use futures_util::{SinkExt, StreamExt};
        use tokio_tungstenite::tungstenite::Message;
        let Ok(mut socket) = tokio_tungstenite::accept_async(stream).await else { return };
        for size in [900, 900, 900, 2_048] {
            let _ = socket.send(Message::binary(vec![0; size * KIB])).await;
        }
        while let Some(Ok(_)) = socket.next().await {}
    })
    .await;
    for (spec, limit) in [
        (format!("target: http://{plain}/\nhttp: {{maxBodyBytes: 4MiB}}"), "maxBodyBytes: 4MiB"),
        (
            format!(
                "target: http://{packed}/\nhttp: {{maxDecompressedBytes: 4MiB, compression: \
                 [gzip]}}"
            ),
            "maxDecompressedBytes: 4MiB",
        ),
        (
            format!("target: ws://{chat}/\nwebsocket: {{maxMessageBytes: 4MiB, expect: never}}"),
            "maxMessageBytes: 4MiB",
        ),
    ] {
        let result = probe_in(&context, &format!("{spec}\ntimeout: 20s")).await;
        assert_reason(&result, Reason::Overloaded);
        // If the run's own limit is exceeded first, the target has failed.
        let over_own_limit = probe_in(
            &context,
            &format!("{}\ntimeout: 20s", spec.replace(limit, &limit.replace("4MiB", "512KiB"))),
        )
        .await;
        assert!(
            matches!(over_own_limit.reason, Reason::BodyTooLarge | Reason::DecompressedTooLarge),
            "{over_own_limit:?}"
        );
    }
    // Three messages of 900 KiB arrive one after the other. Skipped messages do not stay reserved.
    let good =
        probe_in(&context, &format!("target: ws://{chat}/\nwebsocket: {{maxMessageBytes: 4MiB}}"))
            .await;
    assert_reason(&good, Reason::Good);
}

#[tokio::test]
async fn pings_between_fragments_do_not_release_memory() {
    use futures_util::{SinkExt, StreamExt};
    use tokio_tungstenite::tungstenite::Message;
    use tokio_tungstenite::tungstenite::protocol::frame::Frame;
    use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
    // One message of 2 MiB in fragments, with a ping after each.
    const FRAGMENTS: usize = 32;
    let chat = serve(|stream, _| async move {
        let Ok(mut socket) = tokio_tungstenite::accept_async(stream).await else { return };
        for i in 0..FRAGMENTS {
            let code = OpCode::Data(if i == 0 { Data::Binary } else { Data::Continue });
            let _ = socket
                .send(Message::Frame(Frame::message(
                    vec![b'x'; 64 * KIB],
                    code,
                    i + 1 == FRAGMENTS,
                )))
                .await;
            let _ = socket.send(Message::Ping("p".into())).await;
        }
        while let Some(Ok(_)) = socket.next().await {}
    })
    .await;
    let spec = format!(
        "target: ws://{chat}/\nwebsocket: {{maxMessageBytes: 4MiB, expect: x}}\ntimeout: 20s"
    );
    assert_reason(&probe_in(&context_with_budget(1_024 * KIB), &spec).await, Reason::Overloaded);
    assert_reason(&probe_in(&context_with_budget(4_096 * KIB), &spec).await, Reason::Good);
}

#[tokio::test]
async fn namespace_that_fills_the_budget_gives_way_to_another() {
    let stalling = serve(|mut stream, _| async move {
        read_request(&mut stream).await;
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", 1_000 * KIB);
        let _ = stream.write_all(&[head.as_bytes(), &vec![b'x'; 560 * KIB]].concat()).await;
        let _ = stream.read(&mut [0]).await;
    })
    .await;
    let working = answer(ok(&"x".repeat(200 * KIB))).await;
    let context = context_with_budget(512 * KIB);
    let of_shop = format!("target: http://{stalling}/\ntimeout: 60s");
    let of_pay = format!("target: http://{working}/\ntimeout: 60s");
    let mut shop = Box::pin(probe_of(&context, "shop", &of_shop));

    let lost = loop {
        tokio::select! {
            result = &mut shop => break result,
            result = probe_of(&context, "pay", &of_pay) => assert_reason(&result, Reason::Good),
        }
    };

    assert_reason(&lost, Reason::Overloaded);
}
