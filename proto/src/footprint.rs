//! The footprint of a scenario: what it says that its faults will break.
//!
//! A scenario also names probes and alerts that must stay healthy. Their failures are real, so
//! `notifications` and `budget: exclude` apply only to the footprint.

use std::collections::BTreeSet;

use crate::v1::expectation::Expect;
use crate::v1::*;

/// The fault `network.watch` reports at most this many servers.
pub const CONTACTS_MAX: usize = 128;

/// Whether a kind of fault acts on traffic, so that it has no effect on an idle host.
pub fn needs_traffic(kind: &str) -> bool {
    ["network.", "dns.", "http.", "tls.", "proxy."].iter().any(|family| kind.starts_with(family))
}

/// Something that a scenario expects to fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failing<'a> {
    /// A probe goes down.
    Probe {
        /// The name of the probe.
        name: &'a str,
        /// How long it may still fail after the undo.
        recovers_within_us: u64,
    },
    /// An alert of the SLO or probe with this name fires.
    AlertOf(&'a str),
}

/// Returns what is expected to fail, without the alerts of other systems.
pub fn failing<'a>(
    expect: &'a [Expectation],
    sources: &'a [ExternalSource],
) -> impl Iterator<Item = Failing<'a>> {
    expect.iter().filter_map(|expectation| match expectation.expect.as_ref()? {
        Expect::Verdict(e) if e.verdict() == Verdict::Down || e.recovers_within_us != 0 => {
            Some(Failing::Probe { name: &e.probe, recovers_within_us: e.recovers_within_us })
        }
        Expect::Alert(e) if !e.never && external(sources, &e.alert).is_none() => {
            Some(Failing::AlertOf(e.alert.split_once('/')?.0))
        }
        Expect::Verdict(_)
        | Expect::Alert(_)
        | Expect::Budget(_)
        | Expect::Move(_)
        | Expect::Ready(_)
        | Expect::Promql(_) => None,
    })
}

/// Returns the expectation if it allows an outage of a limited length, as in a failover.
pub fn failover(expectation: &Expectation) -> Option<&VerdictExpectation> {
    let Some(Expect::Verdict(e)) = &expectation.expect else { return None };
    (e.verdict() == Verdict::Up && (e.outage_max_us > 0 || e.within_us > 0)).then_some(e)
}

/// The name in a plan for one turn of a repeated step, such as `cut #2`.
pub fn turn_name(step: &str, turn: u32) -> String {
    format!("{step} #{turn}")
}

/// The name that the scenario has for a step of a plan.
pub fn written_name(step: &str) -> &str {
    step.split_once(" #").map_or(step, |(name, _)| name)
}

/// Returns the expectations with `verdict: any`, which make a scenario an exploration.
pub fn explored(expect: &[Expectation]) -> impl Iterator<Item = &VerdictExpectation> + Clone {
    expect.iter().filter_map(|expectation| match expectation.expect.as_ref()? {
        Expect::Verdict(e) => e.explores.then_some(e),
        Expect::Alert(_)
        | Expect::Budget(_)
        | Expect::Move(_)
        | Expect::Ready(_)
        | Expect::Promql(_) => None,
    })
}

/// Returns the SLOs for which a scenario limits the budget that it spends.
pub fn spending<'a>(
    expect: &'a [Expectation],
    abort_if: &'a [Condition],
) -> impl Iterator<Item = &'a String> {
    let expected = expect.iter().filter_map(|expectation| match expectation.expect.as_ref()? {
        Expect::Budget(e) => Some(&e.slo),
        Expect::Verdict(_)
        | Expect::Alert(_)
        | Expect::Move(_)
        | Expect::Ready(_)
        | Expect::Promql(_) => None,
    });
    expected.chain(abort_if.iter().filter(|c| c.budget_spent_ppm.is_some()).map(|c| &c.slo))
}

/// If `alert` belongs to another system, returns that source and the alert's name in it.
pub fn external<'a>(
    sources: &'a [ExternalSource],
    alert: &'a str,
) -> Option<(&'a ExternalSource, &'a str)> {
    let (source, name) = alert.split_once('/')?;
    Some((sources.iter().find(|known| known.name == source)?, name))
}

/// Returns the names of the alerts in `source` that a scenario refers to.
pub fn alerts_in<'a>(
    source: &str,
    expect: &'a [Expectation],
    conditions: [&'a [Condition]; 2],
) -> BTreeSet<&'a str> {
    let expected = expect.iter().filter_map(|expectation| match expectation.expect.as_ref()? {
        Expect::Alert(e) => Some(&e.alert),
        Expect::Verdict(_)
        | Expect::Budget(_)
        | Expect::Move(_)
        | Expect::Ready(_)
        | Expect::Promql(_) => None,
    });
    let all = expected.chain(conditions.into_iter().flatten().map(|condition| &condition.alert));
    all.filter_map(|alert| alert.strip_prefix(source)?.strip_prefix('/')).collect()
}
