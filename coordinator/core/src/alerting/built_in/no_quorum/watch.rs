//! Decides when a member pages about a lost quorum, repeats that page, and resolves it.

use std::collections::BTreeMap;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::{QuorumPage, QuorumPages};

use crate::alerting::muting::stop;
use crate::state::State;

/// A member pages after this long without a sign of a leader. An election or a restart takes less.
const PAGE_AFTER_US: u64 = 60_000_000;
/// After this long without a sign, a member asks the others.
const ASK_AFTER_US: u64 = 10_000_000;
/// The time between two looks counts at most this much. A member that was suspended has not
/// listened, and must not page before it has.
const LOOK_GAP_MAX_US: u64 = 15_000_000;
/// The wait is stored in steps of this length, so that restarts do not begin it again. After a
/// restart, a member still listens for one step.
const STORED_STEP_US: u64 = 15_000_000;
/// The longest wait between two attempts, and the interval at which Alertmanager needs a repeat.
const REPEAT_US: u64 = 60_000_000;
/// A resolve is given up after about three days, as in the outbox.
const RESOLVE_ATTEMPTS_MAX: u32 = 3 * 24 * 60;
/// A page about a full disk ends after this long with a leader, because a disk can be full again at
/// once, and a service manager restarts `up` every few seconds.
const DISK_RECOVERY_US: u64 = 60_000_000;
/// The limit for messages in progress. Others wait for the next look.
const SENDING_MAX: usize = 64;

/// Whether the leader that Raft knows has also committed the start of its work.
pub fn has_leader(state: &State, own: u64, leader: Option<u64>, is_leading: bool) -> bool {
    is_leading || leader.is_some_and(|id| id != own && id == state.meta().leader_id)
}

/// What a member knows at one moment.
#[derive(Debug, Clone, Copy, Default)]
pub struct Look {
    /// Its monotonic clock.
    pub mono_us: u64,
    /// Its wall clock.
    pub wall_us: i64,
    /// How long ago this member, a peer or a prober last had a working leader.
    pub leader_age_us: Option<u64>,
    /// Whether an announced stop lasts.
    pub is_stop_announced: bool,
}

/// How an attempt to send a page has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The receiver has the message.
    Accepted,
    /// The attempt has failed, but the message may have arrived.
    Failed {
        /// The shortest pause before the next attempt.
        pause_us: u64,
    },
    /// The receiver was not reached, or has rejected the message.
    NotTaken {
        /// The shortest pause before the next attempt.
        pause_us: u64,
    },
}

#[derive(Debug, Default)]
struct Entry {
    page: QuorumPage,
    is_sending: bool,
    /// `page.unsent` before the attempt in progress. A crash can hide the outcome of that attempt.
    was_unsent: bool,
    failures: u32,
    due_us: u64,
}

impl Entry {
    fn restart(&mut self, resolved_at_us: i64) {
        self.page.resolved_at_us = resolved_at_us;
        self.page.told = false;
        self.failures = 0;
        self.due_us = 0;
    }

    fn is_due(&self, mono_us: u64) -> bool {
        let receiver = self.page.spec.as_ref().and_then(|spec| spec.receiver.as_ref());
        let forgets = matches!(receiver, Some(Receiver::Alertmanager(_)));
        !self.is_sending && self.due_us <= mono_us && (forgets || !self.page.told)
    }
}

/// The namespace and the name of a receiver, and the labels of its alert.
type Audience = (String, String, BTreeMap<String, String>);

fn audience_of(page: &QuorumPage) -> Audience {
    (page.namespace.clone(), page.receiver.clone(), page.labels.clone())
}

/// The watch of one member. It has at most one page for each audience.
#[derive(Debug, Default)]
pub struct Watch {
    entries: BTreeMap<Audience, Entry>,
    looked_at_us: Option<u64>,
    /// How long the member has listened without a sign of a leader.
    unled_us: u64,
    /// Since when the member has had fresh signs without a break.
    led_since_us: Option<u64>,
    is_stopping: bool,
}

impl Watch {
    /// Continues with the pages that an earlier process has stored.
    pub fn new(stored: QuorumPages) -> Watch {
        let entry = |page| (audience_of(&page), Entry { page, ..Entry::default() });
        let entries = stored.pages.into_iter().map(entry).collect();
        Watch { entries, unled_us: stored.unled_us, ..Watch::default() }
    }

    /// What must survive a restart. The caller stores it before it sends.
    pub fn stored(&self) -> QuorumPages {
        if bugs::is_active(Bug::QuorumPageForgotten) {
            return QuorumPages::default();
        }
        let pages = self.entries.values().map(|entry| entry.page.clone()).collect();
        let unled_us = self.unled_us.min(PAGE_AFTER_US - STORED_STEP_US);
        QuorumPages { pages, unled_us: unled_us - unled_us % STORED_STEP_US }
    }

    /// Whether the member should ask the others before its next look.
    pub fn is_in_doubt(&self) -> bool {
        self.unled_us >= ASK_AFTER_US
    }

