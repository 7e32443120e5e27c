//! Sorts the lists of a spec that come from YAML mappings.
//!
//! The keys of a mapping have no order, and `get -o yaml` prints them sorted. If the spec kept the
//! author's order, applying that output would change it.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{Header, SecretHeader};

/// Sorts the entries by name.
pub(super) fn sort_entries(spec: &mut Spec) {
    match spec {
        Spec::Probe(probe) => {
            probe.kind.iter_mut().filter_map(|kind| kind.kind.as_mut()).for_each(sort_check);
        }
        Spec::Scenario(scenario) => {
            scenario.parameters.sort_by(|a, b| a.name.cmp(&b.name));
            scenario.targets.sort_by(|a, b| a.name.cmp(&b.name));
        }
        Spec::Slo(_)
        | Spec::BurnRatePolicy(_)
        | Spec::Receiver(_)
        | Spec::Route(_)
        | Spec::Maintenance(_) => {}
    }
}

fn sort_check(kind: &mut Kind) {
    match kind {
        Kind::Http(http) => {
            for step in &mut http.steps {
                step.captures.sort_by(|a, b| a.name.cmp(&b.name));
            }
        }
        Kind::Grpc(grpc) => sort_headers(&mut grpc.metadata, &mut grpc.secret_metadata),
        Kind::Websocket(socket) => sort_headers(&mut socket.headers, &mut socket.secret_headers),
        Kind::Tcp(_) | Kind::Dns(_) | Kind::Icmp(_) | Kind::Tls(_) | Kind::Udp(_) => {}
    }
}

fn sort_headers(plain: &mut [Header], secret: &mut [SecretHeader]) {
    plain.sort_by(|a, b| a.name.cmp(&b.name));
    secret.sort_by(|a, b| a.name.cmp(&b.name));
}
