//! Lets a process that has to end send its page about a full disk first.
//! `notify/no_quorum.rs` checks the disk, and sends the page.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

/// Long enough for five attempts at a receiver that refuses at first.
const WAIT_MAX: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub(crate) struct LastPage {
    pub(crate) asked: CancellationToken,
    pub(crate) done: CancellationToken,
}

impl LastPage {
    pub(super) async fn ask(&self) {
        self.asked.cancel();
        let _ = tokio::time::timeout(WAIT_MAX, self.done.cancelled()).await;
    }
}
