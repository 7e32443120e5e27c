//! Entry points for tests/fuzz: the parsers of everything that targets send. For any input they
//! must return, and must not panic.

use crate::kinds;

/// The server certificate that the `ocsp` fuzzer checks its input against. Any valid certificate
/// works.
const CERTIFICATE: &[u8] = include_bytes!("../tests/fixtures/fuzz.der");

/// Fuzzes the parser of DNS answers.
pub fn dns(bytes: &[u8]) {
    kinds::dns::fuzz(bytes);
}

/// Fuzzes the parser of ICMP and ICMPv6 messages.
pub fn icmp(bytes: &[u8]) {
    kinds::icmp::fuzz(bytes);
}

/// Fuzzes the parser of server certificates.
pub fn certificate(bytes: &[u8]) {
    crate::tls::judge::fuzz(bytes);
}

/// Fuzzes the parser of stapled OCSP responses.
pub fn ocsp(bytes: &[u8]) {
    crate::tls::ocsp::fuzz(bytes, CERTIFICATE);
}

/// Fuzzes the decoding of HTTP bodies. The first byte selects the content coding.
pub fn content_coding(bytes: &[u8]) {
    kinds::http::fuzz_coding(bytes);
}

/// Fuzzes the parser of HTTP/1 answers. The first byte is the size of the pieces in which the
/// answer arrives.
pub fn http1_answer(bytes: &[u8]) {
    kinds::http::fuzz_http1(bytes);
}

/// Fuzzes the parsers of RDAP.
pub fn rdap(bytes: &[u8]) {
    kinds::domain::fuzz(bytes);
}

/// Fuzzes the parser of gRPC health responses.
pub fn grpc(bytes: &[u8]) {
    kinds::grpc::fuzz(bytes);
}

/// Fuzzes the code that resolves a redirect's `Location` against the URL that returned it.
pub fn redirect(bytes: &[u8]) {
    kinds::http::fuzz_redirect(bytes);
}

/// Fuzzes the code that parses a `/probe` request from Prometheus. The first line of `bytes` is the
/// value of the scrape timeout header. The remaining bytes are the query string of the URL.
pub fn blackbox_query(bytes: &[u8]) {
    crate::blackbox::fuzz(bytes);
}

/// Fuzzes the exporter's web configuration, `no_proxy`, and the templates of `query_response`.
pub fn blackbox_texts(bytes: &[u8]) {
    crate::blackbox::fuzz_texts(bytes);
}

/// Fuzzes the CEL expressions of blackbox modules.
pub fn blackbox_cel(bytes: &[u8]) {
    crate::blackbox::fuzz_cel(bytes);
}
