//! Creates the data directory of a server so that no other user of the host can read it.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Creates `dir` with access for its owner only. Missing parent directories are created with the
/// default mode, because other services can have directories in them. An existing directory keeps
/// its mode.
pub fn create(dir: &Path) -> io::Result<()> {
    dir.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    match DirBuilder::new().mode(0o700).create(dir) {
        Err(_) if dir.is_dir() => Ok(()),
        done => done,
    }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn only_a_new_directory_becomes_private() {
        let host = tempfile::tempdir().expect("a directory");
        let (parent, dir) = (host.path().join("probity"), host.path().join("probity/c1"));
        let mode = |dir: &Path| dir.metadata().expect("it exists").permissions().mode() & 0o777;
        create(&dir).expect("created");
        assert_eq!(mode(&dir), 0o700);
        std::fs::create_dir(host.path().join("usual")).expect("a directory");
        assert_eq!(mode(&parent), mode(&host.path().join("usual")), "the parent is not private");
        std::fs::set_permissions(&dir, Permissions::from_mode(0o750)).expect("a new mode");
        create(&dir).expect("it exists already");
        assert_eq!(mode(&dir), 0o750, "the operator's mode stays");
    }
}
