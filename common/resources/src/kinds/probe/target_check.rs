//! Validates a probe's values, such as URLs and addresses, after its `$(target...)` references are
//! replaced. These values are not known earlier.

use probity_proto::lower;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;

use super::{domain, http};
use crate::urls::probe_url;

/// Creates the check of a discovered target. The error says why the target cannot be checked.
pub fn target_check(spec: &ProbeSpec, target: &Target) -> Result<CheckSpec, String> {
    let check = lower::check_spec(spec, target)?;
    lowered(&check)?;
    spec.placement.as_ref().map_or(Ok(()), |p| lower::placement(p, target).map(drop))?;
    Ok(check)
}

/// Validates the URLs of an HTTP check or a journey, or the address of a TCP or TLS check.
///
/// Call this after placeholders such as `$(target.address)` are filled in (the check is then
/// "lowered"), because the values are incomplete until then.
pub(super) fn lowered(spec: &CheckSpec) -> Result<(), String> {
    match spec.kind.as_ref().and_then(|k| k.kind.as_ref()) {
        Some(Kind::Http(check)) if check.steps.is_empty() => {
            probe_url(&check.url).and_then(|()| http::scheme_fits(check, &check.url))
        }
        // URLs that use a value captured by an earlier request are skipped, because they are only
        // known during a run.
        Some(Kind::Http(check)) => {
            let known =
                check.steps.iter().map(|s| &s.url).filter(|url| !url.contains("$(captures."));
            known
                .into_iter()
                .try_for_each(|url| probe_url(url).and_then(|()| http::scheme_fits(check, url)))
        }
        Some(Kind::Command(_) | Kind::Browser(_)) if !spec.secrets.is_empty() => {
            Err("a secret cannot stand in this target: list it under secrets".to_owned())
        }
        Some(Kind::Browser(check)) if !check.base_url.is_empty() => probe_url(&check.base_url),
        Some(Kind::Tcp(check)) => host_port(&check.address),
        Some(Kind::Tls(check)) => host_port(&check.address),
        Some(Kind::Domain(DomainCheck { name, .. })) if domain::registered_name(name).is_none() => {
            Err(format!("invalid domain {name:?}: expected a name such as example.com"))
        }
        _ => Ok(()),
    }
}

fn host_port(address: &str) -> Result<(), String> {
    let fine = address
        .rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok_and(|p| p > 0));
    if fine { Ok(()) } else { Err(format!("invalid address {address:?}: expected host:port")) }
}
