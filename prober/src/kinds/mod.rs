//! Runs probes. [`run`] handles what all kinds have in common: time-outs, retries, address
//! families, inversion, phase limits and secrets in results. Each kind implements
//! `Runnable` in its own file or folder.

pub(crate) mod dns;
pub(crate) mod domain;
pub(crate) mod grpc;
pub(crate) mod http;
pub(crate) mod icmp;
mod push;
mod runnable;
mod runner;
mod span_attributes;
mod tcp;
mod udp;
pub(crate) mod websocket;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use probity_otel::SpanIds;
use probity_proto::certificates::{first_expiry_s, most_urgent};
use probity_proto::reason::Class;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::{AddressFamily, CheckKind, CheckSpec, NetOptions, Reason};
use probity_rpc::redact::Redactor;
use probity_server::panics;
pub use probity_session::Phase;
use tokio::time::Instant;

use crate::run::memory::{admit_run, describe_run_limit};
pub use crate::run::memory::{is_memory_scarce, runs_max};
use crate::run::pool::Holder;
use crate::run::stalls::Stalls;
use crate::run::{Attempt, Failure, Procedure, TARGET, oddities, outcome_rules};
pub use crate::run::{ContextConfig, Hop, ProbeContext, RunInfo, RunResult};
use crate::telemetry::trace::{self, KindSpan};
use crate::tls::{Effects, Fallback};
pub(crate) use runnable::{Protocol, Runnable};

/// Returns the options of a kind, borrowed in the same way as the kind.
macro_rules! options_of {
    ($kind:expr) => {
        match $kind {
            Kind::Http(check) => check,
            Kind::Tcp(check) => check,
            Kind::Dns(check) => check,
            Kind::Icmp(check) => check,
            Kind::Tls(check) => check,
            Kind::Udp(check) => check,
            Kind::Grpc(check) => check,
            Kind::Websocket(check) => check,
            Kind::Push(check) => check,
            Kind::Command(check) => check,
            Kind::Browser(check) => check,
            Kind::Domain(check) => check,
        }
    };
}

/// How this prober runs, traces and drills a check.
pub(crate) fn runnable(kind: &Kind) -> &dyn Runnable {
    options_of!(kind)
}

/// Like [`runnable()`], for the copy of a check that a drill adapts.
pub(crate) fn runnable_mut(kind: &mut Kind) -> &mut dyn Runnable {
    options_of!(kind)
}

/// Like [`run`], for other crates. Boxing the future keeps those crates from compiling the code of
/// all probe kinds again.
pub fn run_boxed<'a>(
    context: &'a ProbeContext,
    spec: &'a CheckSpec,
    info: &'a RunInfo<'_>,
) -> BoxFuture<'a, RunResult> {
    Box::pin(run(context, spec, info))
}

/// Runs a check once, with its retries and within its time-out.
pub async fn run(context: &ProbeContext, spec: &CheckSpec, info: &RunInfo<'_>) -> RunResult {
    run_with(context, spec, info, None).await
}

/// Like [`run`]. A `procedure` does the work of each attempt, in place of the check's kind.
pub(crate) async fn run_with(
    context: &ProbeContext,
    spec: &CheckSpec,
    info: &RunInfo<'_>,
    procedure: Option<&dyn Procedure>,
) -> RunResult {
    let ids = trace::root_ids();
    let sampling = context.sampler.as_ref().map(|s| (s, s.decide(spec, info, ids.trace)));
    let holder = Holder::of_check(info.check);
    let mut scope = RunScope {
        check: info.check,
        written: spec,
        holder: &holder,
        hidden: info.hidden,
        span: (ids, sampling.is_some_and(|(_, decision)| decision.is_sampled)),
        procedure,
    };
    let admission = admit_run(&context.runs, &holder);
    let mut result = if admission.is_ok() {
        tokio::select! {
            biased;
            result = attempt_with_retries(context, spec, info, &mut scope) => result,
            result = wait_for_eviction(&holder) => result,
        }
    } else {
        overloaded(describe_run_limit(&context.runs))
    };
    result.attempts = result.failed.len() as u32 + 1;
    result.trace_id = ids.trace;
    result.span_id = ids.span;
    result.sampled = scope.span.1;
    if let Some((sampler, decision)) = sampling {
        sampler.record(decision, result.reason.class());
    }
    trace_path(context, spec, info, &mut result).await;
    trace::export(context, spec, info, &result, ids, describe_span);
    result
}

