//! Reads the files of `secretsDir`, and decides which resources may use a secret of this host. The
//! rules for the secret `NAME` are in the file `NAME.allow` in the same directory.
//!
//! Any user who may apply a resource can refer to any secret in that resource. Therefore the host
//! with the secret limits its use (see [`crate::allow_file`]). Without an allow file every resource
//! may use the secret, unless the host sets `secretsNeedAllow`: then none may. Secrets in the
//! host's own configuration are not limited.

use std::collections::BTreeMap;
use std::fs::{DirEntry, File};
use std::io::{self, ErrorKind, Read};
use std::os::fd::AsRawFd;
use std::path::Path;

use probity_input::text::{self, NotText};
use probity_proto::names::Name;
use probity_proto::secret_uses::Destinations;

use crate::allow_file::AllowFile;

/// The file name extension in `NAME.allow`. That file says which namespaces may use the secret
/// `NAME`, and where the secret may be sent. The name of a secret cannot end with it, so the file
/// cannot be mistaken for a secret.
const ALLOW: &str = "allow";

/// Why a file of `secretsDir` could not be read. The message never quotes the file's content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The file does not exist, or the host refused to open or read it.
    #[error("{}", problem(*.0))]
    Io(ErrorKind),
    /// The file is a symbolic link that leads out of `secretsDir`.
    #[error("it is a symbolic link to a file outside secretsDir; put the file itself there")]
    Outside,
    /// The file is not text.
    #[error(transparent)]
    NotText(#[from] NotText),
}

fn problem(kind: ErrorKind) -> String {
    match kind {
        ErrorKind::NotFound => "secretsDir has no such file".to_owned(),
        kind => kind.to_string(),
    }
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> ReadError {
        ReadError::Io(error.kind())
    }
}

/// Reads a file in the secrets directory (`secretsDir`). Symbolic links are followed, because
/// Kubernetes uses them to mount secrets. But a link that leads outside the directory is refused.
/// Otherwise a user who can write to the directory could make a probe send any file that this
/// process can read.
pub async fn read_bytes(dir: &Path, file: &str) -> Result<Vec<u8>, ReadError> {
    let (dir, file) = (dir.to_owned(), file.to_owned());
    let read = tokio::task::spawn_blocking(move || read_now(&dir, &file));
    read.await.unwrap_or(Err(ReadError::Io(ErrorKind::Interrupted)))
}

/// Like [`read_bytes`], for text. A byte order mark is not a part of the text.
pub async fn read(dir: &Path, file: &str) -> Result<String, ReadError> {
    Ok(text::decode(read_bytes(dir, file).await?)?)
}

/// Refuses an empty secret where a token, a key or a URL is needed. A password may be empty: some
/// APIs take their key as the user name.
pub fn not_empty(name: &str, secret: String) -> Result<String, String> {
    if secret.trim().is_empty() {
        return Err(format!("secret {name:?} is empty: put its value into the file"));
    }
    Ok(secret)
}

