//! A certificate authority whose root key is on this host. `up` and `cluster create` issue their
//! certificates with it, in the same form as `ca init`. Issuing certificates last as long as the
//! root.

use std::path::Path;

use probity_rpc::pki::{Authority, Checked, LIFETIME, LIFETIME_MAX};
use probity_rpc::tls::{Certified, TlsFiles};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::ca::{Part, cannot, make_certificate, make_issuer, write};
use crate::Fail;

pub(crate) struct Root {
    authority: Authority,
    certificate: String,
}

impl Root {
    /// Writes a new ca.key and ca.crt.
    pub(crate) fn create(dir: &Path) -> Result<Root, Fail> {
        let (certificate, key) =
            Authority::root(LIFETIME_MAX).map_err(|e| cannot("cannot make the authority", &e))?;
        write(&dir.join("ca.key"), &key, 0o600)?;
        write(&dir.join("ca.crt"), &certificate, 0o644)?;
        Root::load(dir)
    }

    pub(crate) fn load(dir: &Path) -> Result<Root, Fail> {
        let read = |name: &str| {
            std::fs::read_to_string(dir.join(name))
                .map_err(|e| Fail::misuse(format!("cannot read {}: {e}", dir.join(name).display())))
        };
        let certificate = read("ca.crt")?;
        let authority = Authority::load(&certificate, &read("ca.key")?)
            .map_err(|e| cannot(&format!("cannot use the authority in {}", dir.display()), &e))?;
        Ok(Root { authority, certificate })
    }

    /// Signs the request of a coordinator for its issuing certificate.
    pub(crate) fn sign_issuer(
        &self,
        name: &str,
        request: &str,
        domains: &[String],
    ) -> Result<String, Fail> {
        let sign = |key| self.authority.intermediate(key, name, domains, LIFETIME_MAX);
        Ok(Checked::read(request).and_then(sign).map_err(|e| cannot(name, &e))?.chain_pem)
    }

    /// Writes the TLS files of `part`. tls.crt comes last: if it fits its key, all are complete.
    pub(crate) fn issue(&self, part: &Part, dir: &Path) -> Result<(), Fail> {
        let mut files = make_issuer(&self.authority, part, LIFETIME_MAX, &[])
            .map_err(|e| cannot(&part.name, &e))?;
        files.push(("ca.crt", self.certificate.clone(), 0o644));
        files.iter().try_for_each(|(name, text, mode)| write(&dir.join(name), text, *mode))?;
        self.issue_after(part, dir, 0, read_revocation_id(dir).unwrap_or(0))
    }

    /// Like [`Root::issue`], but keeps an issuing certificate that lasts as long as the root. A
    /// running coordinator could otherwise sign with the key of one and the certificate of another.
    pub(crate) fn renew(&self, part: &Part, files: &TlsFiles) -> Result<(), Fail> {
        let read = |name: &str| std::fs::read_to_string(files.path(name)).unwrap_or_default();
        let issuer = Authority::load(&read("issuer.crt"), &read("issuer.key"));
        let lasts = issuer.is_ok_and(|issuer| issuer.not_after_s() == self.authority.not_after_s());
        if lasts && read("ca.crt") == self.certificate {
            let revocation_id = read_revocation_id(&files.dir).unwrap_or(0);
            return self.issue_after(part, &files.dir, 0, revocation_id);
        }
        self.issue(part, &files.dir)
    }

    /// Replaces only tls.key and tls.crt. The validity begins after `after_s`.
    pub(crate) fn issue_after(
        &self,
        part: &Part,
        dir: &Path,
        after_s: i64,
        revocation_id: u64,
    ) -> Result<(), Fail> {
        let files = make_certificate(&self.authority, part, LIFETIME, after_s, revocation_id)
            .map_err(|e| cannot(&part.name, &e))?;
        files.iter().try_for_each(|(name, text, mode)| write(&dir.join(name), text, *mode))
    }
}

/// The revocation id that a renewal keeps, even if the certificate in `dir` has expired.
fn read_revocation_id(dir: &Path) -> Option<u64> {
    let pem = std::fs::read(dir.join("tls.crt")).ok()?;
    let leaf = CertificateDer::from_pem_slice(&pem).ok()?;
    Some(Certified::of_chain(&[leaf]).ok()?.revocation_id)
}
