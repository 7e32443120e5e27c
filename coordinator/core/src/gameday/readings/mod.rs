//! Reads the present state of probes and alerts for a game day: good, bad or unknown (rule R15).
//!
//! A verdict alone is not evidence, because it outlives the runs that made it. So a reading also
//! needs a quorum of probers whose reports are not overdue.

pub(super) mod external;
pub(super) mod metrics;
pub(super) mod names;

use probity_proto::bugs::{self, Bug};
use probity_proto::reason::Class;
use probity_proto::v1::*;

use metrics::Metric;

use crate::alerting::alerts::named::named;
use crate::checks::zones::evaluation::Evaluation;
use crate::checks::{self, assign, verdict};
use crate::pair_key;
use crate::state::{State, slos};

/// How long after its time-out a run may stay unreported. This covers the election of a leader, and
/// probers of older releases, which report good runs every 10 s.
pub(in crate::gameday) const REPORT_US: i64 = 12 * 1_000_000;

/// The namespace of a game day.
pub(in crate::gameday) fn namespace_of(day: &GameDayRecord) -> &str {
    day.plan.as_ref().map_or("", |plan| &plan.namespace)
}

/// Whether the name of a subject is that of an alert, and not that of a probe.
pub(in crate::gameday) fn is_alert(subject: &str) -> bool {
    subject.contains('/')
}

/// Reads a probe or an alert.
pub(in crate::gameday) fn subject(state: &State, day: &GameDayRecord, name: &str) -> Reading {
    if is_alert(name) { alert(state, day, name) } else { probe(state, namespace_of(day), name) }
}

/// Reads an alert. A silent alert is good only if it exists, and if its probe delivers data.
pub(in crate::gameday) fn alert(state: &State, day: &GameDayRecord, name: &str) -> Reading {
    if let Some(reading) = external::reading(state, day, name) {
        return reading;
    }
    let namespace = namespace_of(day);
    if named(state, namespace, name).iter().any(|a| a.state() == AlertState::Firing) {
        return Reading::Bad;
    }
    let has_data = match Metric::of_subject(state, namespace, name) {
        Some(metric) => is_slo_known(state, namespace, metric.name()),
        None => {
            let probe = names::probe_of_alert(state, namespace, name);
            probe.is_some_and(|probe| is_known(state, namespace, probe))
        }
    };
    if has_data { Reading::Good } else { Reading::Unknown }
}

/// Whether an SLO exists, and its probes and its source deliver data.
pub(in crate::gameday) fn is_slo_known(state: &State, namespace: &str, name: &str) -> bool {
    let has_runs =
        |spec: &SloSpec| spec.probe.is_empty() || is_known(state, namespace, &spec.probe);
    match Metric::of(state, namespace, name) {
        Some(metric) => metric.is_known() && metric.sources().iter().all(|(_, s)| has_runs(s)),
        None => slos::find(state, namespace, name).is_some_and(|(_, spec)| has_runs(spec)),
    }
}

/// Reads a probe: the worst reading of its checks.
pub(in crate::gameday) fn probe(state: &State, namespace: &str, name: &str) -> Reading {
    worst(checks::records_of_probe(state, namespace, name).map(|check| of_check(state, check)))
}

/// Whether a probe has checks, and each of them delivers data.
pub(in crate::gameday) fn is_known(state: &State, namespace: &str, probe: &str) -> bool {
    let mut all = checks::records_of_probe(state, namespace, probe).peekable();
    all.peek().is_some() && all.all(|check| of_check(state, check) != Reading::Unknown)
}

/// Reads a probe from the newest run of each prober, if that run was due at `since_us` or later.
pub(in crate::gameday) fn newest_runs(
    state: &State,
    namespace: &str,
    probe: &str,
    since_us: i64,
) -> Reading {
    worst(checks::records_of_probe(state, namespace, probe).map(|c| newest_of(state, c, since_us)))
}

/// Reads a check, if runs since `since_us` agree with its verdict.
pub(in crate::gameday) fn settled(state: &State, check: &CheckRecord, since_us: i64) -> Reading {
    let reading = of_check(state, check);
    if reading == newest_of(state, check, since_us) { reading } else { Reading::Unknown }
}

