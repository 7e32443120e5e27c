//! The gauges that describe the last run of each check. They keep no state in the SDK: each export
//! fills new providers, so a value that no longer holds is never sent.

use std::sync::Arc;

use opentelemetry::KeyValue;
use opentelemetry::metrics::Gauge;

use super::provider::{Origin, POINTS_MAX, Provider};

/// What a run measured.
#[derive(Debug, Clone, Default)]
pub struct Measured {
    /// The duration of the run.
    pub duration_us: u64,
    /// The duration of each phase. Each name appears once.
    pub phases_us: Vec<(&'static str, u64)>,
    /// The status of an HTTP probe's answer, or 0 without an answer.
    pub http_status: Option<u16>,
    /// The Unix time at which the server's chain of certificates expires.
    pub certificate_expires_s: Option<i64>,
    /// The values that a command or a journey reported. Each name appears once.
    pub readings: Vec<Reading>,
    /// The duration of each step of a journey. Each title appears once.
    pub steps_us: Vec<(String, u64)>,
}

/// A web vital, or a value in the performance data of a command.
#[derive(Debug, Clone, PartialEq)]
pub struct Reading {
    /// Such as `lcp`.
    pub name: String,
    /// Such as `s`. Empty for a plain number.
    pub unit: String,
    /// A finite number.
    pub value: f64,
    /// The thresholds and the range that came with it, such as `warning_above`.
    pub limits: Vec<(&'static str, f64)>,
}

pub(super) fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}

/// Splits a run with many values, so that no request grows far beyond [`POINTS_MAX`].
pub(super) fn split(
    (labels, mut run): (Vec<KeyValue>, Measured),
) -> Vec<(Vec<KeyValue>, Measured)> {
    const READINGS_MAX: usize = 32;
    let mut parts = Vec::new();
    while run.readings.len() > READINGS_MAX {
        let readings = run.readings.split_off(run.readings.len() - READINGS_MAX);
        parts.push((labels.clone(), Measured { readings, ..Measured::default() }));
    }
    parts.push((labels, run));
    parts
}

/// Takes the gauges of one request from `runs`, which has the labels of each check and its last
/// run. Returns `None` if no run is left.
pub(super) fn next_request(
    origin: &Origin,
    runs: &mut impl Iterator<Item = (Vec<KeyValue>, Measured)>,
) -> Option<Arc<Provider>> {
    let first = runs.next()?;
    let provider = Provider::new(origin);
    let meter = provider.meter();
    let phase: Gauge<f64> = meter
        .f64_gauge("probity.run.phase.duration")
        .with_unit("s")
        .with_description("How long each phase of the last run took.")
        .build();
    let status = meter
        .i64_gauge("probity.http.status_code")
        .with_unit("{status}")
        .with_description("The HTTP status of the last run, or 0 without a response.")
        .build();
    let expiry = meter
        .i64_gauge("probity.certificate.expiry")
        .with_unit("s")
        .with_description("The earliest expiry in the last run's certificate chain, in Unix time.")
        .build();
    let value = meter
        .f64_gauge("probity.check.value")
        .with_unit("{value}")
        .with_description("A web vital or a command's value in the last run, in probity.unit.")
        .build();
    let limit = meter
        .f64_gauge("probity.check.value.limit")
        .with_unit("{value}")
        .with_description("A threshold, the minimum or the maximum of a command's value.")
        .build();
    let step = meter
        .f64_gauge("probity.journey.step.duration")
        .with_unit("s")
        .with_description("How long each step of the last run took.")
        .build();
    let mut points = 0;
    for (labels, run) in std::iter::once(first).chain(runs) {
        for (name, us) in &run.phases_us {
            let name = [KeyValue::new("probity.phase", *name)];
            phase.record(seconds(*us), &[&labels[..], &name].concat());
        }
        if let Some(code) = run.http_status {
            status.record(code.into(), &labels);
        }
        if let Some(time) = run.certificate_expires_s {
            expiry.record(time, &labels);
        }
        points += run.phases_us.len() + run.readings.len() + run.steps_us.len() + 2;
        for Reading { name, unit, value: number, limits } in run.readings {
            let own = [KeyValue::new("probity.name", name), KeyValue::new("probity.unit", unit)];
            value.record(number, &[&labels[..], &own].concat());
            points += limits.len();
            for (kind, number) in limits {
                let kind = [KeyValue::new("probity.limit", kind)];
                limit.record(number, &[&labels[..], &own, &kind].concat());
            }
        }
        for (title, us) in run.steps_us {
            let title = [KeyValue::new("probity.step", title)];
            step.record(seconds(us), &[&labels[..], &title].concat());
        }
        if points >= POINTS_MAX {
            break;
        }
    }
    Some(provider)
}
