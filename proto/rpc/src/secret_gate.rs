//! Decides which resources may use the secrets of this host (rule R22).
//!
//! Any user who may apply a resource can name any secret in it. So the secret must have been given
//! to the resource's namespace: by the file `NAME.allow` beside it, or by a grant of the cluster.
//! The file also limits what a grant permits (see [`crate::allow_file`]). An invalid file permits
//! only the uses that this host has permitted before, so that a typo stops no page.

use std::fs::DirEntry;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_input::text;
use probity_proto::names::Name;
use probity_proto::secret_uses::Standing;

use crate::allow_file::{AllowFile, Denied, Invalid, SecretUse};
use crate::permitted_uses::{PermittedUses, UseDigest};
use crate::secrets::{ReadError, read, read_now};

/// The extension in `NAME.allow`. The name of a secret cannot end with it.
const ALLOW: &str = ".allow";
/// Additional invalid files are only counted.
const NAMED_MAX: usize = 10;

/// Why an `.allow` file is not usable.
#[derive(Debug, thiserror::Error)]
pub enum Broken {
    /// It cannot be read.
    #[error("cannot be read: {0}")]
    Unreadable(#[from] ReadError),
    /// It cannot be parsed.
    #[error("is invalid: {0}")]
    Invalid(#[from] Invalid),
}

/// Why a resource may not use a secret.
#[derive(Debug, thiserror::Error)]
pub enum Rejection {
    /// The file, or a grant, lacks something.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The file of this secret is not usable.
    #[error("secret {0:?}: {0}.allow on this host {1}")]
    Broken(String, Broken),
    /// The secret has no file, and the host sets `secretsNeedAllow`.
    #[error(
        "no namespace may use secret {name:?}, because this host sets secretsNeedAllow: put \
         {name}.allow beside it, such as {{namespaces: [{namespace}]}}; for a Secret in \
         Kubernetes, write {name}/KEY"
    )]
    HostNeedsFile {
        /// The secret.
        name: String,
        /// The namespace of the resource.
        namespace: String,
    },
    /// A file such as `token.bak` or `tls.key` may lie there without being meant as a secret.
    #[error(
        "secret {name:?} needs an allow file, because its name is not 1 to 63 of a-z, 0-9 and -: \
         put {name}.allow beside it, such as {{namespaces: [{namespace}]}}"
    )]
    NameNeedsFile {
        /// The secret.
        name: String,
        /// The namespace of the resource.
        namespace: String,
    },
}

/// The rules of one `secretsDir`.
#[derive(Debug, Clone)]
pub struct SecretGate {
    dir: PathBuf,
    /// Whether a secret without a file is unusable, whatever the grants say.
    needs_file: bool,
    permitted: Arc<Mutex<PermittedUses>>,
}

impl SecretGate {
    /// `needs_file` is the setting `secretsNeedAllow`.
    pub fn new(dir: PathBuf, needs_file: bool) -> SecretGate {
        SecretGate { dir, needs_file, permitted: Arc::default() }
    }

    /// Keeps the permitted uses in the data directory of a server, so that they survive a restart.
    pub fn remembering_in(self, data_dir: &Path) -> SecretGate {
        SecretGate { permitted: Arc::new(Mutex::new(PermittedUses::open(data_dir))), ..self }
    }

    /// Writes the permitted uses to the data directory, if they have changed.
    pub async fn save_uses(&self) {
        let Some((file, text)) = self.permitted().take_change() else { return };
        let write = tokio::task::spawn_blocking(move || crate::enrol::write(&file, &text, 0o600));
        if !matches!(write.await, Ok(Ok(()))) {
            self.permitted().note_failed_write();
        }
    }

    /// The directory with the secrets.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Decides about a use that takes place now.
    pub async fn admit(&self, asked: &SecretUse<'_>) -> Result<(), Rejection> {
        let decision = self.predict(asked).await;
        let digest = UseDigest::of(asked);
        match decision {
            Ok(()) => self.permitted().insert(digest),
            Err(_) => self.permitted().remove(digest),
        }
        decision
    }

