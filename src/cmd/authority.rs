//! A certificate authority whose root key is on this host. `up` and `cluster create` issue their
//! certificates with it, in the same form as `ca init`.

use std::path::Path;
use std::time::Duration;

use probity_rpc::pki::{Authority, Checked, LIFETIME_MAX};

use super::ca::{Part, cannot, make, write};
use crate::Fail;

pub(super) const YEAR: Duration = Duration::from_secs(365 * 86_400);

pub(super) struct Root {
    authority: Authority,
    certificate: String,
}

impl Root {
    /// Writes a new ca.key and ca.crt.
    pub(super) fn create(dir: &Path) -> Result<Root, Fail> {
        let (certificate, key) =
            Authority::root(LIFETIME_MAX).map_err(|e| cannot("cannot make the authority", &e))?;
        write(&dir.join("ca.key"), &key, 0o600)?;
        write(&dir.join("ca.crt"), &certificate, 0o644)?;
        Root::load(dir)
    }

    pub(super) fn load(dir: &Path) -> Result<Root, Fail> {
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
    pub(super) fn sign_issuer(
        &self,
        name: &str,
        request: &str,
        domains: &[String],
    ) -> Result<String, Fail> {
        let sign = |key| self.authority.intermediate(key, name, domains, 5 * YEAR);
        Ok(Checked::read(request).and_then(sign).map_err(|e| cannot(name, &e))?.chain_pem)
    }

    /// Writes the TLS files of `part`. tls.crt comes last: if it fits its key, all are complete.
    pub(super) fn issue(&self, part: &Part, dir: &Path) -> Result<(), Fail> {
        let mut files =
            make(&self.authority, part, YEAR, &[]).map_err(|e| cannot(&part.name, &e))?;
        files.push(("ca.crt", self.certificate.clone(), 0o644));
        files.sort_by_key(|(name, ..)| (*name == "tls.crt", *name == "tls.key"));
        files.iter().try_for_each(|(name, text, mode)| write(&dir.join(name), text, *mode))
    }
}
