//! Reads the secrets of this host from the files in `secretsDir`, at the moment of use (rule R11).
//! Messages never contain the value of a secret.
//!
//! The file `NAME.allow` next to a secret says which resources may use the secret (see
//! [`probity_rpc::secrets`]). If the coordinator's own configuration names a secret, resources
//! never get that secret.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use probity_error::{Context, Error};
use probity_proto::secret_uses::Destinations;
use probity_resources::{kubernetes_secret, secret_name};
use probity_rpc::allow_file::AllowFile;
use probity_rpc::kept_secrets::{KeptSecrets, NoValue, Reading};
use probity_rpc::redact::note_for_log;
use probity_rpc::secrets::{self, allowed};

use crate::limited_reads::LimitedReads;
use crate::pods::team_secrets::TeamSecrets;

/// The secrets of a host.
#[derive(Debug, Clone, Default)]
pub(crate) struct Secrets {
    reads: LimitedReads,
    dir: Option<PathBuf>,
    /// The names of the secrets that are reserved for the coordinator, because its configuration
    /// names them. Resources may never use these secrets.
    own: BTreeSet<String>,
    /// Whether a secret needs a file `NAME.allow` before any resource may use it. That file lies
    /// next to the secret, and says which resources have access.
    need_allow: bool,
    of_kubernetes: Option<KeptSecrets<TeamSecrets>>,
}

impl Secrets {
    pub(crate) fn new(dir: Option<PathBuf>, own: BTreeSet<String>, need_allow: bool) -> Secrets {
        Secrets { dir, own, need_allow, of_kubernetes: None, reads: LimitedReads::default() }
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
        if let Some(denial) = self.check_use(name, namespace, to).await {
            return Err(denial.into());
        }
        self.read(name).await
    }

    /// Returns why the file `NAME.allow` does not permit a use.
    async fn check_use(&self, name: &str, namespace: &str, to: &Destinations) -> Option<String> {
        let (dir, need_allow) = (self.dir.clone()?, self.need_allow);
        let (file, namespace, to) = (name.to_owned(), namespace.to_owned(), to.clone());
        let check = async move { allowed(&dir, need_allow, &file, &namespace, &to).await.err() };
        self.reads.run(name, check).await.unwrap_or_else(|hung| Some(hung.to_string()))
    }

    /// Returns why a use is not permitted, if this host has the secret's file.
    pub(crate) async fn find_denial(
        &self,
        name: &str,
        namespace: &str,
        to: &Destinations,
    ) -> Option<String> {
        secret_name(name).ok()?;
        let denial = self.check_use(name, namespace, to).await?;
        self.read(name).await.is_ok().then_some(denial)
    }

    /// Reads all valid allow files, by the names of their secrets.
    pub(crate) async fn read_allow_files(&self) -> BTreeMap<String, AllowFile> {
        let Some(dir) = self.dir.clone() else { return BTreeMap::new() };
        let read = async move { secrets::read_allow_files(&dir).await };
        self.reads.run("*.allow", read).await.unwrap_or_default()
    }

    /// Reads a secret for the coordinator itself.
    pub(crate) async fn read(&self, name: &str) -> Result<String, Error> {
        secret_name(name)?;
        let dir = self.dir.as_ref().ok_or_else(|| {
            format!("secret {name:?} cannot be read: secretsDir is not set on this host")
        })?;
        let (dir, file) = (dir.clone(), name.to_owned());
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
    use probity_proto::secret_uses::SecretUses;

    use super::*;

    fn to(host: Option<&str>) -> Destinations {
        SecretUses::default().destinations("", host)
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