async fn attempt_with_retries(
    context: &ProbeContext,
    spec: &CheckSpec,
    info: &RunInfo<'_>,
    scope: &mut RunScope<'_>,
) -> RunResult {
    if let Some(task) = runner::Task::of(spec) {
        return Box::pin(runner::run(context, spec, task, info, scope.span)).await;
    }
    let start = Instant::now();
    let deadline = start + Duration::from_micros(spec.timeout_us);
    let mut failed: Vec<RunResult> = Vec::new();
    loop {
        let now = Instant::now();
        let until = match spec.attempt_timeout_us {
            0 => deadline,
            us => deadline.min(now + Duration::from_micros(us)),
        };
        let mut result = attempt_families(context, spec, *scope, until).await;
        result.offset = now - start;
        result.add_packets(failed.last_mut().and_then(|before| before.packets.take()));
        let over = failed.len() >= spec.retries as usize || Instant::now() >= deadline;
        if over || result.reason.class() != Class::Bad {
            result.failed = failed;
            return result;
        }
        failed.push(result);
        // A retry is likely to fail too, so the target should record it.
        scope.span.1 = context.sampler.is_some();
    }
}

async fn wait_for_eviction(holder: &Holder) -> RunResult {
    holder.evicted().await;
    overloaded("cancelled: this prober is full, and this namespace uses most of it".to_owned())
}

fn overloaded(message: String) -> RunResult {
    RunResult { reason: Reason::Overloaded, message, ..RunResult::default() }
}

/// Makes one attempt for a second look. It is not a run, so no metric counts it.
pub(crate) fn attempt_for_look<'a>(
    context: &'a ProbeContext,
    spec: &'a CheckSpec,
    (check, written): (&'a str, &'a CheckSpec),
    (span, deadline): (SpanIds, Instant),
) -> BoxFuture<'a, RunResult> {
    Box::pin(async move {
        let holder = Holder::of_check(check);
        let scope = RunScope {
            check,
            written,
            holder: &holder,
            hidden: None,
            span: (span, true),
            procedure: None,
        };
        tokio::select! {
            biased;
            result = attempt_families(context, spec, scope, deadline) => result,
            result = wait_for_eviction(&holder) => result,
        }
    })
}

/// Traces the network path to the target of an ICMP check that has just turned bad. The time for
/// this is not part of the run's duration.
async fn trace_path(
    context: &ProbeContext,
    spec: &CheckSpec,
    info: &RunInfo<'_>,
    result: &mut RunResult,
) {
    let Some(Kind::Icmp(check)) = spec.kind.as_ref().and_then(|k| k.kind.as_ref()) else { return };
    if check.trace.as_ref().is_none_or(|t| t.alone) {
        return;
    }
    let bad = result.reason.class() == Class::Bad;
    if context.bad_checks.turned(info.check, bad) {
        let default = NetOptions::default();
        let net = spec.net.as_deref().unwrap_or(&default);
        let path = Box::pin(icmp::path_of_bad(context, net, check, &result.peer));
        result.path = panics::contain(TARGET, path).await.unwrap_or_default();
    }
    if !result.path.is_empty() {
        result.facts.push(("icmp.path", icmp::path_text(&result.path)));
    }
}

/// Values that all attempts of a run share.
#[derive(Clone, Copy)]
struct RunScope<'r> {
    check: &'r str,
    /// The check without the addresses that a second look adds to its `hosts`.
    written: &'r CheckSpec,
    holder: &'r Arc<Holder>,
    hidden: Option<&'r Redactor>,
    span: (SpanIds, bool),
    procedure: Option<&'r dyn Procedure>,
}

