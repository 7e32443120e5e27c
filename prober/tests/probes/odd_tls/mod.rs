//! Tests TLS servers that are old, odd or broken. The expected results are those of curl with
//! OpenSSL 3 and of Go: good if one of them accepts the server, unless its certificate is refused.

mod certificates;
mod handshakes;
mod pki;
mod renegotiation;
mod server;
