//! What the core must know about each kind of receiver.
//!
//! The coordinator's module for a kind has everything else, such as its address and its messages.

use crate::v1::Notice;
use crate::v1::receiver_spec::Receiver;

/// How a receiver treats alerts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// It keeps an alert open under a key, until that key is resolved.
    Pager,
    /// People read its messages one after the other.
    Readers,
    /// A program that relies on single alerts.
    Webhook,
    /// It groups and repeats alerts itself.
    Alertmanager,
}

impl Receiver {
    /// How the receiver treats alerts.
    pub fn audience(&self) -> Audience {
        match self {
            Receiver::Pagerduty(_) | Receiver::Opsgenie(_) => Audience::Pager,
            Receiver::Slack(_) | Receiver::Teams(_) | Receiver::Email(_) => Audience::Readers,
            Receiver::Webhook(chat) if chat.budget.is_some() => Audience::Readers,
            Receiver::Webhook(_) => Audience::Webhook,
            Receiver::Alertmanager(_) => Audience::Alertmanager,
        }
    }

    /// Whether the receiver takes this notice about an acknowledgement. Alertmanager needs none,
    /// because it gets the state with the next repeat.
    pub fn understands(&self, notice: Notice) -> bool {
        // PagerDuty's Events API cannot end an acknowledgement.
        let is_refused = matches!(self, Receiver::Pagerduty(_)) && notice != Notice::Acknowledged;
        self.audience() == Audience::Pager && !is_refused
    }
}
