//! How 0.5.0 finds a prober that has lost its network although its self-check works. This serves
//! the end of an older log (`Rule::Placement`).
//!
//! Such a prober gets no answer from any host, while several unrelated hosts answer another zone. A
//! prober that gets any answer, even an error, has a network: its failures are an outage in its
//! zone.

use std::collections::BTreeSet;
use std::fmt;

use probity_proto::reason::Class;
use probity_proto::v1::*;
use probity_proto::zone;

use crate::alerting::alerts::catalog::PROBER_NAMESPACE;
use crate::checks::assign::{self, SlotSpan};
use crate::checks::zones::record;
use crate::checks::{results, verdict};
use crate::state::{Rule, State};
use crate::{addresses, pair_key};

/// So many hosts with different domains or addresses rarely share a fault.
const SITES_MIN: usize = 3;
/// The good runs of other zones are reported later, so a silence is examined for this many runs.
const EXAMINED_RUNS: u64 = 5;
/// The ticket names this many probes.
const NAMED_MAX: usize = 5;

/// What fails at a prober that gets no answers.
pub(super) struct Unanswered {
    pub(super) since_us: i64,
    checks: usize,
    /// Only those that the readers of the ticket may know.
    probes: BTreeSet<String>,
}

impl fmt::Display for Unanswered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "no host answers it, while {} of its checks work from another zone",
            self.checks
        )?;
        let named: Vec<&str> = self.probes.iter().take(NAMED_MAX).map(String::as_str).collect();
        if !named.is_empty() {
            write!(f, ", such as {}", named.join(", "))?;
        }
        Ok(())
    }
}

fn is_silence(reason: Reason) -> bool {
    use Reason::{
        ConnectTimeout, ConnectUnreachable, DnsServfail, DnsTimeout, IcmpNoReply, IcmpUnreachable,
    };
    matches!(
        reason,
        ConnectTimeout
            | ConnectUnreachable
            | DnsServfail
            | DnsTimeout
            | IcmpNoReply
            | IcmpUnreachable
    )
}

fn is_answer(reason: Reason) -> bool {
    reason.class() != Class::Missed && !is_silence(reason)
}

fn votes<'a>(
    state: &'a State,
    prober: &'a str,
) -> impl Iterator<Item = (&'a AssignmentRecord, &'a VoterRecord)> {
    let open = assign::of_prober(state, prober).filter(|a| a.until_us == 0);
    open.filter_map(|a| Some((a, state.voters.get(&pair_key(&a.check, &a.prober))?)))
}

/// How many of the newest runs in a row have got no answer, and the time of the first of them.
fn silence(a: &AssignmentRecord, voter: &VoterRecord) -> (u64, i64) {
    if voter.extra_results.is_some() {
        let all = results::since(a, voter, 0);
        let newest = all.iter().take_while(|span| is_silence(span.reason));
        return newest.fold((0, voter.last_at_us), |(runs, _), span| (runs + 1, span.first_us()));
    }
    let newest = voter.recent.iter().rev().take_while(|run| is_silence(run.reason()));
    let runs: u64 = newest.map(|run| u64::from(run.count)).sum();
    (runs, voter.last_at_us - (runs.saturating_sub(1) * a.interval_us) as i64)
}

/// Examines a prober that has a vote for "down".
pub(super) fn find(state: &State, prober: &ProberRecord) -> Option<Unanswered> {
    let ran = votes(state, &prober.name).filter(|(_, v)| v.last_reason().class() != Class::Missed);
    let (silent, answered): (Vec<_>, Vec<_>) =
        ran.partition(|(_, voter)| is_silence(voter.last_reason()));
    let mut failing = Vec::from_iter(silent.into_iter().map(|(a, voter)| (a, silence(a, voter).1)));
    failing.sort_by_key(|(_, since_us)| *since_us);
    // The oldest failures can have causes of their own.
    let (middle, most_failed_us) = *failing.get(failing.len() / 2)?;
    // A good run can wait for its report, so each run that is due may still be an answer.
    let may_be_answered = |(a, voter): &(&AssignmentRecord, &VoterRecord)| {
        voter.last_at_us > most_failed_us || a.interval_us <= middle.interval_us
    };
    if answered.iter().any(may_be_answered) {
        return None;
    }
    let answers = answered.iter().map(|(_, voter)| voter.last_at_us);
    let from_us =
        answers.fold(most_failed_us.saturating_sub_unsigned(middle.interval_us), i64::max);
    failing.retain(|(_, since_us)| *since_us >= from_us);
    let since_us = failing.first()?.1;
    failing.retain(|(a, since_us)| works_elsewhere(state, a, zone::of(prober), *since_us));
    let checks: Vec<_> = failing.iter().filter_map(|(a, _)| state.checks.get(&a.check)).collect();
    let targets: Vec<String> = checks.iter().map(|check| addresses::target_of(check)).collect();
    let sites = targets.iter().map(|target| addresses::site(addresses::host_and_port(target).0));
    if BTreeSet::from_iter(sites).len() < SITES_MIN {
        return None;
    }
    let known = checks.iter().filter(|check| check.namespace == PROBER_NAMESPACE);
    Some(Unanswered {
        since_us,
        checks: checks.len(),
        probes: known.map(|check| check.probe.clone()).collect(),
    })
}

fn works_elsewhere(state: &State, a: &AssignmentRecord, zone: &str, since_us: i64) -> bool {
    let others =
        verdict::deciding(state, &a.check).filter(|o| record::zone_of(state, &o.prober) != zone);
    let mut voters =
        others.filter_map(|other| state.voters.get(&pair_key(&a.check, &other.prober)));
    voters.any(|voter| voter.last_reason() == Reason::Good && voter.last_at_us > since_us)
}

/// Whether an unanswered prober has got an answer, or has no check left that could give one.
pub(super) fn has_ended(state: &State, prober: &ProberRecord) -> bool {
    let all = || votes(state, &prober.name).map(|(_, voter)| voter);
    all().any(|voter| is_answer(voter.last_reason()) && voter.last_at_us > prober.sick_since_us)
        || all().all(|voter| voter.bad_streak == 0)
}

/// Has a prober examined whose answers have just ceased or returned. Call this after the vote.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>) {
    if state.follows(Rule::Placement) {
        return;
    }
    let a = span.assignment;
    let is_news = if is_silence(span.reason) {
        let voter = state.voters.get(&pair_key(&a.check, &a.prober));
        voter.is_some_and(|voter| (2..=EXAMINED_RUNS).contains(&silence(a, voter).0))
            && state.checks.get(&a.check).is_some_and(|check| record::all(check).len() > 1)
    } else {
        is_answer(span.reason) && state.probers.get(&a.prober).is_some_and(|p| p.unanswered)
    };
    if is_news {
        state.current.turned.insert(a.check.clone());
    }
}
