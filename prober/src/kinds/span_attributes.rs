//! The attributes of spans that several kinds of probe share.

use opentelemetry::KeyValue;

use super::http::url::{self, Endpoint};

/// The attributes of a connection or a datagram to `host:port`.
pub(super) fn socket(transport: &'static str, address: &str) -> Vec<KeyValue> {
    [vec![KeyValue::new("network.transport", transport)], server(address)].concat()
}

/// Converts `host:port` into span attributes for the host and the port. Returns no attributes for
/// an empty string.
pub(super) fn server(address: &str) -> Vec<KeyValue> {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) => (host, port.parse::<i64>().ok()),
        None => (address, None),
    };
    let host = host.trim_matches(['[', ']']);
    let host = (!host.is_empty()).then(|| KeyValue::new("server.address", host.to_owned()));
    host.into_iter().chain(port.map(|port| KeyValue::new("server.port", port))).collect()
}

pub(super) fn url(url: &str) -> Vec<KeyValue> {
    let mut attributes = vec![KeyValue::new("url.full", url.to_owned())];
    if let Ok(uri) = url::parse(url) {
        let Endpoint { host, port, .. } = Endpoint::of(&uri);
        attributes.extend(server(&format!("{host}:{port}")));
    }
    attributes
}
