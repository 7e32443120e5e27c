//! Reads the secrets of this host from the files in `secretsDir`, at the moment of use (rule R11).
//! Messages never contain the value of a secret.
//!
//! The file `NAME.allow` and the cluster's grants say which resources may use a secret (see
//! [`probity_rpc::secret_gate`]). If the coordinator's own configuration names a secret, resources
//! never get that secret.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use probity_core::GrantsCopy;
use probity_error::{Context, Error};
use probity_proto::secret_uses::{Destinations, Origin, Standing};
use probity_resources::{kubernetes_secret, secret_name};
use probity_rpc::allow_file::SecretUse;
use probity_rpc::kept_secrets::{KeptSecrets, NoValue, Reading};
use probity_rpc::redact::note_for_log;
use probity_rpc::secret_gate::SecretGate;
use probity_rpc::secrets;
use tokio::sync::watch;

use crate::limited_reads::LimitedReads;
use crate::pods::team_secrets::TeamSecrets;

/// Where a host learns whether a use has a grant.
#[derive(Debug, Clone, Default)]
enum GrantSource {
    /// A command reads the files of its own user, who needs no grant.
    #[default]
    Owner,
    /// The grants of this member, from its start on.
    Member(Arc<OnceLock<watch::Receiver<Arc<GrantsCopy>>>>),
    /// The grants after a change. Only for predictions, which send nothing.
    Assumed(Arc<GrantsCopy>),
}

/// The secrets of a host.
#[derive(Debug, Clone, Default)]
pub(crate) struct Secrets {
    reads: LimitedReads,
    gate: Option<SecretGate>,
    grants: GrantSource,
    /// The names of the secrets that are reserved for the coordinator, because its configuration
    /// names them. Resources may never use these secrets.
    own: BTreeSet<String>,
    of_kubernetes: Option<KeptSecrets<TeamSecrets>>,
}

impl Secrets {
    pub(crate) fn new(dir: Option<PathBuf>, own: BTreeSet<String>, need_allow: bool) -> Secrets {
        let gate = dir.map(|dir| SecretGate::new(dir, need_allow));
        Secrets { gate, own, ..Secrets::default() }
    }

    /// Demands grants. No use has one until [`Secrets::follow_grants`] is called.
    pub(crate) fn of_member(self, data_dir: &Path) -> Secrets {
        let gate = self.gate.map(|gate| gate.remembering_in(data_dir));
        Secrets { gate, grants: GrantSource::Member(Arc::default()), ..self }
    }

    /// Gives the member's grants to this value and to its clones.
    pub(crate) fn follow_grants(&self, grants: watch::Receiver<Arc<GrantsCopy>>) {
        if let GrantSource::Member(known) = &self.grants {
            known.get_or_init(|| grants);
        }
    }

    /// The same secrets with other grants, for predictions.
    pub(crate) fn assuming(&self, grants: Arc<GrantsCopy>) -> Secrets {
        Secrets { grants: GrantSource::Assumed(grants), ..self.clone() }
    }

    /// What the grants say about a use.
    pub(crate) fn standing(
        &self,
        name: &str,
        namespace: &str,
        to: &Destinations,
        origin: Origin<'_>,
    ) -> Standing {
        let grants = match &self.grants {
            GrantSource::Owner => return Standing::Given,
            GrantSource::Member(known) => known.get().map(|grants| grants.borrow().clone()),
            GrantSource::Assumed(grants) => Some(grants.clone()),
        };
        grants.map_or(Standing::NotGiven, |all| all.view().standing(namespace, name, to, origin))
    }

    /// Also reads the Secrets of Kubernetes.
    pub(crate) fn with_kubernetes(self) -> Secrets {
        Secrets { of_kubernetes: Some(KeptSecrets::new(TeamSecrets)), ..self }
    }

    /// Reads `SECRET/KEY` of a namespace in Kubernetes.
    pub(crate) async fn read_in_kubernetes(&self, name: &str, namespace: &str) -> Reading {
        let Some(kept) = &self.of_kubernetes else {
            let why = "SECRET/KEY needs kubernetes.readSecrets in coordinator.yaml";
            return Err(NoValue::Refused(why.to_owned()));
        };
        let value = kept.read(namespace, name).await?;
        note_for_log(value.trim_end());
        Ok(value)
    }

    /// Reads each secret that the configuration names, and returns the errors.
    pub(crate) async fn check_own(&self) -> Vec<String> {
        let mut errors = Vec::new();
        for name in &self.own {
            errors.extend(self.read(name).await.err().map(|error| error.to_string()));
        }
        errors
    }

    /// Reads a secret for a resource in `namespace`. Fails if the resource may not use the secret,
    /// or may not send it to all of `to`.
    pub(crate) async fn read_for(
        &self,
        name: &str,
        namespace: &str,
        to: &Destinations,
    ) -> Result<String, Error> {
        if self.own.contains(name) {
            return Err(format!("secret {name:?} is reserved for the coordinator itself").into());
        }
        if kubernetes_secret(name).is_some() {
            return match self.read_in_kubernetes(name, namespace).await {
                Ok(value) => Ok(value.trim_end().to_owned()),
                Err(why) => Err(format!("secret {name:?} cannot be read: {why}").into()),
            };
        }
        secret_name(name)?;
        let standing = self.standing(name, namespace, to, Origin::default());
        if let Some(rejection) = self.check_use(&SecretUse { name, namespace, to, standing }).await
        {
            return Err(rejection.into());
        }
        self.read(name).await
    }

