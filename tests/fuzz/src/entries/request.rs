//! Fuzz entries for requests and the credentials in them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use probity_rpc::access::Grant;
use probity_rpc::enrol::JoinToken;
use probity_rpc::v1::{OnBehalfOf, ShownCertificate};
use prost::Message;

use super::{text, texts};

pub(crate) fn query_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "10\nmodule=http_2xx&target=https%3A%2F%2Fa.test%2F&debug=true",
        "0.3\nmodule=tcp&target=a.test:443&hostname=b.test",
        "1e9\ntarget=http%253A%252F%252Fx%252Fa%2520b",
        "\nmodule=dns&target=tcp://1.1.1.1:53",
        "5\nmodule=grpc&target=[::1]:50051&hostname=a",
        "5\ntarget=a+b%zz%00",
    ])
}

/// Parses the bytes as a peer's certificate chain, and as a certificate signing request.
pub(crate) fn shown_certificate(bytes: &[u8]) {
    let _ = probity_rpc::tls::Certified::of_chain(&[bytes.to_vec().into(), bytes.to_vec().into()]);
    let _ = probity_rpc::pki::Checked::read(&text(bytes)).map(|request| request.key_hash());
}

pub(crate) fn shown_seeds() -> Vec<Vec<u8>> {
    let request = probity_rpc::pki::request("edge-1").expect("a request");
    let mut params =
        rcgen::CertificateParams::new(vec!["edge-1".to_owned(), "127.0.0.1".to_owned()])
            .expect("names");
    params.distinguished_name.push(rcgen::DnType::CommonName, "edge-1");
    params.distinguished_name.push(rcgen::DnType::OrganizationalUnitName, "probity:operator:shop");
    let key = rcgen::KeyPair::generate().expect("a key");
    vec![params.self_signed(&key).expect("signed").der().to_vec(), request.csr_pem.into_bytes()]
}

pub(crate) fn forwarded_seeds() -> Vec<Vec<u8>> {
    let certificate = ShownCertificate {
        name: "me".to_owned(),
        grants: vec!["operator:shop".to_owned()],
        serial: "ab".to_owned(),
        ..ShownCertificate::default()
    };
    let said = OnBehalfOf {
        origin: "192.0.2.7:4711".to_owned(),
        certificate: Some(certificate),
        authorization: "Bearer pbt1.a.b".to_owned(),
        tunnelled_from: String::new(),
    };
    let unknown = OnBehalfOf { origin: "[::1]:1".to_owned(), ..OnBehalfOf::default() };
    vec![
        STANDARD_NO_PAD.encode(said.encode_to_vec()).into_bytes(),
        STANDARD_NO_PAD.encode(unknown.encode_to_vec()).into_bytes(),
    ]
}

pub(crate) fn kubernetes_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "{\"metadata\": {\"continue\": \"x\"}, \"items\": [{\"metadata\": {\"name\": \"a\", \
         \"namespace\": \"b\", \"labels\": {\"c/d\": \"e\"}, \"annotations\": {\"f\": \"g\"}}, \
         \"spec\": {\"type\": \"ClusterIP\", \"clusterIP\": \"10.0.0.1\", \"ports\": [{\"name\": \
         \"h\", \"port\": 80, \"protocol\": \"TCP\"}]}}]}",
        "{\"items\": [{\"metadata\": {\"name\": \"a\"}, \"spec\": {\"tls\": [{\"hosts\": \
         [\"*.a.test\"]}], \"rules\": [{\"host\": \"b.a.test\", \"http\": {\"paths\": [{\"path\": \
         \"/\"}]}}]}}]}",
    ])
}

pub(crate) fn jwt_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "eyJhbGciOiJSUzI1NiIsImtpZCI6ImsifQ.eyJpc3MiOiJodHRwczovL2EudGVzdCIsImF1ZCI6InByb2JpdHkiLC\
         JleHAiOjQwMDAwMDAwMDAsInN1YiI6Im1lIiwiZ3JvdXBzIjpbInNyZSJdfQ.AAAA",
        r#"{"kty": "RSA", "kid": "k", "n": "AQAB", "e": "AQAB", "use": "sig"}"#,
        "{\"kty\": \"EC\", \"crv\": \"P-256\", \"kid\": \"k\", \"x\": \
         \"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\", \"y\": \"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\
         AAAAAAAAAAAA\"}",
        "{\"iss\": \"https://a.test\", \"aud\": [\"probity\"], \"exp\": 4000000000.5, \"nbf\": 1, \
         \"sub\": \"me\", \"groups\": \"sre\"}",
    ])
}

/// Fuzzes the parsers of `Authorization` headers, join tokens and role grants.
pub(crate) fn credentials(bytes: &[u8]) {
    let text = &text(bytes);
    probity_coordinator::fuzz::authorization(text);
    if let Ok(token) = JoinToken::parse(text) {
        assert_eq!(JoinToken::parse(&token.describe()), Ok(token), "what is read can be written");
    }
    if let Ok(grant) = Grant::parse(text) {
        assert_eq!(Grant::parse(&grant.to_string()), Ok(grant), "what is read can be written");
    }
}

pub(crate) fn credential_seeds() -> Vec<Vec<u8>> {
    let token =
        JoinToken { token: "t-1a2b3c4d.secret".to_owned(), root_fingerprint: "ab".repeat(32) };
    let mut seeds = texts(&[
        "Bearer t-1a2b3c4d.secret",
        "Basic dXNlcjpwYXNz",
        "operator:shop",
        "viewer",
        "t-1a2b3c4d.secret",
    ]);
    seeds.push(token.describe().into_bytes());
    seeds
}

pub(crate) fn path_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "/api/v1/probes?namespace=shop&selector=a%3Db",
        "/api/v1/status",
        "/api/v1/probes/default/web",
        "/api/v1/events?for=Probe%2Fweb&after=3",
        "/api/v1/alerts/default/slo/rule",
        "/api/v1/tokens",
        "/api/v1/gamedays?limit=3&continue=17%20shop%2Foutage-1",
    ])
}

pub(crate) fn proxy_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"[{"Name": "db", "listen": ":0", "UPSTREAM": "db:1", "toxics": [{"type": "timeout"}]}]"#,
        r#"{"type": "latency", "attributes": {"latency": 1}, "Attributes": {"jitter": null}} x"#,
        r#"{"type": "slicer", "stream": "upstream", "toxicity": 0.5, "attributes": {"delay": 9}}"#,
    ])
}
