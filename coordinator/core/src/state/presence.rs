//! Tells whether a prober may get or keep checks. Also computes
//! the deadlines at which a prober's status changes without a command. [`crate::fleet`] acts on
//! these deadlines.

use probity_proto::v1::ProberRecord;

/// How long a prober must be silent before an alert fires. A reboot takes less time.
const SILENT_ALERT_AFTER_US: i64 = 600 * 1_000_000;
/// How long a prober must be absent before its record is deleted. This keeps the records of
/// short-lived probers from piling up. A record stays longer if some of the prober's slots are not
/// accounted for yet, or if its whole zone is silent.
pub(crate) const FORGET_AFTER_US: i64 = 7 * 24 * 3_600 * 1_000_000;
/// The cluster counts how often each prober drops out and comes back ("flaps"). That count is reset
/// to zero if the prober stays alive this long.
pub(crate) const FLAPS_RESET_US: i64 = 600 * 1_000_000;
/// An overload is over after this long without a new period of missed runs.
const RELIEF_US: i64 = 600 * 1_000_000;
/// A special value of `kept_until_us`: the absent prober keeps its checks without a deadline. All
/// probers get this value when the whole fleet is down, because no prober could take the checks
/// over. When the first prober comes back, the others get a real deadline.
pub(crate) const UNTIL_ANY_RETURNS: i64 = i64::MAX;

/// Whether the prober may be given checks at `now`.
pub(crate) fn eligible(prober: &ProberRecord, now: i64) -> bool {
    prober.alive && prober.eligible_at_us <= now
}

/// Whether the prober is absent, but still has a grace period in which its checks do not move away.
/// Probers get this period after the whole fleet was down, so that they have time to come back.
pub(crate) fn keeps_checks(prober: &ProberRecord, now: i64) -> bool {
    !prober.alive && prober.kept_until_us > now
}

/// Returns the times at which something changes for a prober without any new input.
///
/// A live prober has at most two such times: when checks may be assigned to it, and when its
/// connection counts as stable. An absent prober has up to four:
///
/// - when its zone has been silent for a minute
/// - when its checks move to other probers
/// - when an alert about its absence fires
/// - when its record is deleted
///
/// Both can also have a time at which their overload is over.
pub(crate) fn change_times(prober: &ProberRecord) -> impl Iterator<Item = i64> {
    let eligible = prober.alive.then_some(prober.eligible_at_us);
    let kept = (!prober.alive && prober.kept_until_us != UNTIL_ANY_RETURNS)
        .then_some(prober.kept_until_us);
    let absent = (!prober.alive).then(|| [silent_alert_at(prober), forget_at(prober)]);
    let awaited = (!prober.alive).then_some(prober.awaited_until_us);
    eligible
        .into_iter()
        .chain(stable_at(prober))
        .chain(relieved_at(prober))
        .chain(kept)
        .chain(awaited)
        .chain(absent.into_iter().flatten())
        .filter(|at| *at > 0)
}

pub(crate) fn silent_alert_at(prober: &ProberRecord) -> i64 {
    prober.since_us.saturating_add(SILENT_ALERT_AFTER_US)
}

pub(crate) fn forget_at(prober: &ProberRecord) -> i64 {
    prober.forget_at_us.max(prober.since_us.saturating_add(FORGET_AFTER_US))
}

/// When a prober that has reconnected stops counting as flapping.
pub(crate) fn stable_at(prober: &ProberRecord) -> Option<i64> {
    if !prober.alive || prober.reconnects == 0 {
        return None;
    }
    Some(prober.since_us.saturating_add(FLAPS_RESET_US))
}

/// When a prober stops counting as overloaded.
pub(crate) fn relieved_at(prober: &ProberRecord) -> Option<i64> {
    Some(prober.overload.as_ref()?.period_at_us.saturating_add(RELIEF_US))
}
