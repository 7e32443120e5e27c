//! Slows down the extra runs of a zone if they may have reached a rate limit.
//!
//! nginx's `limit_req` returns 503, and so does a service that is down. The run counts either way
//! (rule R20). But if it came soon after a good run, the zone makes its next extra runs one at a
//! time, each after a pause of at most 92 s. The next bad run ends this.
//!
//! The core decides this, and not each prober, because the probers of a zone often share one
//! address. A server then counts their requests together.
//!
//! The backoff does not span zones. At a limit that all zones share, one zone succeeds and the next
//! gets 503. A regional outage gives the same results, and its page must not wait.

use probity_proto::times::SECOND_US;
use probity_proto::v1::*;

use crate::checks::assign::SlotSpan;
use crate::checks::zones::record;
use crate::checks::{looks, prober_state, votes};
use crate::state::State;
use crate::{pair_key, pair_prefix, ranking};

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

/// Checks whether a run that has not voted yet begins a backoff: it returned 503 soon after a good
/// run, and one of the two was an extra run. Returns the prober of that extra run.
fn find_cause(state: &State, span: &SlotSpan<'_>, row: &ReportRow) -> Option<String> {
    let a = span.assignment;
    let is_503 = |run: &RunDetail| run.n == span.first_n && run.http_status == UNAVAILABLE;
    if !row.details.iter().any(is_503) {
        return None;
    }
    let latest = voters_of_zone(state, a).into_iter().max_by_key(|voter| voter.last_at_us)?;
    if !prober_state::of(latest).is_passing()
        || span.first_us() - latest.last_at_us >= LIMIT_US
        || looks::sees_share(a, latest)
    {
        return None;
    }
    if span.is_extra() {
        return Some(a.prober.clone());
    }
    let was_extra = latest.extra_results.as_ref()?.planned_at_us < latest.last_at_us;
    was_extra.then(|| latest.prober.clone())
}

/// Adds runs to their prober's vote, and begins a backoff if extra runs may have made them fail.
pub(in crate::fleet) fn vote(state: &mut State, span: &SlotSpan<'_>, row: Option<&ReportRow>) {
    let cause = row.and_then(|row| find_cause(state, span, row));
    votes::on_slots(state, span, row);
    let Some(prober) = cause else { return };
    let voter = state.voters.get_mut(&pair_key(&span.assignment.check, &prober));
    if let Some(results) = voter.and_then(|voter| voter.extra_results.as_mut()) {
        results.limited_at_us = span.first_us();
    }
}

/// The active backoff in the zone of `a`, whose vote is `own`.
pub(super) fn find(state: &State, a: &AssignmentRecord, own: &VoterRecord) -> Option<Backoff> {
    let voters = voters_of_zone(state, a);
    let failed_us = voters.iter().map(|voter| voter.last_bad_at_us).max()?;
    let mut results = voters.iter().filter_map(|voter| voter.extra_results.as_ref());
    if failed_us == 0 || !results.any(|results| results.limited_at_us == failed_us) {
        return None;
    }
    let jitter_us = ranking::score(&a.check, record::zone_of(state, &a.prober)) % JITTER_US;
    Some(Backoff {
        since_us: voters.iter().map(|voter| voter.last_at_us).max()?,
        pause_us: LIMIT_US as u64 + jitter_us,
        probers_ahead: voters.iter().filter(|voter| voter.last_at_us <= own.last_at_us).count(),
    })
}