    /// Returns what [`SecretGate::admit`] would decide.
    pub async fn predict(&self, asked: &SecretUse<'_>) -> Result<(), Rejection> {
        let file = match read(&self.dir, &[asked.name, ALLOW].concat()).await {
            Err(ReadError::Io(ErrorKind::NotFound)) => return self.check_without_file(asked),
            Err(error) => Err(error.into()),
            Ok(text) => parse(&text, asked.standing),
        };
        match file {
            Ok(file) => Ok(file.check(asked)?),
            Err(_) if self.permitted().contains(UseDigest::of(asked)) => Ok(()),
            Err(why) => Err(Rejection::Broken(asked.name.to_owned(), why)),
        }
    }

    fn check_without_file(&self, asked: &SecretUse<'_>) -> Result<(), Rejection> {
        let (name, namespace) = (asked.name.to_owned(), asked.namespace.to_owned());
        if self.needs_file {
            return Err(Rejection::HostNeedsFile { name, namespace });
        }
        if Name::check(&name).is_err() {
            return Err(Rejection::NameNeedsFile { name, namespace });
        }
        Ok(AllowFile::default().check(asked)?)
    }

    fn permitted(&self) -> MutexGuard<'_, PermittedUses> {
        self.permitted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Describes the first file that blocks new uses of its secret, and names the others.
    pub async fn find_broken(&self) -> Option<String> {
        let dir = self.dir.clone();
        let find = move || {
            let files = std::fs::read_dir(&dir).into_iter().flatten().flatten();
            Vec::from_iter(files.filter_map(|entry| check_entry(&dir, &entry)))
        };
        let mut found = tokio::task::spawn_blocking(find).await.ok()?;
        found.sort_by(|a, b| a.0.cmp(&b.0));
        let ((file, why), others) = found.split_first()?;
        if others.is_empty() {
            return Some(format!("{file} {why}"));
        }
        let names = Vec::from_iter(others.iter().take(NAMED_MAX).map(|(name, _)| name.as_str()));
        Some(format!("{file} {why} (and {} more: {})", others.len(), names.join(", ")))
    }
}

fn parse(text: &str, standing: Standing) -> Result<AllowFile, Broken> {
    let file = AllowFile::parse(text)?;
    Ok(if standing == Standing::Kept { file } else { file.for_new_uses()? })
}

fn check_entry(dir: &Path, entry: &DirEntry) -> Option<(String, Broken)> {
    let file = entry.file_name().into_string().ok()?;
    // Editors and macOS leave hidden files beside those that they save.
    if !file.ends_with(ALLOW) || file.starts_with('.') {
        return None;
    }
    let text = read_now(dir, &file).and_then(|bytes| Ok(text::decode(bytes)?));
    if text == Err(ReadError::Io(ErrorKind::NotFound)) {
        return None;
    }
    let why = text.map_err(Broken::from).and_then(|text| parse(&text, Standing::Given)).err()?;
    Some((file, why))
}

#[cfg(test)]
mod tests {
    use probity_proto::secret_uses::Destinations;

    use super::*;

    fn write(gate: &SecretGate, name: &str, text: &str) {
        std::fs::write(gate.dir.join(name), text).expect("a file");
    }

    /// Returns the error, or an empty text.
    async fn admit(gate: &SecretGate, name: &str, namespace: &str, host: Option<&str>) -> String {
        let hosts = host.into_iter().map(str::to_owned).collect();
        let to = Destinations { hosts, ..Destinations::default() };
        let asked = SecretUse { name, namespace, to: &to, standing: Standing::Given };
        gate.admit(&asked).await.err().map(|why| why.to_string()).unwrap_or_default()
    }