/// Tests the target once, without retries. If the probe asks for both IPv6 and IPv4, this function
/// tests each of them and combines the results. IPv6 goes first, and may use half of the remaining
/// time.
async fn attempt_families(
    context: &ProbeContext,
    spec: &CheckSpec,
    scope: RunScope<'_>,
    deadline: Instant,
) -> RunResult {
    let family = spec.net.as_deref().map_or(AddressFamily::Any, NetOptions::family);
    if family != AddressFamily::Both {
        return attempt(context, spec, scope, family, deadline).await;
    }
    let now = Instant::now();
    let v6 = attempt(context, spec, scope, AddressFamily::V6, now + (deadline - now) / 2).await;
    let v4 = attempt(context, spec, scope, AddressFamily::V4, deadline).await;
    combine_families(v6, v4)
}

/// Merges the results of the IPv6 test and the IPv4 test. The merged result is good only if both
/// results are good. Its list of timed phases has the IPv6 phases first, then the IPv4 phases.
fn combine_families(mut v6: RunResult, mut v4: RunResult) -> RunResult {
    let before_us = v6.duration.as_micros() as u64;
    let mut phases = std::mem::take(&mut v6.phases);
    v4.failed_phase = v4.failed_phase.map(|place| phases.len() + place);
    phases.extend(v4.phases.drain(..).map(|p| Phase { start_us: p.start_us + before_us, ..p }));
    let duration = v6.duration + v4.duration;
    for (result, family) in [(&mut v6, "IPv6"), (&mut v4, "IPv4")] {
        if !result.message.is_empty() {
            result.message = format!("{family}: {}", result.message);
        }
    }
    v6.trail.is_v6_half = true;
    let found = &v6.oddities | &v4.oddities;
    let certificates = most_urgent(&[&v6.certificates[..], &v4.certificates].concat());
    let certificate_expires_s = first_expiry_s(&certificates);
    let (mut deciding, other) = if v6.reason != Reason::Good { (v6, v4) } else { (v4, v6) };
    deciding.add_packets(other.packets);
    oddities::set_fact(&mut deciding.facts, &found);
    RunResult { phases, duration, oddities: found, certificate_expires_s, certificates, ..deciding }
}

async fn attempt(
    context: &ProbeContext,
    spec: &CheckSpec,
    scope: RunScope<'_>,
    family: AddressFamily,
    deadline: Instant,
) -> RunResult {
    let default = NetOptions::default();
    let net = spec.net.as_deref().unwrap_or(&default);
    let start = Instant::now();
    let mut attempt = Attempt::new(context, net, deadline, scope.span);
    attempt.namespace = &scope.holder.namespace;
    attempt.holder = scope.holder.clone();
    attempt.secrets = &spec.secrets;
    attempt.written = Some(scope.written);
    attempt.family = family;
    attempt.fallback = Fallback::new(scope.check);
    if let Some(hidden) = scope.hidden {
        attempt.hidden = hidden.clone();
    }
    let mut stalls = Stalls::begin(attempt.own_work.clone());
    let kind = spec.kind.as_ref().and_then(|k| k.kind.as_ref());
    let work = run_kind(&mut attempt, kind, scope.procedure, &spec.fail_on);
    let mut outcome = match stalls.watch(deadline, work).await {
        Some(outcome) => outcome,
        None => Err(attempt
            .overloaded_by_waiting()
            .unwrap_or_else(|| timed_out(&attempt, spec, deadline - start))),
    };
    attempt.abandon_tries(&mut outcome);
    let timed = attempt.phases.finish();
    let answered = attempt.known("dns.response_code").is_some();
    // Check for stalls before inverting the result: a time-out that this host caused does not show
    // that the target is unreachable.
    let outcome = outcome_rules::apply_invert(
        spec.invert,
        &attempt.peer,
        kind.is_some_and(|kind| runnable(kind).uses_datagrams()),
        answered,
        stalls.excuse_failure(outcome),
    )
    .and_then(|()| {
        stalls.excuse_failure(outcome_rules::check_phase_limits(&spec.limits, timed.0, &timed.1))
    });
    let mut result = attempt.result(outcome, timed);
    result.failed_phase = trace::failed_phase(&spec.limits, &result);
    result
}

