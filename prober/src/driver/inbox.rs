//! The messages and timers that the driver waits for.

use probity_chaos::FaultEvent;
use tokio::sync::mpsc;

use crate::connection::stream::StreamEvent;
use crate::selfcheck::SelfCheckResult;

/// Messages for the driver.
pub(super) struct Inbox {
    pub(super) events: mpsc::Receiver<StreamEvent>,
    pub(super) fault_events: mpsc::Receiver<FaultEvent>,
    pub(super) checks: mpsc::Receiver<SelfCheckResult>,
}
