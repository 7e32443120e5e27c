//! A wall clock that a test can set, for the processes that it starts.

use std::path::{Path, PathBuf};
use std::process::Command;

/// One wall clock. The host's own clock stays as it is.
#[derive(Debug)]
pub struct WallClock {
    dir: PathBuf,
}

impl WallClock {
    /// Compiles `clock.c` in the new directory `dir`. The clock is right at first.
    pub fn new(dir: &Path) -> WallClock {
        std::fs::create_dir(dir).expect("a directory");
        std::fs::write(dir.join("clock.c"), include_str!("../clock.c")).expect("a file");
        let arguments = ["-shared", "-fPIC", "-o", "clock.so", "clock.c"];
        let status = Command::new("cc").args(arguments).current_dir(dir).status().expect("cc runs");
        assert!(status.success(), "cc: {status}");
        let clock = WallClock { dir: dir.to_owned() };
        clock.set_ahead(0);
        clock
    }

    /// The variables with which a process uses this clock.
    pub fn environment(&self) -> Vec<(String, String)> {
        let path = |name| self.dir.join(name).display().to_string();
        vec![
            ("LD_PRELOAD".to_owned(), path("clock.so")),
            ("CLOCK_BEHIND_LINK".to_owned(), path("behind")),
        ]
    }

    /// Steps the clock, so that it is `seconds` ahead of the right time.
    pub fn set_ahead(&self, seconds: i64) {
        let new = self.dir.join("new");
        std::os::unix::fs::symlink((-seconds).to_string(), &new).expect("a link");
        std::fs::rename(new, self.dir.join("behind")).expect("renamed");
    }
}
