//! A notification that this leader has not sent, because its own work is stuck.
//!
//! It is not in the replicated state: what is stuck may also keep a member from reporting.

use probity_proto::times::duration;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Overdue {
    pub(crate) namespace: String,
    pub(crate) receiver: String,
    pub(crate) episode: String,
    pub(crate) since_us: i64,
    pub(crate) is_urgent: bool,
}

impl Overdue {
    /// The line in `status`.
    pub(crate) fn describe(&self, member: &str, now_us: i64) -> String {
        let Overdue { namespace, receiver, episode, .. } = self;
        let waited = duration(now_us.saturating_sub(self.since_us).max(0) as u64);
        format!(
            "member {member} is stuck, and has not sent {episode} to receiver \
             {namespace}/{receiver} for {waited}; restart it"
        )
    }
}
