//! Converts the result of a run to its outcome for the session.

use probity_proto::v1::FailedAttempt;
use probity_session::RunDone;

use crate::run::{Oddity, RunResult, excerpt};
use crate::telemetry::run_metrics;

/// The part of a result that coordinators get.
pub(crate) fn outcome_of(result: RunResult, started_at_us: i64, lag_us: u64) -> RunDone {
    let path = result.facts.iter().find(|(name, _)| *name == "icmp.path");
    RunDone {
        pause_us: result.trail.pause_us(),
        response_status: run_metrics::http_status(&result).unwrap_or(0),
        journey: result.journey,
        output: excerpt::of_lines(&result.output, probity_proto::runner::OUTPUT_BYTES_MAX),
        is_warning: [Oddity::CommandWarning, Oddity::DomainEndsSoon]
            .iter()
            .any(|oddity| result.oddities.contains(oddity)),
        http_status: result.http_status,
        body_excerpt: result.body_excerpt,
        unnoticing_requests: result.unnoticing_requests,
        path: path.map(|(_, hops)| hops.clone()).unwrap_or_default(),
        certificate_expires_s: result.certificate_expires_s.unwrap_or(0),
        certificates: result.certificates,
        reason: result.reason,
        started_at_us,
        duration_us: result.duration.as_micros() as u64,
        phases: result.phases,
        message: result.message,
        trace_id: result.trace_id,
        sampled: result.sampled,
        peer: result.peer,
        lag_us,
        failed_attempts: result.failed.into_iter().map(failed_attempt).collect(),
        is_looked_at: false,
        packets: result.packets,
        path_report: None,
    }
}

fn failed_attempt(attempt: RunResult) -> FailedAttempt {
    FailedAttempt {
        reason: attempt.reason as i32,
        duration_us: attempt.duration.as_micros() as u64,
        message: attempt.message,
    }
}
