//! The certificates of `up` with a login. Its parts use mutual TLS, as in a cluster, so other hosts
//! can join later.
//!
//! With the root key at hand, `up` issues whatever is missing or old, also after a year without a
//! start. If the owner has taken the key away, the coordinator renews the existing certificates.
//! Under a wrong clock, `up` issues certificates for the wrong date, so that it keeps monitoring.
//! It replaces them seconds after the correction.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use probity_coordinator::Node;
use probity_coordinator::config::UpConfig;
use probity_core::access;
use probity_proto::text::shell_word;
use probity_rpc::access::Role;
use probity_rpc::tls::{Certified, TlsError, TlsFiles, format_time};
use probity_rpc::{enrol, renewal};
use probity_server::beat;
use rustls::pki_types::DnsName;

use crate::cmd::access::authority::Root;
use crate::cmd::access::ca::Part;
use crate::render::output::print_err;
use crate::{Fail, exit};

/// The certificate for the commands of the host's owner.
pub(super) const ADMIN: &str = "admin";
/// The pause after a failed renewal.
const RETRY_AFTER: Duration = Duration::from_secs(30);

pub(super) struct Certificates {
    dir: PathBuf,
    parts: Vec<Part>,
    server: String,
}

impl Certificates {
    /// Makes all certificates usable. Returns `None` if `up` needs no login.
    pub(super) fn prepare(config: &UpConfig, probers: &[String]) -> Result<Option<Self>, Fail> {
        let Some(dir) = config.authority.clone() else { return Ok(None) };
        if dir.join("tls.crt").exists() {
            return Err(Fail::misuse(format!(
                "tls.dir: {} has the files of one server, but `up` expects a directory of `probity \
                 ca init` (httpCertificate sets a certificate for browsers)",
                dir.display()
            )));
        }
        let mut parts: Vec<Part> =
            probers.iter().map(|name| Part::with_role(name, Role::Prober)).collect();
        parts.extend([ADMIN, UpConfig::FILES].map(|name| Part::with_role(name, Role::Admin)));
        let name = &config.coordinator.name;
        if parts.iter().any(|part| part.name == *name) {
            return Err(Fail::misuse(format!("name: `up` uses {name:?} itself: choose another")));
        }
        parts.push(Part { hosts: hosts(config), ..Part::with_role(name, Role::Coordinator) });
        if !["ca.crt", "ca.key", name].iter().any(|entry| dir.join(entry).exists()) {
            Root::create(&dir)?;
        }
        let own = Certificates { dir, parts, server: config.local_grpc().to_string() };
        for part in &own.parts {
            let files = own.files(part);
            enrol::complete_renewal(&files).map_err(|e| Fail::of(exit::NO, &e))?;
            if own.has_root_key() && own.is_due(part) {
                Root::load(&own.dir)?.renew(part, &files)?;
            }
            own.check(part)?;
        }
        Ok(Some(own))
    }

    /// Reports what `up` could not correct in a certificate.
    fn check(&self, part: &Part) -> Result<(), Fail> {
        let remedy = format!("put ca.key back into {} for one start", self.dir.display());
        let own = self.files(part).own().map_err(|error| {
            if self.has_root_key() || matches!(error, TlsError::NotYet { .. }) {
                return Fail::of(exit::NO, &error);
            }
            Fail::no(format!("{} has no valid certificate: {remedy}", part.name))
        })?;
        for host in part.hosts.iter().filter(|host| !own.hosts.contains(host)) {
            print_err!(
                "warning: the certificate of {} is not valid for {host}: {remedy}",
                part.name
            );
        }
        Ok(())
    }

    fn files(&self, part: &Part) -> TlsFiles {
        TlsFiles::new(self.dir.join(&part.name))
    }

    fn has_root_key(&self) -> bool {
        self.dir.join("ca.key").exists()
    }

    fn is_due(&self, part: &Part) -> bool {
        let files = self.files(part);
        let (Ok(own), Ok(_)) = (files.own(), files.client()) else { return true };
        renewal::is_due(&files, &own)
            || self.has_root_key() && part.hosts.iter().any(|host| !own.hosts.contains(host))
    }