    #[tokio::test]
    async fn allow_file_limits_namespaces_and_hosts() {
        let dir = tempfile::tempdir().expect("a directory");
        let gate = SecretGate::new(dir.path().to_owned(), false);
        let hosts = "hosts: [hooks.example.com, '*.example.org', '2001:db8::1']";
        write(&gate, "shop.allow", &format!("namespaces: [shop]\n{hosts}\n"));
        write(&gate, "nobody.allow", "namespaces: []\n");
        write(&gate, "emptied.allow", "namespaces:\n#  - shop\nhosts:\n");
        write(&gate, "broken.allow", "namespace: shop\n");

        assert_eq!(admit(&gate, "open", "search", Some("other.example")).await, "");
        for host in [
            Some("hooks.example.com"),
            Some("Hooks.Example.Com."),
            Some("a.example.org"),
            Some("a.b.example.org"),
            Some("[2001:DB8::1]"),
            None,
        ] {
            assert_eq!(admit(&gate, "shop", "shop", host).await, "", "{host:?}");
        }
        for (name, namespace, host, why) in [
            ("shop", "search", Some("hooks.example.com"), "may not be used in this namespace"),
            ("shop", "", None, "may not be used in this namespace"),
            ("shop", "shop", Some(""), "is limited to some hosts"),
            ("shop", "shop", Some("example.org"), "may not be sent to this host"),
            ("shop", "shop", Some(".example.org"), "may not be sent to this host"),
            ("shop", "shop", Some("evilexample.org"), "may not be sent to this host"),
            ("nobody", "shop", None, "may not be used in this namespace"),
            ("emptied", "shop", None, "may not be used in this namespace"),
            ("broken", "shop", None, "is invalid"),
            ("tls.key", "shop", None, "needs an allow file"),
        ] {
            let error = admit(&gate, name, namespace, host).await;
            assert!(error.contains(why), "{name} {host:?}: {error}");
        }
    }

    #[tokio::test]
    async fn host_can_demand_a_file_in_spite_of_a_grant() {
        let dir = tempfile::tempdir().expect("a directory");
        let gate = SecretGate::new(dir.path().to_owned(), true);
        write(&gate, "shop.allow", "namespaces: [shop]\n");

        let error = admit(&gate, "open", "search", None).await;

        assert!(error.contains("put open.allow beside it, such as {namespaces: [search]}"));
        assert_eq!(admit(&gate, "shop", "shop", None).await, "");
    }

    #[tokio::test]
    async fn broken_file_blocks_only_new_uses_and_is_reported() {
        let dir = tempfile::tempdir().expect("a directory");
        let gate = SecretGate::new(dir.path().to_owned(), false);
        write(&gate, "._key.allow", "\0\u{5}");
        write(&gate, "key.allow", "namespaces: [shop, gone]\n");
        assert_eq!(admit(&gate, "key", "shop", None).await, "");
        assert_eq!(admit(&gate, "key", "gone", None).await, "");
        write(&gate, "key.allow", "namespaces: [shop, blog]\n");
        assert_ne!(admit(&gate, "key", "gone", None).await, "");
        assert_eq!(gate.find_broken().await, None);

        for text in ["namespaces: [shop, blog\n", "namespaces: [shop, blog]\n#!rotue a.test\n"] {
            write(&gate, "key.allow", text);

            assert_eq!(admit(&gate, "key", "shop", None).await, "", "{text}");
            for new in ["blog", "gone"] {
                assert!(admit(&gate, "key", new, None).await.contains("is invalid"), "{text}");
            }
            let found = gate.find_broken().await.unwrap_or_default();
            assert!(found.starts_with("key.allow is invalid: "), "{found}");
        }
    }

    #[tokio::test]
    async fn broken_file_permits_the_same_uses_after_a_restart() {
        let dir = tempfile::tempdir().expect("a directory");
        let data = tempfile::tempdir().expect("a directory");
        let start = || SecretGate::new(dir.path().to_owned(), false).remembering_in(data.path());
        let gate = start();
        write(&gate, "key.allow", "namespaces: [shop, gone]\n");
        assert_eq!(admit(&gate, "key", "shop", None).await, "");
        assert_eq!(admit(&gate, "key", "gone", None).await, "");
        gate.save_uses().await;
        write(&gate, "key.allow", "namespaces: [shop, blog]\n");
        assert_ne!(admit(&gate, "key", "gone", None).await, "");
        gate.save_uses().await;
        write(&gate, "key.allow", "namespaces: [shop, blog\n");

        let restarted = start();

        assert_eq!(admit(&restarted, "key", "shop", None).await, "");
        for (namespace, host) in [("blog", None), ("gone", None), ("shop", Some("other.test"))] {
            let error = admit(&restarted, "key", namespace, host).await;
            assert!(error.contains("is invalid"), "{namespace} {host:?}: {error}");
        }
    }
}
