//! Reads secrets from files in the host's secrets directory. A file is read each time that its
//! secret is needed. No message contains a secret's value (rule R11).
//!
//! The file `NAME.allow` and the cluster's grants say which probes may use a secret (see
//! [`probity_rpc::secret_gate`]). Without this restriction, a user could write a probe that sends
//! any secret to the user's own server.

pub(crate) mod team;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use probity_error::{Context, Error};
use probity_rpc::allow_file::SecretUse;
use probity_rpc::kept_secrets::KeptSecrets;
use probity_rpc::secret_gate::SecretGate;
use probity_rpc::secrets::{self, ReadError};
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, UnitWeighter};
use tokio::sync::watch;

use team::Coordinators;

/// Limits the cache of "lent" secrets, which are the secrets that come from a blackbox_exporter
/// configuration.
const LENT_MAX: usize = 2_048;
const ALLOW_FILES_EVERY: Duration = Duration::from_secs(10);

/// What a probe does with a secret.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Purpose {
    /// The secret alone authenticates the request, so it must not be empty.
    Token,
    /// A password, a certificate or a key.
    Text,
    /// A request body. It keeps a byte order mark.
    Body,
}

/// The secrets of a host.
#[derive(Clone)]
pub(crate) struct Secrets {
    gate: Option<SecretGate>,
    broken_allow_file: watch::Sender<String>,
    /// The names of the secrets that are reserved for the prober itself, such as the token that
    /// protects its HTTP server. No probe may use them.
    own: BTreeSet<String>,
    /// Secrets that the user passed to a one-shot probe, by name.
    given: BTreeMap<String, String>,
    /// A cache of the secrets that come from a blackbox_exporter configuration. Each secret is
    /// stored under a generated name, so that a run can look it up like any other secret.
    lent: Arc<Cache<String, Arc<str>>>,
    of_kubernetes: Option<KeptSecrets<Coordinators>>,
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secrets")
            .field("dir", &self.gate.as_ref().map(SecretGate::dir))
            .finish_non_exhaustive()
    }
}

/// A run fails if its lent secret is evicted before it reads it. So half of the cache is for new
/// entries, and a secret outlives at least `LENT_MAX / 2` later ones.
fn lent_cache() -> Cache<String, Arc<str>> {
    let options = OptionsBuilder::new()
        .weight_capacity(LENT_MAX as u64)
        .shards(1)
        .hot_allocation(0.5)
        .build()
        .expect("the capacity is set");
    let hasher = DefaultHashBuilder::default();
    Cache::with_options(options, UnitWeighter, hasher, DefaultLifecycle::default())
}

impl Secrets {
    pub(crate) fn new(
        dir: Option<PathBuf>,
        need_allow: bool,
        given: BTreeMap<String, String>,
    ) -> Secrets {
        let own = BTreeSet::new();
        let lent = Arc::new(lent_cache());
        let gate = dir.map(|dir| SecretGate::new(dir, need_allow));
        Secrets {
            gate,
            broken_allow_file: watch::Sender::default(),
            own,
            given,
            lent,
            of_kubernetes: None,
        }
    }

    /// Keeps the permitted uses in the data directory, if the process has one.
    pub(crate) fn remembering_in(self, data_dir: Option<PathBuf>) -> Secrets {
        let Some(data_dir) = data_dir else { return self };
        Secrets { gate: self.gate.map(|gate| gate.remembering_in(&data_dir)), ..self }
    }

    pub(crate) fn with_coordinators(self, coordinators: Option<Coordinators>) -> Secrets {
        Secrets { of_kubernetes: coordinators.map(KeptSecrets::new), ..self }
    }

    /// Reserves the secrets named in `own` for the prober itself, so that no probe can read them.
    /// An example is the token that protects the prober's HTTP server.
    pub(crate) fn without(self, own: BTreeSet<String>) -> Secrets {
        Secrets { own, ..self }
    }

    /// Stores a secret value for a while, and returns a name under which it can be read. Blackbox
    /// modules need this, because their configuration contains the secret values themselves. The
    /// same value always gets the same name, and the name does not reveal the value.
    pub(crate) fn store_temporarily(&self, value: &str) -> String {
        let digest = ring::digest::digest(&ring::digest::SHA256, value.as_bytes());
        let name = format!("lent-{}", HEXLOWER.encode(digest.as_ref()));
        self.lent.insert(name.clone(), value.into());
        name
    }

    /// Looks for invalid `.allow` files, and saves the permitted uses, until the future is dropped.
    pub(crate) async fn watch_allow_files(self) {
        let Some(gate) = &self.gate else { return };
        loop {
            self.broken_allow_file.send_replace(gate.find_broken().await.unwrap_or_default());
            gate.save_uses().await;
            probity_server::beat::wait(ALLOW_FILES_EVERY).await;
        }
    }

