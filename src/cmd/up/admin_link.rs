//! Prints the link that admits a browser to an `up` without a login.
//!
//! The link contains the admin key. If other users can read the output, as in the journal or in a
//! public log file, `up` prints only where the key is.

use std::fs::{File, Metadata};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use probity_coordinator::AdminKey;
use probity_coordinator::config::UpConfig;

use crate::render::output::print_lines;

pub(super) fn print(config: &UpConfig) {
    let coordinator = &config.coordinator;
    if config.authority.is_some() {
        return;
    }
    let Some(key) = AdminKey::read(&coordinator.data_dir) else { return };
    let web = &coordinator.links.external_url;
    let line = if is_output_shared() {
        let file = AdminKey::path(&coordinator.data_dir);
        format!("  admin link  {web}/login/key?key=KEY, with the key in {}", file.display())
    } else {
        format!("  admin link, for a container or an SSH tunnel  {}", key.link(web))
    };
    print_lines(&[line, String::new()]);
}

fn is_output_shared() -> bool {
    let output = std::io::stdout().as_fd().try_clone_to_owned().map(File::from);
    let Ok(output) = output.and_then(|file| file.metadata()) else { return true };
    let stream = format!("{}:{}", output.dev(), output.ino());
    let is_journal = std::env::var("JOURNAL_STREAM").is_ok_and(|journal| journal == stream);
    is_journal || is_shared_file(&output, std::fs::read_link("/proc/self/fd/1").ok().as_deref())
}

/// Whether other users can read a file. If its `path` is unknown, only its mode counts.
fn is_shared_file(file: &Metadata, path: Option<&Path>) -> bool {
    let is_private = |dir: &Path| dir.metadata().is_ok_and(|dir| dir.mode() & 0o011 == 0);
    let is_hidden = path.is_some_and(|path| path.ancestors().skip(1).any(is_private));
    file.is_file() && file.mode() & 0o044 != 0 && !is_hidden
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn log_is_shared_unless_it_or_its_directory_is_private() {
        let dir = tempfile::tempdir().expect("a directory");
        set_permissions(dir.path(), Permissions::from_mode(0o700)).expect("a new mode");
        let log = dir.path().join("up.log");
        std::fs::write(&log, "").expect("a file");
        for (mode, path, expected) in
            [(0o644, None, true), (0o600, None, false), (0o644, Some(log.as_path()), false)]
        {
            set_permissions(&log, Permissions::from_mode(mode)).expect("a new mode");

            let found = is_shared_file(&log.metadata().expect("it exists"), path);

            assert_eq!(found, expected, "{mode:o} {path:?}");
        }
    }
}
