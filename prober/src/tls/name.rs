//! The name of a server, and whether a certificate is valid for it.
//!
//! webpki compares the names where it can. This module does so itself for what webpki cannot read:
//! certificates of version 1, and host names such as `shop-.example.com`.

use std::net::IpAddr;

use probity_proto::v1::Reason;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_parser::prelude::GeneralName;

use super::refusal::Refusal;
use crate::failure::Failure;

/// The longest DNS name (RFC 1035, section 2.3.4).
const NAME_BYTES_MAX: usize = 253;

/// The name for SNI and for verification.
#[derive(Debug, Clone)]
pub(crate) enum Name {
    Usual(ServerName<'static>),
    /// A host name that resolvers accept, but rustls does not.
    Rare(String),
}

/// Where a certificate has the server's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameSource {
    AlternativeName,
    CommonName,
}

impl Name {
    pub(crate) fn parse(host: &str) -> Result<Name, Failure> {
        let host: &str = &probity_dns::Host::parse(host).into_text();
        if let Ok(name) = ServerName::try_from(host.to_owned()) {
            return Ok(Name::Usual(name));
        }
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        let is_label = |label: &str| !label.is_empty() && label.chars().all(is_plain);
        let bare = host.strip_suffix('.').unwrap_or(host);
        if bare.len() <= NAME_BYTES_MAX && bare.split('.').all(is_label) {
            return Ok(Name::Rare(bare.to_owned()));
        }
        Err(Failure::new(Reason::TlsNameMismatch, format!("{host:?} is not a valid server name")))
    }

    /// The name without a final dot.
    pub(crate) fn text(&self) -> String {
        match self {
            Name::Usual(name) => name.to_str().trim_end_matches('.').to_owned(),
            Name::Rare(name) => name.clone(),
        }
    }

    /// Checks that a certificate is valid for this name. With `common_name_counts`, a certificate
    /// without alternative names may have the name in its subject.
    pub(crate) fn check(
        &self,
        certificate: &CertificateDer<'_>,
        common_name_counts: bool,
    ) -> Result<NameSource, Refusal> {
        let mismatch = |message: String| Refusal { reason: Reason::TlsNameMismatch, message };
        let refusal = match (self, ParsedCertificate::try_from(certificate)) {
            (Name::Usual(name), Ok(parsed)) => {
                match rustls::client::verify_server_name(&parsed, name) {
                    Ok(()) => return Ok(NameSource::AlternativeName),
                    Err(error) => Some(mismatch(error.to_string())),
                }
            }
            _ => None,
        };
        let host = self.text();
        let (source, names) = names(certificate, host.parse::<IpAddr>().is_ok());
        let counts = match source {
            NameSource::AlternativeName => refusal.is_none(),
            NameSource::CommonName => common_name_counts,
        };
        if counts && names.iter().any(|name| matches(name, &host)) {
            return Ok(source);
        }
        Err(refusal.unwrap_or_else(|| {
            let why = format!("certificate not valid for name {host:?}");
            Refusal::new(Reason::TlsNameMismatch, why)
        }))
    }
}

/// Returns the addresses or the DNS names among a certificate's alternative names. If it has no
/// alternative names, returns its last common name.
fn names(der: &CertificateDer<'_>, wants_addresses: bool) -> (NameSource, Vec<String>) {
    let none = (NameSource::AlternativeName, Vec::new());
    let Ok((_, certificate)) = x509_parser::parse_x509_certificate(der) else { return none };
    match certificate.subject_alternative_name() {
        Ok(Some(extension)) => {
            let all = extension.value.general_names.iter();
            let wanted = all.filter(|n| matches!(n, GeneralName::IPAddress(_)) == wants_addresses);
            let names = wanted.filter_map(super::certificate::alternative_name);
            (NameSource::AlternativeName, names.collect())
        }
        Ok(None) => {
            let last = certificate.subject().iter_common_name().last();
            let name = last.and_then(|name| name.as_str().ok()).map(str::to_owned);
            (NameSource::CommonName, name.into_iter().collect())
        }
        Err(_) => none,
    }
}

/// Whether a name from a certificate covers a host. A wildcard stands for the whole first label,
/// and at least two labels must follow it (RFC 9525, section 6.3).
fn matches(pattern: &str, host: &str) -> bool {
    match pattern.strip_prefix("*.") {
        Some(domain) if domain.contains('.') && host.parse::<IpAddr>().is_err() => {
            host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain))
        }
        _ => pattern.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_covers_one_label_of_a_name() {
        for (pattern, host, expected) in [
            ("Shop.test", "shop.TEST", true),
            ("*.shop.test", "a-.shop.test", true),
            ("*.shop.test", "shop.test", false),
            ("*.shop.test", "a.b.shop.test", false),
            ("*.test", "shop.test", false),
            ("*.0.0.1", "127.0.0.1", false),
            ("s*.shop.test", "sa.shop.test", false),
        ] {
            assert_eq!(matches(pattern, host), expected, "{pattern} for {host}");
        }
    }

    #[test]
    fn server_name_has_no_brackets_zone_or_final_dot() {
        for (host, name) in
            [("[fe80::1%eth0]", "fe80::1"), ("a.test.", "a.test"), ("a-.b.", "a-.b")]
        {
            assert_eq!(Name::parse(host).expect("a name").text(), name);
        }
        assert!(Name::parse("a b").is_err());
    }
}
