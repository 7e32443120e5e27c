//! Stores the pages about a lost quorum, so that a restart neither repeats nor forgets them.
//!
//! The disk may be the very problem. So a failed or hanging write never stops a page. Two padded
//! files take turns: a write overwrites the reserve in place, and exchanges the names. It frees
//! no block, because the program that has filled the disk would take that block immediately.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use probity_proto::v1::QuorumPages;
use prost::Message;
use tokio::task::JoinHandle;

use super::private_file;

const NAME: &str = "no-quorum";
const RESERVE_NAME: &str = "no-quorum.reserve";
const RESERVE_BYTES: usize = 64 << 10;
/// The protobuf field that pads the file. `QuorumPages` reserves it, so readers skip it.
const PADDING_FIELD: u32 = 970;
/// Some file systems store zeros without using space.
const FILLER: u8 = 0xa5;
/// A disk counts as full if it cannot take this much.
const FREE_BYTES_MIN: usize = 2 << 20;
/// How long a page waits for its write.
const WRITE_WAIT: Duration = Duration::from_secs(2);
/// The pause after a write has failed.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Replaces the stored pages.
pub(crate) fn write(data_dir: &Path, pages: &QuorumPages) -> io::Result<()> {
    if swap_in(data_dir, pages).is_ok() {
        return Ok(());
    }
    // The reserve is missing, or the file system needs new blocks for each write, as btrfs does.
    let _ = std::fs::remove_file(data_dir.join(RESERVE_NAME));
    private_file::write(&data_dir.join(NAME), &pages.encode_to_vec())?;
    if pages.pages.is_empty() {
        let _ = reserve_space(data_dir, pages);
    }
    Ok(())
}

/// Writes the pages into the reserve, and makes the previous file the next reserve.
fn swap_in(data_dir: &Path, pages: &QuorumPages) -> io::Result<()> {
    let path = data_dir.join(NAME);
    let reserve = data_dir.join(RESERVE_NAME);
    let previous = path.with_extension("previous");
    let content = encode_padded(pages);
    let mut file = File::options().write(true).open(&reserve)?;
    file.write_all(&content)?;
    file.set_len(content.len() as u64)?;
    file.sync_all()?;
    let _ = std::fs::remove_file(&previous);
    let is_kept = std::fs::hard_link(&path, &previous).is_ok();
    std::fs::rename(&reserve, &path)?;
    if is_kept {
        std::fs::rename(&previous, &reserve)?;
    }
    File::open(data_dir)?.sync_all()
}

fn encode_padded(pages: &QuorumPages) -> Vec<u8> {
    const KEY_AND_LENGTH_BYTES: usize = 5;
    let mut content = pages.encode_to_vec();
    let padding = vec![FILLER; RESERVE_BYTES.saturating_sub(content.len() + KEY_AND_LENGTH_BYTES)];
    prost::encoding::bytes::encode(PADDING_FIELD, &padding, &mut content);
    content
}

/// Gives both files their size. `pages` are the stored ones.
fn reserve_space(data_dir: &Path, pages: &QuorumPages) -> io::Result<()> {
    let content = encode_padded(pages);
    for path in [RESERVE_NAME, NAME].map(|name| data_dir.join(name)) {
        if path.metadata().map_or(0, |file| file.len()) < content.len() as u64 {
            fill(&path, &content)?;
        }
    }
    Ok(())
}

fn fill(path: &Path, content: &[u8]) -> io::Result<()> {
    let filled = private_file::write(path, content);
    if filled.is_err() {
        let _ = std::fs::remove_file(path.with_extension("unfinished"));
    }
    filled
}

/// Finds out by a write whether the disk is full.
pub(super) async fn is_disk_full(data_dir: &Path) -> bool {
    let path = data_dir.join("room");
    let content = vec![FILLER; FREE_BYTES_MIN];
    let work = move || fill(&path, &content).and_then(|()| std::fs::remove_file(path));
    let Ok(Err(error)) = tokio::task::spawn_blocking(work).await else { return false };
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

pub(super) struct PageFile {
    data_dir: PathBuf,
    pub(super) content: QuorumPages,
    writing: Option<JoinHandle<io::Result<QuorumPages>>>,
    retry_at: Instant,
}

impl PageFile {
    pub(super) async fn open(data_dir: &Path) -> PageFile {
        let path = data_dir.join(NAME);
        let read = tokio::fs::read(&path).await;
        let read = read.and_then(|bytes| Ok(QuorumPages::decode(bytes.as_slice())?));
        let content = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::error!(
                    path = %path.display(),
                    %error,
                    "cannot read the pages about a lost quorum: close them at their receivers"
                );
            }
            QuorumPages::default()
        });
        let (dir, pages) = (data_dir.to_owned(), content.clone());
        let reserve = move || {
            let _ = reserve_space(&dir, &pages);
            Ok(pages)
        };
        let writing = Some(tokio::task::spawn_blocking(reserve));
        PageFile { data_dir: data_dir.to_owned(), content, writing, retry_at: Instant::now() }
    }

    pub(super) async fn store(&mut self, pages: QuorumPages) {
        if self.writing.is_none() && pages != self.content && self.retry_at <= Instant::now() {
            let dir = self.data_dir.clone();
            let work = move || write(&dir, &pages).map(|()| pages);
            self.writing = Some(tokio::task::spawn_blocking(work));
        }
        let Some(writing) = &mut self.writing else { return };
        let Ok(written) = tokio::time::timeout(WRITE_WAIT, writing).await else { return };
        self.writing = None;
        match written.unwrap_or_else(|error| Err(error.into())) {
            Ok(pages) => self.content = pages,
            Err(error) => {
                let dir = self.data_dir.display();
                tracing::error!(%dir, %error, "could not store the pages about a lost quorum");
                self.retry_at = Instant::now() + RETRY_AFTER;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::os::unix::fs::MetadataExt;

    use probity_proto::v1::QuorumPage;

    use super::*;

    #[test]
    fn writes_reuse_the_reserved_files() {
        let dir = tempfile::tempdir().expect("a directory");
        reserve_space(dir.path(), &QuorumPages::default()).expect("reserved");
        let files = || {
            let both =
                [NAME, RESERVE_NAME].map(|name| dir.path().join(name).metadata().expect(name));
            BTreeSet::from(both.map(|file| (file.ino(), file.len())))
        };
        let reserved = files();
        for count in [3, 1, 0] {
            let page = QuorumPage { disk_full: true, ..QuorumPage::default() };
            let pages = QuorumPages { pages: vec![page; count], unled_us: 0 };

            write(dir.path(), &pages).expect("written");

            let bytes = std::fs::read(dir.path().join(NAME)).expect("read");
            assert_eq!(QuorumPages::decode(bytes.as_slice()).expect("valid"), pages);
            assert_eq!(files(), reserved, "{count} pages");
        }
    }
}
