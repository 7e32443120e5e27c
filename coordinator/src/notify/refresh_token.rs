//! Keeps the newest refresh token that an issuer has returned (RFC 6749, section 6).
//!
//! Secrets are often read-only, and must not enter the log (rule R11). So each member stores the
//! token in its data directory, with a hash of the secret from which it descends. A replaced secret
//! therefore wins. A disk that fails or hangs does not stop a mail.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use tokio::time::timeout;

use super::private_file;

const DISK_WAIT: Duration = Duration::from_secs(2);

pub(super) struct RefreshToken {
    path: PathBuf,
    /// The hash of the secret, a line break, and the token. Empty: none is known.
    content: String,
    is_stored: bool,
}

fn hash(text: &str) -> String {
    HEXLOWER.encode(&digest(&SHA256, text.as_bytes()).as_ref()[..16])
}

impl RefreshToken {
    pub(super) fn new(data_dir: &Path, account: &str) -> RefreshToken {
        let path = data_dir.join(format!("mail-token-{}", hash(account)));
        RefreshToken { path, content: String::new(), is_stored: true }
    }

    /// The newest token that descends from `secret`.
    pub(super) async fn successor_of(&mut self, secret: &str) -> Option<String> {
        if self.content.is_empty() {
            let read = timeout(DISK_WAIT, tokio::fs::read_to_string(&self.path)).await;
            self.content = read.ok()?.ok()?;
        }
        self.content.strip_prefix(&format!("{}\n", hash(secret))).map(str::to_owned)
    }

    pub(super) fn replace(&mut self, secret: &str, token: &str) {
        self.content = format!("{}\n{token}", hash(secret));
        self.is_stored = false;
    }

    /// Writes a token that is not stored yet.
    pub(super) async fn store(&mut self) {
        if self.is_stored {
            return;
        }
        let path = self.path.clone();
        let content = self.content.clone();
        let write = move || private_file::write(&path, content.as_bytes());
        let written = async { timeout(DISK_WAIT, tokio::task::spawn_blocking(write)).await?? };
        let written: io::Result<()> = written.await;
        self.is_stored = written.is_ok();
        if let Err(error) = written {
            tracing::error!(path = %self.path.display(), %error, "could not store a refresh token");
        }
    }
}