    /// Describes an `.allow` file that blocks new uses of its secret. Empty if there is none.
    pub(crate) fn broken_allow_file(&self) -> String {
        self.broken_allow_file.borrow().clone()
    }

    /// Reads a secret for a probe. A line break at the end of the secret is removed. The error
    /// never contains the secret.
    pub(crate) async fn read_for(
        &self,
        asked: &SecretUse<'_>,
        purpose: Purpose,
    ) -> Result<String, Error> {
        let SecretUse { name, namespace, .. } = *asked;
        if self.own.contains(name) {
            return Err(format!(
                "secret {name:?} belongs to the prober itself and is not available to probes"
            )
            .into());
        }
        if let Some(given) = self.given.get(name) {
            return Ok(given.clone());
        }
        if let Some(lent) = self.lent.get(name) {
            return Ok(lent.to_string());
        }
        if probity_resources::kubernetes_secret(name).is_some() {
            let kept = self.of_kubernetes.as_ref().ok_or_else(|| {
                format!("secret {name:?} is in Kubernetes: only a cluster's probers can read it")
            })?;
            let text = kept.read(namespace, name).await;
            let text = text.context(format_args!("cannot read secret {name:?}"))?;
            return trim(name, &text, purpose);
        }
        probity_resources::secret_name(name)?;
        let gate = self
            .gate
            .as_ref()
            .ok_or_else(|| format!("cannot find secret {name:?}: this host has no secretsDir"))?;
        gate.admit(asked).await.map_err(Error::from_source)?;
        let dir = gate.dir();
        let text = match purpose {
            Purpose::Token | Purpose::Text => secrets::read(dir, name).await,
            Purpose::Body => secrets::read_bytes(dir, name).await.and_then(|bytes| {
                String::from_utf8(bytes).map_err(|_| ReadError::Io(ErrorKind::InvalidData))
            }),
        };
        let text = text.context(format_args!("cannot read secret {name:?}"))?;
        trim(name, &text, purpose)
    }
}

fn trim(name: &str, text: &str, purpose: Purpose) -> Result<String, Error> {
    let secret = text.trim_end_matches(['\r', '\n']).to_owned();
    match purpose {
        Purpose::Token => Ok(secrets::not_empty(name, secret.trim().to_owned())?),
        Purpose::Text | Purpose::Body => Ok(secret),
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::secret_uses::{Destinations, Standing};

    use super::*;

    async fn read(secrets: &Secrets, name: &str, purpose: Purpose) -> Result<String, Error> {
        let to = &Destinations::default();
        let asked = SecretUse { name, namespace: "shop", to, standing: Standing::Given };
        secrets.read_for(&asked, purpose).await
    }

    #[tokio::test]
    async fn token_cannot_be_empty_and_only_a_body_keeps_a_byte_order_mark() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join("marked"), "\u{feff}k1\r\n").expect("a file");
        std::fs::write(dir.path().join("empty"), "\n").expect("a file");
        std::fs::write(dir.path().join("spaced"), "k1 \n  \n").expect("a file");
        let secrets = Secrets::new(Some(dir.path().to_owned()), false, BTreeMap::new());

        for (name, purpose, expected) in [
            ("marked", Purpose::Token, Ok("k1")),
            ("marked", Purpose::Body, Ok("\u{feff}k1")),
            ("spaced", Purpose::Token, Ok("k1")),
            ("empty", Purpose::Text, Ok("")),
            (
                "empty",
                Purpose::Token,
                Err("secret \"empty\" is empty: put its value into the file"),
            ),
        ] {
            let read = read(&secrets, name, purpose).await;
            assert_eq!(read, expected.map(String::from).map_err(Error::from), "{purpose:?}");
        }
    }

    #[tokio::test]
    async fn link_to_a_file_outside_the_directory_is_not_a_secret() {
        let host = tempfile::tempdir().expect("a directory");
        let dir = host.path().join("secrets");
        std::fs::create_dir(&dir).expect("a directory");
        std::fs::write(host.path().join("tls.key"), "key").expect("a file");
        std::fs::write(dir.join("token"), "s3cret\n").expect("a file");
        std::os::unix::fs::symlink("../tls.key", dir.join("stolen")).expect("a link");
        let secrets = Secrets::new(Some(dir), false, BTreeMap::new());
        let read = async |name: &str| read(&secrets, name, Purpose::Token).await;
        assert_eq!(read("token").await, Ok("s3cret".to_owned()));
        let error = read("stolen").await.expect_err("a link to a private key");
        assert!(
            error.to_string().contains("a symbolic link to a file outside secretsDir"),
            "{error}"
        );
    }
}
