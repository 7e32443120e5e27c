//! Waits until resource files may have changed. The kernel reports this (inotify), so an idle `up`
//! does not poll.
//!
//! Directories are watched, and not files, because editors and Kubernetes replace a file by
//! renaming another one.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use tokio::io::unix::AsyncFd;

pub(super) struct Changes {
    events: AsyncFd<OwnedFd>,
    places: BTreeSet<PathBuf>,
}

impl Changes {
    /// Watches these files and directories.
    #[allow(deprecated, reason = "its successor is unsafe, and an owned descriptor stays open")]
    pub(super) fn watch(places: BTreeSet<PathBuf>) -> io::Result<Changes> {
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        let flags = WatchFlags::CLOSE_WRITE
            | WatchFlags::CREATE
            | WatchFlags::DELETE
            | WatchFlags::MOVE
            | WatchFlags::ATTRIB
            | WatchFlags::ONLYDIR;
        for dir in places.iter().flat_map(|place| place.ancestors().take(2)) {
            // This fails for a file, and for a directory that is missing or unreadable.
            let _ = inotify::add_watch(&events, dir, flags);
        }
        Ok(Changes { events: AsyncFd::new(events)?, places })
    }

    pub(super) async fn next(&self) -> io::Result<()> {
        loop {
            let mut ready = self.events.readable().await?;
            if let Ok(found) = ready.try_io(|_| self.read_until_change()) {
                return found;
            }
        }
    }

    fn read_until_change(&self) -> io::Result<()> {
        let mut buffer = [MaybeUninit::uninit(); 4_096];
        let mut events = inotify::Reader::new(self.events.get_ref(), &mut buffer);
        loop {
            let event = events.next()?;
            let name = event.file_name().map(|name| OsStr::from_bytes(name.to_bytes()));
            if event.events().contains(ReadFlags::ISDIR) || name.is_none_or(|n| self.matters(n)) {
                return Ok(());
            }
        }
    }

    fn matters(&self, name: &OsStr) -> bool {
        Path::new(name).extension().is_some_and(|e| e == "yaml" || e == "yml" || e == "json")
            || self.places.iter().any(|place| place.file_name() == Some(name))
    }
}
