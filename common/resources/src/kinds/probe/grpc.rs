//! Defines `grpc:` of a probe: the gRPC health checking protocol.

use probity_proto::v1::*;

use super::fields::{headers_with_secrets, target_or};
use super::tls;
use crate::define::*;

fields! {
    pub(super) struct GrpcFields {
        /// host:port.
        address: String = target_or("example.com:443"),
        /// Name of the service to check. Without it, the server as a whole is checked.
        service: String = text(),
        /// Metadata to send: names, each with a text or {secretRef, prefix}.
        metadata: (Vec<Header>, Vec<SecretHeader>) = headers_with_secrets(),
        /// TLS options. If present, even empty, the connection uses TLS.
        tls: Option<TlsOptions> = tls::options(),
        /// Requirements for a good response.
        expect: Vec<String> = object(|f: ExpectFields, _| f.status),
    }
}

fields! {
    struct ExpectFields {
        /// Accepted states.
        status: Vec<String> = list(word(&["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"]))
            .by_default("[SERVING]"),
    }
}

pub(super) fn grpc(f: GrpcFields, _: &mut ValidationErrors) -> GrpcCheck {
    let (metadata, secret_metadata) = f.metadata;
    GrpcCheck {
        address: f.address,
        service: f.service,
        tls: f.tls.map(Box::new),
        metadata,
        secret_metadata,
        statuses: f.expect,
    }
}
