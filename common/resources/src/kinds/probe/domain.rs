//! Defines `domain:` of a probe.

use probity_proto::v1::DomainCheck;
use url::Host;

use super::fields::target_or;
use crate::define::*;
use crate::urls::http_url;

/// A run may need three requests, and some registries are slow.
pub(super) const TIMEOUT_US: u64 = 30_000_000;
/// The keys of a probe that judge or repeat the requests to a target.
pub(super) const TARGET_KEYS: [&str; 6] =
    ["invert", "maxDuration", "retries", "attemptTimeout", "secondLook", "drill"];

fields! {
    pub(super) struct DomainFields {
        /// The name as it was registered, without www.
        name: String = target_or("example.com"),
        /// Runs warn when the registration ends within this time. To be notified, add an alert with
        /// warningFor.
        warn_within: u64 = duration_in("1d", "366d").or("21d"),
        /// The base URL of the registry's RDAP service, instead of the one in the bootstrap list.
        server: String = string(http_url, "https://rdap.example.net/"),
        /// The URL of the list of registries (RFC 9224).
        bootstrap: String = string(http_url, "https://mirror.example.com/dns.json")
            .or("https://data.iana.org/rdap/dns.json"),
    }
    rules [Rule::excludes("server", &["bootstrap"])]
}

pub(super) fn domain(f: DomainFields, _: &mut ValidationErrors) -> DomainCheck {
    DomainCheck {
        name: f.name,
        server_url: f.server,
        bootstrap_url: f.bootstrap,
        warn_within_us: f.warn_within,
    }
}

/// The name of a domain as registries know it: in ASCII and lower case, without a final dot.
pub fn registered_name(text: &str) -> Option<String> {
    let Host::Domain(name) = Host::parse(text.strip_suffix('.').unwrap_or(text)).ok()? else {
        return None;
    };
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    };
    Some(name).filter(|name| name.contains('.') && name.split('.').all(is_label))
}
