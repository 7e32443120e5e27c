//! A small file system in memory, to test a disk that fills up. Mounting it needs root.

use std::path::{Path, PathBuf};
use std::process::Command;

use probity_test_support::skip;

/// A mounted file system. Dropping it unmounts it.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    pub fn mount(at: &Path, size: &str) -> Option<SmallDisk> {
        std::fs::create_dir_all(at).expect("a directory");
        let mounted = nix::unistd::geteuid().is_root()
            && Command::new("mount")
                .args(["-t", "tmpfs", "-o", &format!("size={size}"), "tmpfs"])
                .arg(at)
                .status()
                .is_ok_and(|s| s.success());
        if !mounted {
            skip("mounting a small file system needs root, and a kernel that allows it");
        }
        mounted.then(|| SmallDisk(at.to_owned()))
    }

    /// A volume for regular backups, which are skipped if the host's own disk is fairly full.
    pub fn with_room(at: &Path) -> Option<SmallDisk> {
        SmallDisk::mount(at, "512m")
    }

    /// Fills the file system with one large file.
    pub fn fill(&self) {
        use std::io::Write;
        let mut file = std::fs::File::create(self.ballast()).expect("a file");
        let block = vec![0xa5u8; 64 * 1024];
        while file.write_all(&block).is_ok() {}
    }

    pub fn free(&self) {
        std::fs::remove_file(self.ballast()).expect("removed");
    }

    fn ballast(&self) -> PathBuf {
        self.0.join("ballast")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}
