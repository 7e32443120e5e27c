//! The functions that feed fuzzed bytes to the public parsers of Probity's crates. This module also
//! provides seeds: the valid inputs from which fuzzing starts.

mod imports;
mod message;
mod request;
mod target;
mod text;

pub(crate) use imports::{import_seeds, imports};
pub(crate) use message::{
    peer_seeds, prober_message, prober_seeds, protobuf_seeds, protobufs, raft_step,
};
pub(crate) use request::{
    credential_seeds, credentials, forwarded_seeds, jwt_seeds, kubernetes_seeds, path_seeds,
    proxy_seeds, query_seeds, shown_certificate, shown_seeds,
};
pub(crate) use target::{
    certificate_seeds, coding_seeds, dns_seeds, grpc_seeds, http1_seeds, icmp_seeds, lookup_seeds,
    ocsp_seeds, rdap_seeds, redirect_seeds,
};
pub(crate) use text::{
    blackbox, blackbox_seeds, cel_seeds, chaostoolkit, chaostoolkit_seeds, discovery,
    discovery_seeds, exporter_text_seeds, prometheus_seeds, promql, promql_seeds, resource_seeds,
    resources, target, target_seeds, value_seeds, values,
};

pub(super) fn texts(all: &[&str]) -> Vec<Vec<u8>> {
    all.iter().map(|t| t.as_bytes().to_vec()).collect()
}

pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