fn newest_of(state: &State, check: &CheckRecord, since_us: i64) -> Reading {
    let newest = |a: &AssignmentRecord| {
        let voter = state.voters.get(&pair_key(&a.check, &a.prober));
        match voter.filter(|v| v.last_at_us >= since_us).map(|v| v.last_reason().class()) {
            Some(Class::Good) => Verdict::Up,
            Some(Class::Bad) => Verdict::Down,
            Some(Class::Missed) | None => Verdict::Unknown,
        }
    };
    combine(state, check, newest)
}

/// Whether the working probers have reported all runs of a probe that were due before `until_us`.
pub(in crate::gameday) fn is_reported(
    state: &State,
    namespace: &str,
    probe: &str,
    until_us: i64,
) -> bool {
    assign::of_probe(state, namespace, probe).all(|a| {
        a.prober == assign::JOB
            || !verdict::is_trusted(state, &a.prober)
            || a.next_n >= assign::last_end_n(a)
            || assign::schedule(a).due(a.next_n) >= until_us
    })
}

/// The longest time that a probe needs to follow a change of its target with its verdict.
pub(in crate::gameday) fn lag_us(state: &State, namespace: &str, probe: &str) -> i64 {
    let Some(check) = checks::records_of_probe(state, namespace, probe).next() else { return 0 };
    let rule = verdict::rule(state, &check.check);
    let runs = u64::from(rule.down_after.max(rule.recover_after)) + 1;
    let timeout_us = check.spec.as_ref().map_or(0, CheckSpec::longest_us);
    REPORT_US.saturating_add_unsigned(runs.saturating_mul(check.interval_us) + timeout_us)
}

/// The reading of a probe that has this verdict.
pub(in crate::gameday) fn of_verdict(verdict: Verdict) -> Reading {
    match verdict {
        Verdict::Up => Reading::Good,
        Verdict::Down => Reading::Bad,
        Verdict::Unknown if bugs::is_active(Bug::SilenceIsEvidence) => Reading::Good,
        Verdict::Unknown => Reading::Unknown,
    }
}

/// The word for a probe's reading.
pub(in crate::gameday) fn word(reading: Reading) -> &'static str {
    match reading {
        Reading::Good => "up",
        Reading::Bad => "down",
        Reading::Unknown => "unknown",
    }
}

fn of_check(state: &State, check: &CheckRecord) -> Reading {
    let is_overdue = |a: &AssignmentRecord| {
        assign::schedule(a).due(a.next_n) + a.timeout_us as i64 + REPORT_US < state.now()
    };
    combine(state, check, |a| if is_overdue(a) { Verdict::Unknown } else { check.verdict() })
}

/// Combines one vote for each prober of a check, by the check's quorum. A push check has no
/// probers, and its verdict is always current.
fn combine(
    state: &State,
    check: &CheckRecord,
    vote: impl Fn(&AssignmentRecord) -> Verdict,
) -> Reading {
    if checks::push_spec(check).is_some() {
        return of_verdict(check.verdict());
    }
    let evaluation = Evaluation::of(state, &check.check);
    if evaluation.has_zones() {
        return of_verdict(evaluation.tally(vote));
    }
    let votes: Vec<Verdict> = verdict::counting(state, &check.check)
        // As for the verdict, the others decide without a sick prober.
        .filter(|a| !is_sick(state, &a.prober))
        .map(|a| if verdict::is_trusted(state, &a.prober) { vote(a) } else { Verdict::Unknown })
        .collect();
    of_verdict(verdict::from_votes(verdict::rule(state, &check.check).quorum, &votes))
}

fn is_sick(state: &State, prober: &str) -> bool {
    state.probers.get(prober).is_some_and(|prober| prober.sick)
}

fn worst(readings: impl Iterator<Item = Reading>) -> Reading {
    let rank = |reading: &Reading| match reading {
        Reading::Good => 0,
        Reading::Unknown => 1,
        Reading::Bad => 2,
    };
    readings.max_by_key(rank).unwrap_or(Reading::Unknown)
}
