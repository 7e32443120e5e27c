//! Requests through HTTP and SOCKS proxies.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;

use super::connections::h2_server;
use super::start_echo_server;
use crate::common::tls::Authority;
use crate::common::*;

/// Starts an HTTP proxy that accepts CONNECT requests and requests with an absolute URL. It
/// requires the user `me` with the password `pw`.
async fn http_proxy() -> SocketAddr {
    serve(|mut stream, _| async move {
        let head = read_request(&mut stream).await;
        let target = head.split(' ').nth(1).unwrap_or_default().to_owned();
        let expected = format!("Basic {}", STANDARD.encode("me:pw"));
        if !head.contains(&expected) {
            let _ = stream
                .write_all(
                    b"HTTP/1.1 407 Proxy Authentication Required\r\ncontent-length: 0\r\n\r\n",
                )
                .await;
        } else if head.starts_with("CONNECT shop.test:") {
            let port = target.rsplit(':').next().unwrap_or_default();
            let Ok(mut upstream) = TcpStream::connect(format!("127.0.0.1:{port}")).await else {
                let _ = stream.write_all(b"HTTP/1.1 502 Bad Gateway\r\n\r\n").await;
                return;
            };
            let _ = stream.write_all(b"HTTP/1.1 200 Established\r\nx: y\r\n\r\n").await;
            let _ = copy_bidirectional(&mut stream, &mut upstream).await;
        } else {
            let _ = stream.write_all(ok(&format!("proxied {target}")).as_bytes()).await;
        }
    })
    .await
}

/// Starts a SOCKS5 proxy. If `auth` is set, it requires the user `me` with the password `pw`. It
/// reaches only `shop.test`, and reports "connection refused" for other targets.
async fn socks_proxy(auth: bool) -> SocketAddr {
    serve(move |mut stream, _| async move {
        let mut greeting = [0; 3];
        if stream.read_exact(&mut greeting).await.is_err()
            || greeting != [5, 1, if auth { 2 } else { 0 }]
        {
            let _ = stream.write_all(&[5, 0xff]).await;
            return;
        }
        let _ = stream.write_all(&[5, greeting[2]]).await;
        if auth {
            let mut login = [0; 7];
            let _ = stream.read_exact(&mut login).await;
            let _ = stream.write_all(&[1, u8::from(&login != b"\x01\x02me\x02pw")]).await;
        }
        let mut head = [0; 5];
        let _ = stream.read_exact(&mut head).await;
        let mut rest = vec![0; usize::from(head[4]) + 2];
        let _ = stream.read_exact(&mut rest).await;
        let (name, port) = rest.split_at(rest.len() - 2);
        if head[3] != 3 || name != b"shop.test" {
            let _ = stream.write_all(&[5, 5, 0, 1, 0, 0, 0, 0, 0, 0]).await;
            return;
        }
        let port = u16::from_be_bytes([port[0], port[1]]);
        let Ok(mut upstream) = TcpStream::connect(("127.0.0.1", port)).await else { return };
        let _ = stream.write_all(&[5, 0, 0, 1, 127, 0, 0, 1, 0, 80]).await;
        let _ = copy_bidirectional(&mut stream, &mut upstream).await;
    })
    .await
}

#[tokio::test]
async fn proxies_reach_the_target_and_their_failures_are_separate() {
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("pw"), "pw").expect("a file");
    std::fs::write(secrets.path().join("wrong"), "xx").expect("a file");
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let authority = Authority::new();
    let secure = h2_server(&authority, &[b"http/1.1"]).await.port();
    let plain = start_echo_server().await.port();
    let ca = authority.pem().trim_end().replace('\n', "\n      ");
    let spec = |url: &str, proxy: &str, more: &str| {
        format!(
            "timeout: 5s\nhttp:\n  url: {url}\n  proxy: {{url: '{proxy}'{more}}}\n  tls:\n    ca: \
             |\n      {ca}\n"
        )
    };
    let me = ", username: me, password: {secretRef: pw}";
    let http = format!("http://{}", http_proxy().await);
    let (socks, socks_auth) = (
        format!("socks5://{}", socks_proxy(false).await),
        format!("socks5://{}", socks_proxy(true).await),
    );
    let gone = closed_port().await;
    let (https, nobody, other) = (
        format!("https://shop.test:{secure}/"),
        format!("https://shop.test:{}/", gone.port()),
        format!("http://other.test:{plain}/"),
    );
    let plain = format!("http://shop.test:{plain}/x");
    let proxied =
        |spec: String| format!("{spec}  expect: {{body: [{{contains: 'proxied {plain}'}}]}}\n");
    for (spec, reason) in [
        (spec(&https, &http, me), Reason::Good),
        (proxied(spec(&plain, &http, me)), Reason::Good),
        (spec(&https, &http, ""), Reason::ProxyError),
        (spec(&https, &http, &me.replace("pw", "wrong")), Reason::ProxyError),
        (spec(&nobody, &http, me), Reason::ProxyError),
        (spec(&https, &socks, ""), Reason::Good),
        (spec(&plain, &socks, ""), Reason::Good),
        (spec(&https, &socks_auth, me), Reason::Good),
        (spec(&https, &socks_auth, &me.replace("pw", "wrong")), Reason::ProxyError),
        (spec(&https, &socks_auth, ""), Reason::ProxyError),
        // The proxy reports that the target refused the connection.
        (spec(&other, &socks, ""), Reason::ConnectRefused),
        (spec(&https, &format!("http://{gone}"), ""), Reason::ProxyError),
        (spec(&https, &format!("socks5://{gone}"), ""), Reason::ProxyError),
        // In inverted probes, only what the proxy reports about the target counts as unreachable.
        // The proxy's own failures do not.
        (format!("invert: true\n{}", spec(&https, &socks, "")), Reason::Reachable),
        (format!("invert: true\n{}", spec(&other, &socks, "")), Reason::Good),
        (format!("invert: true\n{}", spec(&https, &socks_auth, "")), Reason::ProxyError),
        (
            format!("invert: true\n{}", spec(&https, &format!("socks5://{gone}"), "")),
            Reason::ProxyError,
        ),
    ] {
        let result = probe_in(&context, &spec).await;
        assert_eq!(result.reason, reason, "{spec}\n{result:#?}");
    }
    let result = probe_in(&context, &spec(&https, &http, me)).await;
    assert_eq!(phase_names(&result.phases), ["proxy", "tls", "request", "first_byte", "transfer"]);
    let (silent, _held, _listener) = blackhole("127.0.0.1:0".parse().expect("an address")).await;
    let result = probe_in(
        &context,
        &spec(&https, &format!("http://{silent}"), "").replace("timeout: 5s", "timeout: 200ms"),
    )
    .await;
    assert_reason(&result, Reason::ProxyError);
    assert_eq!(result.message, "no response within 200ms in proxy");
}
