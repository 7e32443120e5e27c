//! Recognises the certificates that Probity issued, and reads those of its first release.
//!
//! Release 4742b6e wrote the roles as bare words into one organisational unit, such as
//! `OU=admin`. Another authority may use the same unit for its own ends, so these words count only
//! if Probity wrote them. A requester cannot choose the issuer's name, and Probity never copies a
//! unit from a request.

use ring::digest::{SHA256, digest};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};

use crate::access::CERTIFICATE_PREFIX;

/// How the common name of a root from `probity ca init` begins.
pub(crate) const ROOT_NAME_PREFIX: &str = "probity authority ";
/// How the common name of a coordinator's issuing certificate begins.
pub(crate) const ISSUER_NAME_PREFIX: &str = "probity issuer ";
/// The length of the key identifier that Probity writes (RFC 7093, section 2).
const KEY_IDENTIFIER_BYTES: usize = 20;

/// Whether Probity issued the certificate.
///
/// The issuer's name is not enough, because an operator can also sign with Probity's root key
/// through openssl. The subject key identifier tells the two apart: Probity derives it with
/// SHA-256 from the whole public key info, and openssl with SHA-1 from the key's bits.
pub(crate) fn recognize(certificate: &X509Certificate<'_>) -> bool {
    let issuer = certificate.issuer();
    let name = issuer.iter_common_name().next().and_then(|name| name.as_str().ok());
    let is_own_issuer = issuer.iter_attributes().count() == 1
        && name
            .is_some_and(|n| n.starts_with(ROOT_NAME_PREFIX) || n.starts_with(ISSUER_NAME_PREFIX));
    let key_hash = digest(&SHA256, certificate.public_key().raw);
    is_own_issuer
        && certificate.extensions().iter().any(|extension| {
            matches!(
                extension.parsed_extension(),
                ParsedExtension::SubjectKeyIdentifier(identifier)
                    if identifier.0 == &key_hash.as_ref()[..KEY_IDENTIFIER_BYTES]
            )
        })
}

/// Returns the roles and the intended lifetime of a certificate of release 4742b6e, in today's
/// form: `OU=viewer operator:shop` gives `probity:viewer` and `probity:operator:shop`. Returns
/// nothing for any other certificate.
pub(crate) fn unprefixed_values(certificate: &X509Certificate<'_>) -> Vec<String> {
    let subject = certificate.subject();
    // That release wrote a common name, one unit, and no URI.
    let has_its_form = subject.iter_attributes().count() == 2
        && certificate.subject_alternative_name().is_ok_and(|found| {
            let names = found.map(|n| n.value.general_names.as_slice()).unwrap_or_default();
            !names.iter().any(|name| matches!(name, GeneralName::URI(_)))
        });
    if !has_its_form || !recognize(certificate) {
        return Vec::new();
    }
    let units = subject.iter_organizational_unit().filter_map(|unit| unit.as_str().ok());
    units.flat_map(|unit| unit.split(' ')).map(|w| format!("{CERTIFICATE_PREFIX}{w}")).collect()
}