/// Runs a probe of one kind. If the probe succeeds, an oddity in `fail_on` still fails it.
async fn run_kind(
    attempt: &mut Attempt<'_>,
    kind: Option<&Kind>,
    procedure: Option<&dyn Procedure>,
    fail_on: &[String],
) -> Result<(), Failure> {
    oddities::check_known(fail_on)?;
    let mut tries =
        attempt.begin_tries(kind.map_or(Effects::None, |kind| runnable(kind).effects()));
    loop {
        let outcome = match procedure {
            Some(procedure) => panics::contain(TARGET, procedure.run(attempt)).await?,
            None => panics::contain(TARGET, try_kind(attempt, kind)).await?,
        };
        if outcome.is_err() {
            attempt.own_work.check_tasks()?;
        }
        if let Some(outcome) = tries.conclude(attempt, outcome) {
            return outcome.and_then(|()| oddities::apply_fail_on(fail_on, &attempt.oddities));
        }
    }
}

/// Runs one try of an attempt. Each kind boxes its own future. Otherwise, every run would need the
/// memory of the largest kind, and moving it would cost more.
pub(crate) async fn try_kind(
    attempt: &mut Attempt<'_>,
    kind: Option<&Kind>,
) -> Result<(), Failure> {
    runnable(kind.ok_or_else(Failure::unsupported_kind)?).run(attempt).await
}

/// What the kind of a check adds to the root span of its run.
pub(crate) fn describe_span(kind: &CheckKind) -> KindSpan {
    kind.kind.as_ref().map(|kind| runnable(kind).span()).unwrap_or_default()
}

/// Builds the failure for an attempt that timed out. `whole` is the total time that the attempt was
/// given.
fn timed_out(attempt: &Attempt<'_>, spec: &CheckSpec, whole: Duration) -> Failure {
    let (reason, phase) = attempt.phases.timeout();
    let whole_us = whole.as_micros() as u64;
    // Show the time-out that the probe sets, although the measured time can differ a little on a
    // busy host.
    let asked = [spec.timeout_us, spec.attempt_timeout_us]
        .into_iter()
        .find(|us| us.abs_diff(whole_us) <= us / 10)
        .unwrap_or(whole_us);
    if let Some(sent) = attempt.known(tcp::UNMATCHED) {
        let asked = probity_proto::units::format_duration(asked);
        return Failure::new(reason, format!("no match within {asked}: the server sent {sent:?}"));
    }
    let over_quic = reason == Reason::ConnectTimeout
        && attempt.facts.contains(&("network.transport", "quic".to_owned()));
    let hint = if over_quic {
        " (QUIC: UDP may be blocked on the path, or the server does not support QUIC)"
    } else {
        ""
    };
    Failure::new(
        reason,
        format!(
            "no response within {} in {phase}{hint}",
            probity_proto::units::format_duration(asked)
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_phase_belongs_to_the_family_that_failed() {
        let phases = vec![Phase { name: "connect", start_us: 0, duration_us: 1 }];
        let good = RunResult { phases, ..RunResult::default() };
        let bad =
            RunResult { reason: Reason::ConnectRefused, failed_phase: Some(0), ..good.clone() };

        assert_eq!(combine_families(bad.clone(), good.clone()).failed_phase, Some(0));
        assert_eq!(combine_families(good, bad).failed_phase, Some(1));
    }

    #[test]
    fn packets_of_both_families_add_up() {
        let ping = |reason, round_trips_ns: &[u64]| RunResult {
            reason,
            packets: Some(Box::new(probity_proto::v1::RunPackets::measure(2, round_trips_ns))),
            ..RunResult::default()
        };

        let both = combine_families(ping(Reason::IcmpNoReply, &[]), ping(Reason::Good, &[9, 9]));

        let counts = both.packets.and_then(|packets| packets.counts).expect("packets");
        assert_eq!((counts.sent, counts.received), (4, 2));
    }

    #[test]
    fn trail_says_whether_ipv6_has_failed() {
        let good = RunResult { reason: Reason::Good, ..RunResult::default() };
        let bad = RunResult { reason: Reason::ConnectRefused, ..RunResult::default() };

        assert!(combine_families(bad.clone(), good.clone()).trail.is_v6_half);
        assert!(!combine_families(good, bad).trail.is_v6_half);
    }
}
