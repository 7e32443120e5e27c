//! A notification that this leader has not sent, because its own work is stuck.
//!
//! It is not in the replicated state: what is stuck may also keep a member from reporting.

use probity_proto::times::duration;

/// A notification that should have been sent by now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overdue {
    /// The namespace of the receiver.
    pub namespace: String,
    /// The name of the receiver.
    pub receiver: String,
    /// The id of the episode that the notification is about.
    pub episode: String,
    /// Since when the notification waits.
    pub since_us: i64,
    /// Whether its alert is urgent.
    pub is_urgent: bool,
}

impl Overdue {
    /// The line in `status`.
    pub fn describe(&self, member: &str, now_us: i64) -> String {
        let Overdue { namespace, receiver, episode, .. } = self;
        let waited = duration(now_us.saturating_sub(self.since_us).max(0) as u64);
        format!(
            "member {member} is stuck, and has not sent {episode} to receiver \
             {namespace}/{receiver} for {waited}; restart it"
        )
    }
}
