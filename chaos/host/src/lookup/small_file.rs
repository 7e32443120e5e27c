//! Reads a file whose path another user has chosen. The path can lead to a device, a pipe or a huge
//! file, and the user can replace it at any moment.

use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::fcntl::OFlag;

/// Returns the text of a regular file that has between 1 and `bytes_max` bytes.
pub(crate) fn read_small_file(path: &Path, bytes_max: u64) -> Option<String> {
    // `O_PATH` finds the file without opening it. Opening a device can block or have side effects.
    let found = OpenOptions::new().read(true).custom_flags(OFlag::O_PATH.bits()).open(path).ok()?;
    read_found_file(&found, bytes_max)
}

/// Like [`read_small_file`], for a file that was found with `O_PATH`.
pub(super) fn read_found_file(found: &File, bytes_max: u64) -> Option<String> {
    found.metadata().ok().filter(|file| file.is_file() && (1..=bytes_max).contains(&file.len()))?;
    let same_file = File::open(format!("/proc/self/fd/{}", found.as_raw_fd())).ok()?;
    std::io::read_to_string(same_file.take(bytes_max)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_regular_files_are_read() {
        let directory = tempfile::tempdir().expect("a directory");
        let [file, pipe] = ["file", "pipe"].map(|name| directory.path().join(name));
        std::fs::write(&file, "4711").expect("it is written");
        nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).expect("a pipe");

        assert_eq!(read_small_file(&file, 4).as_deref(), Some("4711"));
        for path in [&*file, &pipe, directory.path(), Path::new("/dev/zero")] {
            assert_eq!(read_small_file(path, 3), None, "{}", path.display());
        }
    }
}