    /// Whether no member has had a leader for long, even if a stop excuses that.
    pub fn is_unled(&self) -> bool {
        self.unled_us >= PAGE_AFTER_US
    }

    /// Makes the next look page, whatever the signs of a leader say: this process is about to end.
    pub fn stop(&mut self) {
        self.is_stopping = true;
    }

    /// Whether each receiver has accepted the present state of its page.
    pub fn is_notified(&self) -> bool {
        self.entries.values().all(|entry| entry.page.told)
    }

    /// How many attempts have failed since the state of this page last changed.
    pub fn count_failures(&self, page: &QuorumPage) -> u32 {
        self.entries.get(&audience_of(page)).map_or(0, |entry| entry.failures)
    }

    /// Returns the messages to send now. `prepared` comes from the last state that could be read.
    pub fn look(&mut self, look: Look, prepared: &[QuorumPage]) -> Vec<QuorumPage> {
        let before_us = self.looked_at_us.replace(look.mono_us).unwrap_or(look.mono_us);
        self.unled_us += look.mono_us.saturating_sub(before_us).min(LOOK_GAP_MAX_US);
        // A clock that is set back cannot lengthen a stop.
        let is_excused = look.is_stop_announced && self.unled_us < stop::LENGTH_MAX_US;
        let is_led = look.leader_age_us.is_some_and(|age_us| age_us < ASK_AFTER_US);
        self.led_since_us = is_led.then(|| self.led_since_us.unwrap_or(look.mono_us));
        if self.is_stopping {
            self.fire(look.wall_us, prepared);
        } else if let Some(age_us) = look.leader_age_us.filter(|age_us| *age_us < PAGE_AFTER_US) {
            self.unled_us = self.unled_us.min(age_us);
            self.resolve(look, prepared);
        } else if self.is_unled() && !is_excused {
            self.fire(look.wall_us, prepared);
        }
        let room = SENDING_MAX - self.entries.values().filter(|entry| entry.is_sending).count();
        let mut due: Vec<_> =
            self.entries.values_mut().filter(|e| e.is_due(look.mono_us)).collect();
        due.sort_by_key(|entry| entry.due_us);
        let mut messages = Vec::new();
        for entry in due.into_iter().take(room) {
            entry.is_sending = true;
            entry.was_unsent = std::mem::take(&mut entry.page.unsent);
            messages.push(entry.page.clone());
        }
        messages
    }

    fn fire(&mut self, wall_us: i64, prepared: &[QuorumPage]) {
        if bugs::is_active(Bug::SilentWithoutQuorum) {
            return;
        }
        for page in prepared {
            let entry = self.entries.entry(audience_of(page)).or_insert_with(|| Entry {
                page: QuorumPage { fired_at_us: wall_us, unsent: true, ..page.clone() },
                ..Entry::default()
            });
            // The receiver still has the last page open, so that one goes on.
            if entry.page.resolved_at_us != 0 {
                entry.page.disk_full = page.disk_full;
                entry.restart(0);
            }
        }
    }

    fn resolve(&mut self, look: Look, prepared: &[QuorumPage]) {
        if !bugs::is_active(Bug::ResolveWithoutAlert) {
            self.entries.retain(|_, entry| !entry.page.unsent);
        }
        if self.entries.is_empty() {
            return;
        }
        let led_us = self.led_since_us.map_or(0, |since_us| look.mono_us.saturating_sub(since_us));
        for entry in self.entries.values_mut().filter(|entry| entry.page.resolved_at_us == 0) {
            if !entry.page.disk_full || led_us >= DISK_RECOVERY_US {
                entry.restart(look.wall_us.max(entry.page.fired_at_us + 1));
            }
        }
        // A person may have corrected a receiver.
        for page in prepared {
            if let Some(entry) = self.entries.get_mut(&audience_of(page)) {
                entry.page.spec.clone_from(&page.spec);
            }
        }
    }

    /// Takes the outcome of a message that [`Watch::look`] has returned.
    pub fn on_sent(&mut self, sent: &QuorumPage, outcome: Outcome, mono_us: u64) {
        let audience = audience_of(sent);
        let Some(entry) = self.entries.get_mut(&audience) else { return };
        entry.is_sending = false;
        entry.page.unsent = entry.was_unsent && matches!(outcome, Outcome::NotTaken { .. });
        if entry.page.resolved_at_us != sent.resolved_at_us {
            return;
        }
        match outcome {
            Outcome::Accepted => {
                entry.page.told = true;
                entry.failures = 0;
                entry.due_us = mono_us + REPEAT_US;
            }
            Outcome::Failed { pause_us } | Outcome::NotTaken { pause_us } => {
                let wait_us = REPEAT_US.min(1_000_000 << entry.failures.min(6));
                entry.failures = entry.failures.saturating_add(1);
                entry.due_us = mono_us + wait_us.max(pause_us);
            }
        }
        if sent.resolved_at_us != 0 && (entry.page.told || entry.failures > RESOLVE_ATTEMPTS_MAX) {
            self.entries.remove(&audience);
        }
    }
}
