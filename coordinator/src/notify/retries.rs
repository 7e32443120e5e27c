//! Decides when a notification is sent again: after a failure, after a partial success, and for a
//! receiver that forgets alerts.

use std::time::Duration;

use probity_proto::v1::{EpisodeRecord, OutboxRecord};

use super::failure::Failure;
use super::receivers::{Accepted, Habits};

const SECOND_US: i64 = 1_000_000;
/// Interval at which an alert is resent to Alertmanager. Each send sets a firing alert's `endsAt`
/// to 5 minutes later. Alertmanager resolves an alert that is not resent by then.
const RESEND_US: i64 = 60 * SECOND_US;
/// How long a resolved alert keeps being resent to Alertmanager, in case one of its replicas was
/// unreachable.
const RESEND_RESOLVED_FOR_US: i64 = 300 * SECOND_US;
/// If only some Alertmanager replicas accepted an alert, it is sent again after this long.
const RETRY_REPLICA_US: i64 = 15 * SECOND_US;
/// The longest pause that a receiver can ask for. A wrong `Retry-After` must not stop its
/// notifications for days.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);
/// How long the leader keeps trying to notify a receiver that an alert has ended.
const RESOLVE_FOR_US: i64 = 3 * 24 * 3_600 * SECOND_US;
/// Maximum delay between attempts. The delay doubles up to this value.
const RETRY_MAX_US: i64 = 60 * SECOND_US;
/// How long the leader keeps trying a recipient that defers a mail which others have got.
const DEFERRED_FOR_US: i64 = 24 * 3_600 * SECOND_US;

/// A chat gets this many retries, within 15 s, before an error counts as final.
const QUICK_RETRIES: u32 = 4;
/// The longest pause after a chat's final error, while the alert is open and after its end.
/// Pushover and Discord block an address that sends many rejected requests.
const REFUSED_OPEN_US: i64 = 300 * SECOND_US;
const REFUSED_ENDED_US: i64 = 3_600 * SECOND_US;

/// The pause that a receiver has asked for.
pub(super) fn asked_pause(failure: &Failure) -> Duration {
    failure.retry_after.unwrap_or_default().min(RETRY_AFTER_MAX)
}

/// When to retry a notification that failed. Returns `None` if its alert ended so long ago that the
/// receiver no longer needs it.
pub(super) fn after_failure(
    (row, episode): (&OutboxRecord, &EpisodeRecord),
    failure: &Failure,
    now_us: i64,
) -> Option<i64> {
    let since = episode.resolved_at_us.max(row.undelivered_since_us);
    if row.resolved && since != 0 && now_us - since > RESOLVE_FOR_US {
        return None;
    }
    let wait = (SECOND_US << row.attempts.min(6)).min(RETRY_MAX_US);
    Some(now_us + wait.max(asked_pause(failure).as_micros() as i64))
}

/// Whether a chat's error has outlasted the quick retries. A proxy can return any status while the
/// chat restarts: Traefik returns 404.
pub(super) fn is_lasting(row: &OutboxRecord) -> bool {
    row.attempts >= QUICK_RETRIES
}

/// When to try a chat again after a final error. A person can repair it there, unseen by Probity.
pub(super) fn after_refusal(
    (row, episode): (&OutboxRecord, &EpisodeRecord),
    failure: &Failure,
    now_us: i64,
) -> Option<i64> {
    let wait_max = if row.resolved { REFUSED_ENDED_US } else { REFUSED_OPEN_US };
    let wait = (SECOND_US << row.attempts.min(12)).min(wait_max);
    Some(after_failure((row, episode), failure, now_us)?.max(now_us + wait))
}

/// When to try the recipients again that have deferred a mail since `since_us`.
pub(super) fn after_deferral(since_us: i64, now_us: i64) -> Option<i64> {
    let waited = now_us - since_us;
    (waited < DEFERRED_FOR_US).then(|| now_us + waited.clamp(2 * SECOND_US, RETRY_MAX_US))
}

/// When to resend a notification that the receiver has accepted.
pub(super) fn refresh(
    habits: Habits,
    episode: &EpisodeRecord,
    accepted: &Accepted,
    now_us: i64,
) -> Option<i64> {
    let resolved_at = episode.resolved_at_us;
    // Alertmanager ignores an end that is even a moment ahead of its clock.
    let has_just_ended = resolved_at != 0 && now_us - resolved_at < RETRY_REPLICA_US;
    let wait = if accepted.partial_error.is_some() || has_just_ended {
        RETRY_REPLICA_US
    } else {
        RESEND_US
    };
    (habits.needs_refresh && (resolved_at == 0 || now_us < resolved_at + RESEND_RESOLVED_FOR_US))
        .then_some(now_us + wait)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejecting_chat_is_retried_quickly_and_then_rarely() {
        for (attempts, is_final, seconds) in
            [(0, false, 1), (3, false, 8), (4, true, 16), (50, true, 300)]
        {
            let row = OutboxRecord { attempts, ..OutboxRecord::default() };

            let next_us = after_refusal((&row, &EpisodeRecord::default()), &Failure::default(), 0);

            assert_eq!(is_lasting(&row), is_final, "{attempts}");
            assert_eq!(next_us, Some(seconds * SECOND_US), "{attempts}");
        }
    }
}