    /// Returns why this host does not permit a use, even if it lacks the secret.
    pub(crate) async fn check_use(&self, asked: &SecretUse<'_>) -> Option<String> {
        let gate = self.gate.clone()?;
        let is_prediction = matches!(self.grants, GrantSource::Assumed(_));
        let (name, namespace) = (asked.name.to_owned(), asked.namespace.to_owned());
        let (to, standing) = (asked.to.clone(), asked.standing);
        let check = async move {
            let asked = SecretUse { name: &name, namespace: &namespace, to: &to, standing };
            let decision =
                if is_prediction { gate.predict(&asked).await } else { gate.admit(&asked).await };
            decision.err().map(|rejection| rejection.to_string())
        };
        self.reads.run(asked.name, check).await.unwrap_or_else(|hung| Some(hung.to_string()))
    }

    /// Whether this host has the file of a secret.
    pub(crate) async fn has(&self, name: &str) -> bool {
        self.read(name).await.is_ok()
    }

    /// Keeps the permitted uses for the next start.
    pub(crate) async fn save_uses(&self) {
        if let Some(gate) = &self.gate {
            gate.save_uses().await;
        }
    }

    /// Describes an `.allow` file that blocks new uses of its secret.
    pub(crate) async fn find_broken_allow_file(&self) -> Option<String> {
        let gate = self.gate.clone()?;
        self.reads.run("*.allow", async move { gate.find_broken().await }).await.ok()?
    }

    /// Reads a secret for the coordinator itself.
    pub(crate) async fn read(&self, name: &str) -> Result<String, Error> {
        secret_name(name)?;
        let gate = self.gate.as_ref().ok_or_else(|| {
            format!("secret {name:?} cannot be read: secretsDir is not set on this host")
        })?;
        let (dir, file) = (gate.dir().to_owned(), name.to_owned());
        let read = self.reads.run(name, async move { secrets::read(&dir, &file).await }).await;
        let read = read.map_err(Error::from_source)?;
        let text = read.context(format_args!("secret {name:?} cannot be read"))?;
        let secret = text.trim_end().to_owned();
        note_for_log(&secret);
        Ok(secret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(host: Option<&str>) -> Destinations {
        Destinations {
            hosts: host.into_iter().map(str::to_owned).collect(),
            ..Destinations::default()
        }
    }

    #[tokio::test]
    async fn resource_gets_allowed_secrets_but_never_those_of_the_coordinator() {
        let dir = tempfile::tempdir().expect("a directory");
        let write =
            |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("a file");
        write("open", "o\n");
        write("shop", "s\r\n");
        write("shop.allow", "namespaces: [shop]\nhosts: [hooks.example.com]\n");
        write("deadman", "https://example.com");
        let outside = tempfile::NamedTempFile::new().expect("a file");
        std::os::unix::fs::symlink(outside.path(), dir.path().join("link")).expect("a link");
        let secrets = Secrets::new(
            Some(dir.path().to_owned()),
            BTreeSet::from(["deadman".to_owned()]),
            false,
        );
        let read = async |name: &str, namespace: &str, host: Option<&str>| {
            secrets.read_for(name, namespace, &to(host)).await
        };
        assert_eq!(read("open", "search", Some("evil.example")).await, Ok("o".to_owned()));
        assert_eq!(read("shop", "shop", Some("hooks.example.com")).await, Ok("s".to_owned()));
        for (name, namespace, host, why) in [
            ("shop", "search", Some("hooks.example.com"), "may not be used in this namespace"),
            ("deadman", "shop", None, "is reserved for the coordinator"),
            ("absent", "shop", None, "cannot be read"),
            ("link", "shop", None, "a symbolic link to a file outside secretsDir"),
            ("shop.allow", "shop", None, "is not a valid name"),
            ("../shop", "shop", None, "is not a valid name"),
        ] {
            assert!(
                read(name, namespace, host).await.is_err_and(|said| said.to_string().contains(why)),
                "{name} {host:?}"
            );
        }
        assert_eq!(secrets.read("deadman").await, Ok("https://example.com".to_owned()));
        let strict =
            Secrets::new(Some(dir.path().to_owned()), BTreeSet::from(["deadman".to_owned()]), true);
        assert!(
            strict
                .read_for("open", "search", &to(None))
                .await
                .is_err_and(|said| said.to_string().contains("no namespace may use secret"))
        );
        assert_eq!(
            strict.read_for("shop", "shop", &to(Some("hooks.example.com"))).await,
            Ok("s".to_owned())
        );
        assert_eq!(
            strict.read("deadman").await,
            Ok("https://example.com".to_owned()),
            "the coordinator's own secrets need no allow file"
        );
    }
}
