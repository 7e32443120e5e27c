//! Describes runs for the metrics that are exported to OpenTelemetry.

use std::collections::BTreeMap;

use probity_otel::{Measured, Packets, Run};
use probity_proto::lower;
use probity_proto::reason::Class;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::{CheckSpec, Reason};

use crate::run::{RunInfo, RunResult};

/// Describes a run.
pub(crate) fn describe<'r>(spec: &CheckSpec, info: &RunInfo<'r>, result: &RunResult) -> Run<'r> {
    let kind = spec.kind.as_ref();
    let is_http = kind.is_some_and(|kind| matches!(kind.kind, Some(Kind::Http(_))));
    let class = result.reason.class();
    let packets = if class == Class::Missed { None } else { result.packets.as_deref() };
    Run {
        assignment: info.assignment,
        check: info.check,
        prober: info.prober,
        kind: kind.map_or("unknown", |kind| lower::describe(kind).0),
        outcome: class.label(),
        reason: (result.reason != Reason::Good).then(|| result.reason.label()),
        lag_us: Some(info.lag_us),
        measured: (class != Class::Missed).then(|| measure(result, is_http)),
        packets: packets.map(|run| Packets {
            counts: run.counts.unwrap_or_default(),
            round_trip_sum_us: run.round_trip_sum_us,
        }),
    }
}

/// The status of the run's last HTTP response.
pub(crate) fn http_status(result: &RunResult) -> Option<u16> {
    let (_, code) = result.facts.iter().find(|(name, _)| *name == "http.response.status_code")?;
    code.parse().ok()
}

fn measure(result: &RunResult, is_http: bool) -> Measured {
    // A redirect repeats phases.
    let mut phases_us: Vec<(&str, u64)> = Vec::with_capacity(result.phases.len());
    for phase in &result.phases {
        match phases_us.iter_mut().find(|(name, _)| *name == phase.name) {
            Some((_, us)) => *us += phase.duration_us,
            None => phases_us.push((phase.name, phase.duration_us)),
        }
    }
    Measured {
        duration_us: result.duration.as_micros() as u64,
        phases_us,
        http_status: http_status(result).or(is_http.then_some(0)),
        certificate_expires_s: result.certificate_expires_s,
        readings: result.readings.clone(),
        steps_us: steps_us(result),
    }
}

/// The time in the steps of a journey, by their titles.
pub(crate) fn steps_us(result: &RunResult) -> Vec<(String, u64)> {
    let mut all: BTreeMap<String, u64> = BTreeMap::new();
    for step in &result.steps {
        // A test can have the title of its only step.
        let parent = step.parent.and_then(|index| result.steps.get(index as usize));
        if parent.is_none_or(|parent| parent.title != step.title) {
            let us = all.entry(step.title.clone()).or_default();
            *us = us.saturating_add(step.duration_us);
        }
    }
    all.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use probity_session::Phase;

    use super::*;

    #[test]
    fn only_failures_have_an_error_type_and_missed_runs_measure_nothing() {
        for (reason, label, is_measured) in [
            (Reason::Good, None, true),
            (Reason::ConnectRefused, Some("connect_refused"), true),
            (Reason::Overloaded, Some("overloaded"), false),
        ] {
            let result = RunResult { reason, ..RunResult::default() };
            let run = describe(&CheckSpec::default(), &RunInfo::default(), &result);
            assert_eq!((run.reason.as_deref(), run.measured.is_some()), (label, is_measured));
        }
    }

    #[test]
    fn facts_and_phases_become_gauges() {
        let phase = |name, duration_us| Phase { name, start_us: 0, duration_us };
        let result = RunResult {
            phases: vec![phase("connect", 1), phase("tls", 2), phase("connect", 4)],
            certificate_expires_s: Some(1_800_000_000),
            ..RunResult::default()
        };

        let measured = measure(&result, true);

        assert_eq!(measured.phases_us, [("connect", 5), ("tls", 2)]);
        assert_eq!(measured.certificate_expires_s, Some(1_800_000_000));
        assert_eq!(measured.http_status, Some(0));
        assert_eq!(measure(&result, false).http_status, None);
    }
}
