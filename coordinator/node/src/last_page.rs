//! Lets a process that has to end send its page about a full disk first.
//! `notify/no_quorum.rs` checks the disk, and sends the page.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

/// Long enough for five attempts at a receiver that refuses at first.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// The signals between the failing member and the task that sends its last page.
#[derive(Debug, Default)]
pub struct LastPage {
    /// Cancelled when the member asks for the page.
    pub asked: CancellationToken,
    /// Cancelled when the sending task has finished.
    pub done: CancellationToken,
}

impl LastPage {
    pub(crate) async fn ask(&self) {
        self.asked.cancel();
        let _ = tokio::time::timeout(WAIT_MAX, self.done.cancelled()).await;
    }
}
