//! Gathers the evidence that a target is failing, for the person who receives the alert.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::reason::Class;
use probity_proto::times::{duration, moment};
use probity_proto::units;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;
use prost::Message;

use super::evidence::{self, Subject};
use crate::alerting::AlertText;
use crate::alerting::context::{self, Beginning, Context};
use crate::alerting::slo_alerts::description::{common_reasons, seen_from};
use crate::alerting::text::Evidence;
use crate::checks::assign;
use crate::pair_key;
use crate::state::State;

/// Builds the text of an alert that fires for the target of `subject`. `rule` is the name of the
/// alert rule, and `condition` is its condition.
pub(super) fn describe(
    state: &State,
    subject: &Subject<'_>,
    rule: &str,
    condition: &Condition,
    failing_since_us: i64,
) -> AlertText {
    let name = &subject.name;
    let target = match name.target {
        "" => name.probe.to_owned(),
        target => format!("{} ({target})", name.probe),
    };
    let mut evidence = match condition {
        Condition::DownForUs(_) => down(state, subject.check, &target, failing_since_us),
        Condition::CertificateExpiresWithinUs(_) => certificate(state, subject.check, &target),
        Condition::SlowerThan(slow) => slower(state, subject.check, &target, slow),
    };
    if evidence.next_step.is_empty() {
        evidence.next_step =
            format!("`probity describe probe {} -n {}` shows the runs", name.probe, name.namespace);
    }
    let about = context::Subject {
        namespace: name.namespace,
        service: "",
        source: &subject.source,
        probe: name.probe,
        rule,
    };
    let since_us = if evidence.since_us == 0 { state.now() } else { evidence.since_us };
    let beginning = Beginning { from_us: since_us, to_us: since_us };
    evidence.context = Context::around(state, about, beginning);
    evidence.text(state.now())
}

fn down(state: &State, check: &str, target: &str, since_us: i64) -> Evidence {
    let (mut probers, mut reasons) = (BTreeSet::new(), BTreeMap::new());
    let (mut failed, mut message, mut trace_id) = (0u64, String::new(), String::new());
    for (a, voter) in evidence::probers_down(state, check) {
        probers.insert(a.prober.clone());
        *reasons.entry(voter.last_reason).or_default() += 1;
        failed += u64::from(voter.bad_streak);
        let details = voter.details.iter().filter_map(|d| RunDetail::decode(&d[..]).ok());
        for run in details.filter(|run| run.reason().class() == Class::Bad) {
            for (newest, text) in [(&mut message, run.message), (&mut trace_id, run.trace_id)] {
                if !text.is_empty() {
                    *newest = text;
                }
            }
        }
    }
    let why = common_reasons(&reasons);
    let details = if message.is_empty() { String::new() } else { format!("; {message}") };
    Evidence {
        problem: format!("{target} is down"),
        outlook: format!("each run fails, {failed} so far{details}"),
        since_us,
        seen_from: seen_from(state, &probers, assigned(state, check)),
        why,
        trace_id,
        ..Evidence::default()
    }
}

fn certificate(state: &State, check: &str, target: &str) -> Evidence {
    let now = state.now();
    let expires_us = evidence::certificate_expires_us(state, check).unwrap_or(now);
    let left_us = expires_us - now;
    let (problem, outlook) = if left_us > 0 {
        (
            format!("the certificate of {target} expires in {}", duration(left_us as u64)),
            format!("clients reject the connection after {}", moment(expires_us, now)),
        )
    } else {
        (
            format!("the certificate of {target} has expired"),
            format!("clients have been rejecting it since {}", moment(expires_us, now)),
        )
    };
    let next_step = "renew the certificate, and let the server load it; this alert ends when the \
                     probers see the new one"
        .to_owned();
    Evidence { problem, outlook, next_step, ..Evidence::default() }
}

fn slower(state: &State, check: &str, target: &str, slow: &SlowerThan) -> Evidence {
    let counted = evidence::count_slow(state, check, slow);
    let percent = (counted.slow * 100 / counted.all.max(1)).clamp(1, 100);
    let (limit, window) = (duration(slow.limit_us), duration(slow.window_us));
    let allowed = 100_000u64.saturating_sub(u64::from(slow.percentile_milli));
    let allowed = units::decimal(allowed, 1_000);
    let saw_slow_runs = |a: &AssignmentRecord| {
        // A run that exceeds this limit also exceeds all lower ones.
        let limit = a.thresholds_us.iter().position(|limit| *limit == slow.limit_us);
        let voter = state.voters.get(&pair_key(check, &a.prober));
        limit.zip(voter).is_some_and(|(limit, voter)| {
            voter.recent.iter().any(|run| run.slower_than as usize > limit)
        })
    };
    let open = assign::of_check(state, check).filter(|a| a.until_us == 0);
    let probers = open.filter(|a| saw_slow_runs(a)).map(|a| a.prober.clone()).collect();
    Evidence {
        problem: format!("{target} is slow"),
        extent: format!("{percent} % of the runs in the last {window} took longer than {limit}"),
        outlook: format!("{} of {} runs; {allowed} % are allowed", counted.slow, counted.all),
        since_us: evidence::slow_since_us(state, check, slow).unwrap_or(0),
        seen_from: seen_from(state, &probers, assigned(state, check)),
        ..Evidence::default()
    }
}

/// How many probers run a check.
fn assigned(state: &State, check: &str) -> usize {
    assign::of_check(state, check).filter(|a| a.until_us == 0).count()
}
