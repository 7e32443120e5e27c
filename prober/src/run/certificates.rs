//! Prepares the certificates of an attempt for its result.

use probity_proto::certificates::most_urgent;
use probity_proto::endpoint;
use probity_proto::reason::Class;
use probity_proto::v1::{CertificateOwner, CheckSpec, SeenCertificate};
use probity_rpc::tls::format_time;

use crate::failure::Failure;

/// The certificates that alerts can name. They have no host if the probe's name says enough.
pub(super) fn to_report(
    seen: &[SeenCertificate],
    check: Option<&CheckSpec>,
) -> Vec<SeenCertificate> {
    let mut urgent = most_urgent(seen);
    if urgent.is_empty() {
        return urgent;
    }
    let own = check.and_then(endpoint::of_check).map_or("", |(host, _)| host);
    let is_own = |one: &SeenCertificate| {
        one.source.trim_matches(['[', ']']).eq_ignore_ascii_case(own.trim_matches(['[', ']']))
    };
    let is_server = |one: &SeenCertificate| one.owner() == CertificateOwner::Server;
    if seen.iter().filter(|one| is_server(one)).all(is_own) {
        urgent.iter_mut().filter(|one| is_server(one)).for_each(|one| one.source.clear());
    }
    urgent
}

/// Begins the message of a bad run with the expiry of its client certificate. Servers report that
/// in many ways, such as status 400, an alert of TLS or a reset.
pub(super) fn add_expired_client(seen: &[SeenCertificate], mut failure: Failure) -> Failure {
    let now_s = jiff::Timestamp::now().as_second();
    let expired =
        seen.iter().find(|one| one.owner() == CertificateOwner::Client && one.expires_s < now_s);
    if failure.reason.class() == Class::Bad
        && let Some(expired) = expired
    {
        let at = format_time(expired.expires_s);
        failure.message =
            format!("the probe's client certificate expired at {at}; {}", failure.message);
    }
    failure
}
