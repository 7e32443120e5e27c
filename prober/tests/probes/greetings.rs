//! A scheme such as `redis://` tells a working service from an open port.

use probity_proto::v1::Reason;
use tokio::io::AsyncWriteExt;

use crate::common::{probe, serve};

#[tokio::test]
async fn only_a_ready_service_is_good() {
    for (scheme, answer, is_good) in [
        ("redis", "+PONG\r\n", true),
        ("redis", "-NOAUTH Authentication required.\r\n", true),
        ("redis", "-LOADING\r\n", false),
        ("postgres", "R\0\0\0\x08\0\0\0\x03", true),
        ("postgres", "E\0\0\0\x13SFATAL\0C28000\0\0", true),
        ("postgres", "E\0\0\0\x13SFATAL\0C57P03\0\0", false),
        ("smtp", "220 ready\r\n", true),
        ("smtp", "421 busy\r\n", false),
        ("ssh", "SSH-2.0-test\r\n", true),
    ] {
        let server = serve(move |mut stream, _| async move {
            let _ = stream.write_all(answer.as_bytes()).await;
            let _ = stream.shutdown().await;
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        })
        .await;

        let result = probe(&format!("target: {scheme}://{server}")).await;

        assert_eq!(result.reason == Reason::Good, is_good, "{answer:?}: {result:?}");
    }
}
