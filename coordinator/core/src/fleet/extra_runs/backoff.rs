//! Slows down the extra runs of a zone if they may have reached a rate limit.
//!
//! nginx's `limit_req` returns 503, and so does a service that is down. The run counts either way
//! (rule R20). But if it came soon after a good run, the zone makes its next extra runs one at a
//! time, each after a pause of at most 92 s. The next bad run ends this.
//!
//! The core decides this, and not each prober, because the probers of a zone often share one
//! address. A server then counts their requests together.

use probity_proto::times::SECOND_US;
use probity_proto::v1::*;

use crate::checks::looks;
use crate::checks::zones::record;
use crate::state::{Rule, State};
use crate::{pair_prefix, ranking};

pub(super) const UNAVAILABLE: u32 = 503;
/// The lowest rate of `limit_req` is one request a minute.
pub(super) const LIMIT_US: i64 = 62 * SECOND_US;
/// The checks of one host must not all try again at the same moment.
const JITTER_US: u64 = 30 * SECOND_US as u64;

/// The slower pace of one zone.
pub(super) struct Backoff {
    /// When the zone last ran the check.
    pub(super) since_us: i64,
    pub(super) pause_us: u64,
    /// How many probers of the zone have waited at least as long. The longest wait runs first.
    pub(super) probers_ahead: usize,
}

fn voters_of_zone<'a>(state: &'a State, a: &AssignmentRecord) -> Vec<&'a VoterRecord> {
    let zone = record::zone_of(state, &a.prober);
    let all = state.voters.prefix(&pair_prefix(&a.check));
    all.filter(|voter| record::zone_of(state, &voter.prober) == zone).collect()
}

/// Whether an extra run that is not counted yet begins a backoff.
pub(super) fn begins(state: &State, a: &AssignmentRecord, run: &RunDetail, at_us: i64) -> bool {
    if run.http_status != UNAVAILABLE || !state.follows(Rule::UnavailableCounts) {
        return false;
    }
    let latest = voters_of_zone(state, a).into_iter().max_by_key(|voter| voter.last_at_us);
    latest.is_some_and(|voter| {
        voter.good_streak > 0 && at_us - voter.last_at_us < LIMIT_US && !looks::sees_share(a, voter)
    })
}

/// The active backoff in the zone of `a`, whose vote is `own`.
pub(super) fn find(state: &State, a: &AssignmentRecord, own: &VoterRecord) -> Option<Backoff> {
    let voters = voters_of_zone(state, a);
    let failed = voters.iter().max_by_key(|voter| voter.last_bad_at_us)?;
    let limited_at_us = failed.extra_results.as_ref()?.limited_at_us;
    if limited_at_us == 0 || limited_at_us != failed.last_bad_at_us {
        return None;
    }
    let jitter_us = ranking::score(&a.check, record::zone_of(state, &a.prober)) % JITTER_US;
    Some(Backoff {
        since_us: voters.iter().map(|voter| voter.last_at_us).max()?,
        pause_us: LIMIT_US as u64 + jitter_us,
        probers_ahead: voters.iter().filter(|voter| voter.last_at_us <= own.last_at_us).count(),
    })
}