    pub(super) async fn keep_renewed(self, node: Node) {
        loop {
            beat::wait(renewal::CHECK_EVERY).await;
            let mut has_failed = false;
            for part in &self.parts {
                if let Err(Fail { message: error, .. }) = self.maintain(part, &node).await {
                    tracing::warn!(name = part.name, error, "could not renew a certificate");
                    has_failed = true;
                }
            }
            if has_failed {
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }

    async fn maintain(&self, part: &Part, node: &Node) -> Result<(), Fail> {
        if self.is_due(part) {
            self.renew(part).await?;
        }
        if [ADMIN, UpConfig::FILES].contains(&part.name.as_str()) {
            self.replace_if_revoked(part, node).await?;
        }
        Ok(())
    }

    /// A revocation locks out the copies of a certificate, but not the host with the root key.
    async fn replace_if_revoked(&self, part: &Part, node: &Node) -> Result<(), Fail> {
        let files = self.files(part);
        let Ok(Certified { name, not_before_s, revocation_id, serial, issuer_serials, .. }) =
            files.own()
        else {
            return Ok(());
        };
        let revoked = node.query(move |state, _| {
            if !access::is_revoked(
                state,
                &name,
                not_before_s,
                revocation_id,
                &serial,
                &issuer_serials,
            ) {
                return None;
            }
            match access::revocation_id(state, &name) {
                0 => Some((access::name_revoked_us(state, &name) / 1_000_000, 0)),
                id => Some((0, id)),
            }
        });
        let Ok(Some((until_s, revocation_id))) = revoked.await else { return Ok(()) };
        // A revocation covers its whole second.
        tokio::time::sleep(Duration::from_secs(1)).await;
        if until_s >= jiff::Timestamp::now().as_second() {
            return Err(Fail::no(format!(
                "the name is revoked until {}: upgrade all coordinators, or use another name with \
                 `probity ca issue --dir {} --client admin-2=admin --out admin-2`",
                format_time(until_s),
                shell_word(&self.dir.to_string_lossy())
            )));
        }
        Root::load(&self.dir)?.issue_after(part, &files.dir, until_s, revocation_id)?;
        tracing::warn!(name = part.name, "replaced a revoked certificate on this host");
        Ok(())
    }

    async fn renew(&self, part: &Part) -> Result<(), Fail> {
        let files = self.files(part);
        if self.has_root_key() {
            return Root::load(&self.dir)?.renew(part, &files);
        }
        let renewed = enrol::renew(std::slice::from_ref(&self.server), &files).await;
        renewed.map(drop).map_err(|e| Fail::of(exit::NO, &e))
    }
}

/// The names and addresses by which clients may reach the coordinator.
fn hosts(config: &UpConfig) -> Vec<String> {
    let mut hosts = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    hosts.extend(config.hosts());
    if [config.coordinator.http, config.coordinator.grpc].iter().any(|a| a.ip().is_unspecified()) {
        // IPv6 addresses are left out, because many hosts change them daily.
        let interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
        hosts
            .extend(interfaces.filter_map(|i| Some(i.address?.as_sockaddr_in()?.ip().to_string())));
    }
    hosts.into_iter().collect()
}

/// The names in the text of /etc/hosts that add a domain to `host`. DNS is not asked, because it
/// may be down when the host starts.
pub(super) fn full_names(host: &str, table: &str) -> Vec<String> {
    let (host, table) = (host.to_ascii_lowercase(), table.to_ascii_lowercase());
    let lines = table.lines().filter_map(|line| line.split('#').next());
    let own = lines.filter(|line| line.split_whitespace().any(|name| name == host));
    let is_full =
        |name: &&str| name.starts_with(&format!("{host}.")) && DnsName::try_from(*name).is_ok();
    own.flat_map(str::split_whitespace).filter(is_full).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn full_names_are_only_those_of_this_host() {
        let table =
            "127.0.1.1\tA.example.com a # a.old.test\n192.0.2.1 a.other.test\n::1 ab.test a";
        assert_eq!(super::full_names("a", table), ["a.example.com"]);
    }
}
