//! The key that makes its holder an admin of a server without a login.
//!
//! It serves clients whose socket has another owner, as in a container or through an SSH tunnel.
//! The key is a file in the data directory, so a link with it still works after a restart.

use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use probity_rpc::enrol::{self, EnrolError, new_secret, secret_hash};

/// The route that stores the key in a browser.
pub(crate) const LINK_PATH: &str = "/login/key";
/// The length of 32 random bytes in base64. A shorter file is damaged.
const KEY_BYTES: usize = 43;

/// The admin key of one coordinator.
pub struct AdminKey(String);

impl fmt::Debug for AdminKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AdminKey(..)")
    }
}

impl AdminKey {
    /// The file of the key in a coordinator's data directory.
    pub fn path(data_dir: &Path) -> PathBuf {
        data_dir.join("admin-key")
    }

    /// Returns `None` if the file is missing, is damaged, or other users have access to it.
    pub fn read(data_dir: &Path) -> Option<AdminKey> {
        let path = AdminKey::path(data_dir);
        let is_private = path.metadata().ok()?.mode() & 0o077 == 0;
        let key = std::fs::read_to_string(path).ok()?.trim().to_owned();
        let is_plain = key.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_');
        (is_private && is_plain && key.len() == KEY_BYTES).then_some(AdminKey(key))
    }

    pub(super) fn read_or_create(data_dir: &Path) -> Result<AdminKey, EnrolError> {
        if let Some(key) = AdminKey::read(data_dir) {
            return Ok(key);
        }
        let (key, _) = new_secret();
        enrol::write(&AdminKey::path(data_dir), &format!("{key}\n"), 0o600)?;
        Ok(AdminKey(key))
    }

    /// The link that admits a browser to the server at `base_url`.
    pub fn link(&self, base_url: &str) -> String {
        format!("{base_url}{LINK_PATH}?key={}", self.0)
    }

    /// Compares hashes, so that the time of a comparison does not reveal the key.
    pub(super) fn matches(&self, shown: &str) -> bool {
        secret_hash(shown) == secret_hash(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn key_is_kept_until_it_is_damaged_or_exposed() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = AdminKey::path(dir.path());
        let start = || AdminKey::read_or_create(dir.path()).expect("a key");
        let first = start();
        assert!(start().matches(&first.0), "a restart keeps the key");

        set_permissions(&path, Permissions::from_mode(0o644)).expect("a new mode");
        assert!(!start().matches(&first.0), "other users could read the key");

        std::fs::write(&path, "").expect("emptied");
        assert!(!start().matches(""));
    }
}
