//! Reads the files of `secretsDir`. [`crate::secret_gate`] decides which resources may use them.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::fd::AsRawFd;
use std::path::Path;

use probity_input::text::{self, NotText};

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

pub(crate) fn read_now(dir: &Path, file: &str) -> Result<Vec<u8>, ReadError> {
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

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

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
}
