//! Stores the pages about a lost quorum, so that a restart neither repeats nor forgets them.
//!
//! The disk may be the very problem. So a failed or hanging write never stops a page, and a second
//! file reserves the space for one.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use probity_proto::v1::QuorumPages;
use prost::Message;
use tokio::task::JoinHandle;

use super::private_file;

const NAME: &str = "no-quorum";
const RESERVE_NAME: &str = "no-quorum.reserve";
const RESERVE_BYTES: usize = 64 << 10;
/// A disk counts as full if it cannot take this much.
const FREE_BYTES_MIN: usize = 2 << 20;
/// How long a page waits for its write.
const WRITE_WAIT: Duration = Duration::from_secs(2);
/// The pause after a write has failed.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Replaces the stored pages.
pub(crate) fn write(data_dir: &Path, pages: &QuorumPages) -> io::Result<()> {
    if !pages.pages.is_empty() {
        let _ = std::fs::remove_file(data_dir.join(RESERVE_NAME));
    }
    private_file::write(&data_dir.join(NAME), &pages.encode_to_vec())?;
    reserve_if_idle(data_dir, pages);
    Ok(())
}

fn reserve_if_idle(data_dir: &Path, pages: &QuorumPages) {
    let path = data_dir.join(RESERVE_NAME);
    if pages.pages.is_empty() && !path.exists() {
        let _ = fill(&path, RESERVE_BYTES);
    }
}

fn fill(path: &Path, bytes: usize) -> io::Result<()> {
    // Some file systems store zeros without using space.
    let filled = private_file::write(path, &vec![0xa5; bytes]);
    if filled.is_err() {
        let _ = std::fs::remove_file(path.with_extension("unfinished"));
    }
    filled
}

/// Finds out by a write whether the disk is full.
pub(super) async fn is_disk_full(data_dir: &Path) -> bool {
    let path = data_dir.join("room");
    let work = move || fill(&path, FREE_BYTES_MIN).and_then(|()| std::fs::remove_file(path));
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
            reserve_if_idle(&dir, &pages);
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
