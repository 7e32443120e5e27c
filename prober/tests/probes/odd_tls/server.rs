//! An HTTPS server with OpenSSL, whose settings a test can change.

use std::pin::Pin;
use std::sync::{Arc, Mutex};

use openssl::ssl::{Ssl, SslContext, SslContextBuilder, SslMethod, SslVersion};
use probity_prober::RunResult;
use probity_proto::v1::Reason;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_openssl::SslStream;

use super::pki::Certificate;
use crate::common::*;

/// The settings of a server that sends this chain.
pub(super) fn settings(chain: &[&Certificate]) -> SslContextBuilder {
    let mut builder = SslContext::builder(SslMethod::tls_server()).unwrap();
    builder.set_security_level(0);
    builder.set_certificate(&chain[0].x509).unwrap();
    builder.set_private_key(&chain[0].key).unwrap();
    for issuer in &chain[1..] {
        builder.add_extra_chain_cert(issuer.x509.clone()).unwrap();
    }
    builder
}

/// Limits a server to one version and to these ciphers.
pub(super) fn limit(settings: &mut SslContextBuilder, version: SslVersion, ciphers: &str) {
    settings.set_min_proto_version(Some(version)).unwrap();
    settings.set_max_proto_version(Some(version)).unwrap();
    settings.set_cipher_list(ciphers).unwrap();
}

pub(super) async fn accept(context: &SslContext, tcp: TcpStream) -> Option<SslStream<TcpStream>> {
    let mut stream = SslStream::new(Ssl::new(context).unwrap(), tcp).unwrap();
    Pin::new(&mut stream).accept().await.ok().map(|()| stream)
}

pub(super) struct Server {
    pub(super) port: u16,
    /// `connect` for each connection, and the method of each request.
    log: Arc<Mutex<Vec<String>>>,
}

impl Server {
    pub(super) async fn start(settings: SslContextBuilder) -> Server {
        let (context, log) = (settings.build(), Arc::new(Mutex::new(Vec::new())));
        let shared = log.clone();
        let address = serve(move |tcp, _| {
            let (context, log) = (context.clone(), shared.clone());
            log.lock().unwrap().push("connect".to_owned());
            async move {
                let Some(mut stream) = accept(&context, tcp).await else { return };
                let request = read_request(&mut stream).await;
                let Some((method, _)) = request.split_once(' ') else { return };
                log.lock().unwrap().push(method.to_owned());
                let _ = stream.write_all(ok("secure").as_bytes()).await;
                let _ = stream.shutdown().await;
                let _ = stream.read(&mut [0]).await;
            }
        });
        Server { port: address.await.port(), log }
    }

    /// Returns what has happened since the last call.
    pub(super) fn take_log(&self) -> Vec<String> {
        std::mem::take(&mut self.log.lock().unwrap())
    }

    pub(super) async fn get(&self, tls: &str) -> RunResult {
        probe(&https(self.port, &format!("tls: {{{tls}}}"))).await
    }
}

/// The YAML of an HTTP probe of `shop.test`.
pub(super) fn https(port: u16, http: &str) -> String {
    spec(&format!("https://shop.test:{port}/"), &format!("http: {{{http}}}"))
}

pub(super) fn spec(target: &str, kind: &str) -> String {
    format!("target: {target}\nhosts: {{shop.test: 127.0.0.1}}\ntimeout: 20s\n{kind}")
}

/// Asserts the reason of a run and, if it is good, its oddities without their prefix `tls-`.
#[track_caller]
pub(super) fn assert_outcome(case: &str, result: &RunResult, reason: Reason, oddities: &str) {
    assert_eq!(result.reason, reason, "{case}: {}", result.message);
    assert_reason(result, reason);
    if reason == Reason::Good {
        let names = result.oddities.iter().map(|o| o.name().trim_start_matches("tls-"));
        assert_eq!(names.collect::<Vec<_>>().join(" "), oddities, "{case}");
    }
}
