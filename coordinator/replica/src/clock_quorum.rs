//! The clocks of a host, and what a leader knows about those of the other voters.
//! `node/clock_check.rs` asks for them and compares them.

use std::collections::BTreeMap;

/// The clocks of this host at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostTime {
    /// The monotonic clock. It never goes back.
    pub mono_us: u64,
    /// The wall clock. An operator or NTP may set it at any time.
    pub wall_us: i64,
}

impl HostTime {
    /// Converts the monotonic time `mono_us` to wall-clock time. The conversion assumes that the
    /// two clocks keep the offset that they have in `self`.
    pub(crate) fn wall_at(self, mono_us: u64) -> i64 {
        self.wall_us.saturating_add_unsigned(mono_us).saturating_sub_unsigned(self.mono_us)
    }
}

/// What a leader knows about the clocks of the other voters.
#[derive(Debug, Default)]
pub(crate) struct ClockQuorum {
    pub(crate) term: u64,
    /// The leader's own clock readings at the moment when a quorum confirmed its wall clock. `None`
    /// until then.
    ///
    /// The leader sets the cluster's clock from these saved readings. So a later jump of its wall
    /// clock has no effect.
    pub(crate) agreed: Option<HostTime>,
    /// When the term began, on the monotonic clock.
    pub(crate) since_us: u64,
    /// Whether the leader has stopped waiting for an agreement.
    pub(crate) has_waited: bool,
    /// How far this member's own wall clock is ahead of most others, as a leader has last measured.
    pub(crate) own_off_us: i64,
    pub(crate) asked_at: u64,
    /// The last answer of each voter: its wall clock, at a time of this host's monotonic clock.
    pub(crate) answers: BTreeMap<u64, HostTime>,
}
