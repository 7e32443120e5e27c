//! The life of one notification: its stages, and the transitions between them.
//!
//! A row stores its stage as flags, which stored data and the members of the last release share.
//! The outbox and the groups read it through [`Stage::of`], and change it through `Transition`.
//! Attempts and their errors belong to `undelivered.rs`.

use probity_proto::v1::*;

/// What a receiver is to learn about an episode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Nothing has been sent: the row waits for a hold to end, or for its group.
    Waiting,
    /// The receiver gets the alert, or has it.
    Firing,
    /// A hold began before the receiver confirmed the alert, which it may have all the same.
    Held,
    /// The alert has ended, but a pager or a webhook must accept it before its resolve.
    FiringLate,
    /// The resolve waits for the rest of the outage.
    ResolveWaits,
    /// The receiver gets the resolve.
    Resolving,
    /// The receiver has the resolve.
    Resolved,
    /// The alert has ended, and the receiver needs no message about that.
    Dropped,
}

impl Stage {
    /// The stage of a row.
    pub fn of(row: &OutboxRecord) -> Stage {
        match (row.resolved, row.suppressed, row.offered) {
            (false, true, false) => Stage::Waiting,
            (false, true, true) => Stage::Held,
            (false, false, _) if row.resolve_follows => Stage::FiringLate,
            (false, false, _) => Stage::Firing,
            (true, true, false) => Stage::Dropped,
            (true, _, _) if row.delivered_revision == row.revision => Stage::Resolved,
            (true, true, true) => Stage::ResolveWaits,
            (true, false, _) => Stage::Resolving,
        }
    }

    /// Whether the receiver may have the alert, and no resolve is queued.
    pub fn is_live(self) -> bool {
        matches!(self, Stage::Firing | Stage::Held | Stage::FiringLate)
    }

    /// Whether the alert has ended for this receiver.
    pub fn has_ended(self) -> bool {
        !matches!(self, Stage::Waiting | Stage::Firing | Stage::Held)
    }

    /// Whether the receiver has yet to accept the resolve.
    pub fn owes_resolve(self) -> bool {
        matches!(self, Stage::ResolveWaits | Stage::Resolving)
    }
}

/// A change of a row's stage, or of the message that is due in it.
pub(crate) enum Transition {
    /// `Waiting` or `Held` to `Firing`.
    Release,
    /// `Firing` to `Held`, or `Resolving` to `ResolveWaits`.
    Hold,
    /// The receiver has accepted the row, so a hold that began meanwhile has no effect.
    Accept,
    /// The delivered message of this other row stands for the row too.
    Cover(Box<OutboxRecord>),
    /// A further message about an alert that the receiver knows.
    Notify(Notice),
    /// That message is outdated before it has arrived.
    WithdrawNotice,
    /// To `Waiting`, because nobody looks at its key any more.
    TakeBack,
    /// `Firing` to `FiringLate`.
    EndUnconfirmed,
    /// `Waiting` to `Dropped`, and the live stages to `Resolving`.
    End,
    /// To `Dropped`, because the row of a newer episode takes over.
    HandOver,
    /// `ResolveWaits` to `Resolving`.
    ReleaseResolve,
}

impl Transition {
    pub(crate) fn apply(self, row: &mut OutboxRecord, now: i64) {
        match self {
            Transition::Release => {
                row.suppressed = false;
                row.offered = true;
                row.attempts = 0;
                row.next_attempt_at_us = now;
            }
            Transition::Hold => row.suppressed = true,
            Transition::Accept => row.suppressed = false,
            Transition::Cover(by) => cover(row, *by),
            Transition::Notify(notice) => {
                revise(row, notice, now);
                row.next_attempt_at_us = now;
            }
            Transition::WithdrawNotice => {
                row.delivered_revision = row.revision;
                stop_attempts(row);
            }
            Transition::TakeBack => take_back(row, now),
            Transition::EndUnconfirmed => row.resolve_follows = true,
            Transition::End => {
                if Stage::of(row) != Stage::Waiting {
                    Transition::ReleaseResolve.apply(row, now);
                }
                revise(row, Notice::State, now);
                row.resolved = true;
                row.resolve_follows = false;
                row.given_up = false;
            }
            Transition::HandOver => {
                row.suppressed = true;
                row.offered = false;
                row.resolved = false;
                Transition::End.apply(row, now);
                stop_attempts(row);
            }
            Transition::ReleaseResolve => {
                row.suppressed = false;
                row.next_attempt_at_us = now;
            }
        }
    }
}

fn revise(row: &mut OutboxRecord, notice: Notice, now: i64) {
    row.notice = notice as i32;
    row.noticed_at_us = now;
    row.revision += 1;
    row.attempts = 0;
}

fn stop_attempts(row: &mut OutboxRecord) {
    row.attempts = 0;
    row.next_attempt_at_us = 0;
    row.undelivered_since_us = 0;
    row.given_up = false;
}

fn take_back(row: &mut OutboxRecord, now: i64) {
    revise(row, Notice::State, now);
    stop_attempts(row);
    row.suppressed = true;
    row.offered = false;
    row.covered = false;
    row.is_loss_reported = false;
    row.group = 0;
    row.delivered_revision = 0;
    row.first_delivered_at_us = 0;
}

fn cover(row: &mut OutboxRecord, by: OutboxRecord) {
    row.covered = true;
    row.offered = true;
    row.suppressed = false;
    row.group = by.group;
    row.group_labels = by.group_labels;
    row.group_cluster_id = by.group_cluster_id;
    row.key_episode = by.key_episode;
    row.next_attempt_at_us = 0;
    row.delivered_revision = row.revision;
    if !row.resolved {
        row.first_delivered_at_us = by.first_delivered_at_us;
    }
    row.delivered_at_us = by.delivered_at_us;
    row.last_status = by.last_status;
}
