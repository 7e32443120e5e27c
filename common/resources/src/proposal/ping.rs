//! Proposes the settings with which a ping measures loss.

use probity_proto::packets::{USUAL_OPTIONS, usual_loss_alert};
use probity_proto::probe_kind::ProbeKind;
use probity_proto::units::{MINUTE_US, SECOND_US, format_duration, parse_duration};

use super::subject::Subject;

/// With 20 packets in a run, one prober then shows a loss of 5 % within the window.
pub(super) const INTERVAL: &str = "10s";
const WINDOW_RUNS: u64 = 60;
const WINDOW_US_MIN: u64 = 10 * MINUTE_US;
/// The packets of a run take 4 s, and the last one needs time for its reply.
const TIMEOUT_US_MIN: u64 = 5 * SECOND_US;

/// Whether the target is a ping, and the user has chosen nothing that excludes the usual options.
pub(super) fn measures_loss(subject: &Subject) -> bool {
    let check = subject.check();
    subject.kind() == ProbeKind::Icmp
        && subject.parts.scheme != "trace"
        && subject.parts.options.is_empty()
        && subject.fields["icmp"].is_null()
        && !check.invert
        && check.limits.is_empty()
        && check.attempt_timeout_us == 0
        && check.timeout_us >= TIMEOUT_US_MIN
        // A longer timeout does not fit the interval.
        && (subject.fields["interval"].is_string() || check.timeout_us <= 10 * SECOND_US)
}

/// The lines of the options and the alerts.
pub(super) fn spec_lines(subject: &Subject) -> [String; 4] {
    let interval = subject.fields["interval"].as_str().unwrap_or(INTERVAL);
    let runs_us = parse_duration(interval).unwrap_or(0).saturating_mul(WINDOW_RUNS);
    let window = format_duration(runs_us.max(WINDOW_US_MIN));
    let loss_alert = format!("  - {}", usual_loss_alert(&window));
    [USUAL_OPTIONS, "alerts:", "  - downFor: 1m", loss_alert.as_str()].map(str::to_owned)
}
