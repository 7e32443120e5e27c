//! The members that a prober has learnt of, beyond the addresses in its configuration.
//!
//! They are in a file, so they outlive a restart, and `probity fault` can spare them too. The file
//! counts only for the configured addresses with which it was written: others may lead to another
//! cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use probity_proto::v1::MemberAddresses;
use probity_rpc::tls::is_loopback;
use probity_rpc::tunnel::{WebAddress, first_hops};
use serde::{Deserialize, Serialize};

/// More than any cluster has.
const MEMBERS_MAX: usize = 16;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Stored {
    configured: Vec<String>,
    learnt: Vec<String>,
    /// IP:PORT of the learnt members. A name that does not resolve here would refuse each fault.
    spared: Vec<String>,
}

/// The addresses at which a prober can look for its cluster.
#[derive(Debug, Clone)]
pub struct KnownMembers {
    pub(crate) configured: Vec<String>,
    /// The file in the data directory.
    pub path: PathBuf,
}

impl KnownMembers {
    pub(crate) fn new(configured: &[String], data_dir: &Path) -> KnownMembers {
        KnownMembers { configured: configured.to_vec(), path: data_dir.join("members.json") }
    }

    /// A damaged file counts as empty, and the next connection replaces it.
    fn parse(&self, text: &str) -> Stored {
        let stored = serde_json::from_str::<Stored>(text).ok();
        stored.filter(|stored| stored.configured == self.configured).unwrap_or_default()
    }

    fn read(&self) -> Stored {
        self.parse(&std::fs::read_to_string(&self.path).unwrap_or_default())
    }

    pub(crate) fn learnt(&self) -> Vec<String> {
        self.read().learnt
    }

    /// The configured addresses, and then the learnt ones.
    pub fn all(&self) -> Vec<String> {
        [self.configured.clone(), self.learnt()].concat()
    }

    /// The learnt peers that no fault may cut off (rule R8).
    pub(crate) fn spared(&self) -> Vec<String> {
        self.read().spared
    }

    /// The learnt peers that no fault may cut off, if the file has this text.
    pub fn spared_in(&self, text: &str) -> Vec<String> {
        self.parse(text).spared
    }

    /// Chooses what to remember of a list that came from the address `source`.
    pub(crate) fn choose(&self, members: MemberAddresses, source: &str) -> Vec<String> {
        // The configuration already names the way to an only member.
        if members.grpc.len() == 1 && self.configured.iter().any(|known| known == source) {
            return Vec::new();
        }
        let mut servers = self.configured.iter().flat_map(|address| first_hops(address, &|_| None));
        let is_local = servers.any(|server| is_loopback(&server));
        let is_useful =
            |address: &String| !address.is_empty() && (is_local || !is_loopback(address));
        let mut learnt: Vec<_> =
            members.grpc.into_iter().filter(is_useful).take(MEMBERS_MAX).collect();
        if self.configured.iter().any(|address| WebAddress::parse(address).is_some()) {
            let web = members.web.into_iter().filter(is_useful).take(MEMBERS_MAX);
            learnt.extend(web.map(|address| format!("https://{address}/")));
        }
        learnt.retain(|address| !self.configured.contains(address));
        learnt
    }

    /// Writes the file, if that changes it.
    pub(crate) async fn remember(self, learnt: Vec<String>) {
        let variable = |name: &str| std::env::var(name).ok();
        let hops: Vec<_> =
            learnt.iter().flat_map(|address| first_hops(address, &variable)).collect();
        let mut spared = join_all(hops.into_iter().map(resolve)).await.concat();
        spared.sort();
        spared.dedup();
        let new = Stored { configured: self.configured.clone(), learnt, spared };
        let _ = tokio::task::spawn_blocking(move || self.write(&new)).await;
    }

    fn write(&self, new: &Stored) {
        let old = self.read();
        if old.learnt == new.learnt && old.spared == new.spared {
            return;
        }
        let text = serde_json::to_string_pretty(new).expect("lists of strings");
        match probity_rpc::enrol::write(&self.path, &text, 0o600) {
            Ok(()) => tracing::info!(addresses = ?new.learnt, "stored the members' addresses"),
            Err(error) => tracing::warn!(%error, "could not store the members' addresses"),
        }
    }
}

pub(super) async fn resolve(address: String) -> Vec<String> {
    match tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host(address)).await {
        Ok(Ok(found)) => found.map(|address| address.to_string()).collect(),
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn prober_learns_the_addresses_that_can_help_it() {
        for (configured, source, grpc, expected) in [
            ("a:1", "a:1", "a:1 b:1", "b:1"),
            ("a:1", "a:1", "127.0.0.1:1 b:1", "b:1"),
            ("balancer:1", "balancer:1", "b:1", ""),
            ("a:1", "b:1", "b:1", "b:1"),
            ("https://a/p", "https://a/p", "a:1 b:1", "a:1 b:1 https://b:0/"),
        ] {
            let known = KnownMembers::new(&list(configured), Path::new(""));
            let members = MemberAddresses { grpc: list(grpc), web: list("127.0.0.1:0 b:0") };
            assert_eq!(known.choose(members, source), list(expected), "{configured}, {grpc}");
        }
    }

    #[tokio::test]
    async fn members_are_remembered_until_the_configuration_changes() {
        let dir = tempfile::tempdir().expect("a directory");
        let known = KnownMembers::new(&list("a:1"), dir.path());
        std::fs::write(&known.path, "{damaged").expect("a file");
        assert_eq!(known.all(), ["a:1"]);
        known.clone().remember(list("127.0.0.2:1")).await;
        assert_eq!(known.all(), ["a:1", "127.0.0.2:1"]);
        assert_eq!(known.spared(), ["127.0.0.2:1"]);
        assert_eq!(KnownMembers::new(&list("z:1"), dir.path()).all(), ["z:1"]);
    }
}
