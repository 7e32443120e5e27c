//! Stores the pages about a lost quorum, so that a restart neither repeats nor forgets them.
//!
//! The disk may be the very problem. So a failed or hanging write never stops a page.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use probity_proto::v1::QuorumPages;
use prost::Message;
use tokio::task::JoinHandle;

use super::private_file;

const NAME: &str = "no-quorum";
/// How long a page waits for its write.
const WRITE_WAIT: Duration = Duration::from_secs(2);
/// The pause after a write has failed.
const RETRY_AFTER: Duration = Duration::from_secs(30);

pub(super) struct PageFile {
    path: PathBuf,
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
        PageFile { path, content, writing: None, retry_at: Instant::now() }
    }

    pub(super) async fn store(&mut self, pages: QuorumPages) {
        if self.writing.is_none() && pages != self.content && self.retry_at <= Instant::now() {
            let path = self.path.clone();
            let work = move || private_file::write(&path, &pages.encode_to_vec()).map(|()| pages);
            self.writing = Some(tokio::task::spawn_blocking(work));
        }
        let Some(writing) = &mut self.writing else { return };
        let Ok(written) = tokio::time::timeout(WRITE_WAIT, writing).await else { return };
        self.writing = None;
        match written.unwrap_or_else(|error| Err(error.into())) {
            Ok(pages) => self.content = pages,
            Err(error) => {
                let path = self.path.display();
                tracing::error!(%path, %error, "could not store the pages about a lost quorum");
                self.retry_at = Instant::now() + RETRY_AFTER;
            }
        }
    }
}