fn read_now(dir: &Path, file: &str) -> Result<Vec<u8>, ReadError> {
    let path = dir.join(file);
    let mut opened = File::open(&path)?;
    // The kernel knows which file was opened. Resolving the path again would race with a change of
    // the link, so it is only the fallback for a host without /proc.
    let resolved = std::fs::read_link(format!("/proc/self/fd/{}", opened.as_raw_fd()))
        .or_else(|_| path.canonicalize())?;
    if !resolved.starts_with(dir.canonicalize()?) {
        return Err(ReadError::Outside);
    }
    let mut bytes = Vec::new();
    opened.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads all valid allow files of a directory, by the names of their secrets.
pub async fn read_allow_files(dir: &Path) -> BTreeMap<String, AllowFile> {
    let dir = dir.to_owned();
    let read_all = move || {
        let read_one = |entry: DirEntry| {
            let file = entry.file_name().into_string().ok()?;
            let name = file.strip_suffix(ALLOW)?.strip_suffix('.')?;
            let text = text::decode(read_now(&dir, &file).ok()?).ok()?;
            Some((name.to_owned(), AllowFile::parse(&text).ok()?))
        };
        std::fs::read_dir(&dir).into_iter().flatten().flatten().filter_map(read_one).collect()
    };
    tokio::task::spawn_blocking(read_all).await.unwrap_or_default()
}

/// Checks that a resource in `namespace` may send a secret to all of `to`. The error is a
/// human-readable message.
pub async fn allowed(
    dir: &Path,
    need_allow: bool,
    name: &str,
    namespace: &str,
    to: &Destinations,
) -> Result<(), String> {
    let allowed = match read(dir, &format!("{name}.{ALLOW}")).await {
        Ok(text) => AllowFile::parse(&text)
            .map_err(|e| format!("secret {name:?}: {name}.{ALLOW} on this host is invalid: {e}"))?,
        Err(ReadError::Io(ErrorKind::NotFound)) if need_allow => {
            let hint =
                format!("put {name}.{ALLOW} beside it, such as {{namespaces: [{namespace}]}}");
            return Err(format!(
                "no namespace may use secret {name:?}, because this host sets secretsNeedAllow: \
                 {hint}; for a Secret in Kubernetes, write {name}/KEY"
            ));
        }
        // A file such as `token.bak` or `tls.key` may lie there without being meant as a secret.
        Err(ReadError::Io(ErrorKind::NotFound)) if Name::check(name).is_err() => {
            return Err(format!(
                "secret {name:?} needs an allow file, because its name is not 1 to 63 of a-z, 0-9 \
                 and -: put {name}.{ALLOW} beside it, such as {{namespaces: [{namespace}]}}"
            ));
        }
        Err(ReadError::Io(ErrorKind::NotFound)) => AllowFile::default(),
        Err(e) => {
            return Err(format!(
                "secret {name:?}: {name}.{ALLOW} on this host cannot be read: {e}"
            ));
        }
    };
    allowed.check(name, namespace, to).map_err(|denied| denied.to_string())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use probity_proto::secret_uses::SecretUses;

    use super::*;

    #[tokio::test]
    async fn links_are_followed_only_within_the_directory() {
        let host = tempfile::tempdir().expect("a directory");
        let (dir, key) = (host.path().join("secrets"), host.path().join("tls.key"));
        std::fs::create_dir_all(dir.join("..2026_12_17")).expect("a directory");
        std::fs::create_dir(host.path().join("secrets-old")).expect("a directory");
        for file in [&key, &dir.join("..2026_12_17/token"), &host.path().join("secrets-old/token")]
        {
            std::fs::write(file, "s3cret").expect("a file");
        }
        // Kubernetes mounts a secret like this.
        symlink("..2026_12_17", dir.join("..data")).expect("a link");
        symlink("..data/token", dir.join("token")).expect("a link");
        symlink(&key, dir.join("absolute")).expect("a link");
        symlink("../tls.key", dir.join("relative")).expect("a link");
        symlink("../secrets-old/token", dir.join("sibling")).expect("a link");
        symlink("nothing", dir.join("dangling")).expect("a link");
        // The directory itself may be a link, too.
        symlink(&dir, host.path().join("mounted")).expect("a link");
        for dir in [dir, host.path().join("mounted")] {
            assert_eq!(read(&dir, "token").await, Ok("s3cret".to_owned()));
            for file in ["absolute", "relative", "sibling"] {
                assert_eq!(read(&dir, file).await, Err(ReadError::Outside), "{file}");
            }
            assert_eq!(read(&dir, "dangling").await, Err(ReadError::Io(ErrorKind::NotFound)));
        }
    }

    #[tokio::test]
    async fn encoding_is_not_a_part_of_the_secret() {
        let dir = tempfile::tempdir().expect("a directory");
        for bytes in [&b"\xef\xbb\xbfk1"[..], b"\xff\xfek\x001\x00"] {
            std::fs::write(dir.path().join("token"), bytes).expect("a file");

            assert_eq!(read(dir.path(), "token").await, Ok("k1".to_owned()), "{bytes:?}");
        }
    }

    #[tokio::test]
    async fn allow_file_limits_namespaces_and_hosts() {
        let dir = tempfile::tempdir().expect("a directory");
        let write =
            |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("a file");
        write(
            "shop.allow",
            "namespaces: [shop]\nhosts: [hooks.example.com, '*.example.org', '2001:db8::1']\n",
        );
        write("nobody.allow", "namespaces: []\n");
        write("emptied.allow", "namespaces:\n#  - shop\nhosts:\n");
        write("broken.allow", "namespace: shop\n");
        let to = |host: Option<&str>| SecretUses::default().destinations("", host);
        let read = async |name: &str, namespace: &str, host: Option<&str>| {
            allowed(dir.path(), false, name, namespace, &to(host)).await
        };
        assert_eq!(read("open", "search", Some("evil.example")).await, Ok(()));
        for host in [
            Some("hooks.example.com"),
            Some("Hooks.Example.Com."),
            Some("a.example.org"),
            Some("a.b.example.org"),
            Some("[2001:DB8::1]"),
            None,
        ] {
            assert_eq!(read("shop", "shop", host).await, Ok(()), "{host:?}");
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
        ] {
            assert!(
                read(name, namespace, host).await.is_err_and(|error| error.contains(why)),
                "{name} {host:?}"
            );
        }
        let refused = allowed(dir.path(), true, "open", "search", &to(None))
            .await
            .expect_err("no allow file");
        assert!(
            refused.contains("put open.allow beside it, such as {namespaces: [search]}"),
            "{refused}"
        );
        assert_eq!(
            allowed(dir.path(), true, "shop", "shop", &to(Some("hooks.example.com"))).await,
            Ok(())
        );
    }
}
