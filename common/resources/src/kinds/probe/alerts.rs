//! Defines `alerts:` of a probe: alerts that need no SLO.

use probity_proto::lower;
use probity_proto::severity::{PAGE, TICKET};
use probity_proto::units::{self, format_duration};
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use crate::define::*;
use crate::kinds::burn_rate_policy::severity;
use crate::read::At;

/// The minimum number of runs per prober in the window of a `slowerThan` alert.
const WINDOW_RUNS_MIN: u64 = 2;
/// The same for an alert on packets, which ignores one or two bursts.
const PACKET_RUNS_MIN: u64 = 5;
/// The minimum number of packets, or of differences between round trips, in a window.
const PACKETS_MIN: u64 = 20;
const MILLION: u64 = 1_000_000;
const DEFAULT_WINDOW_US: u64 = 10 * 60 * 1_000_000;

fields! {
    pub(super) struct AlertFields {
        /// Alerts when the target has been down for this time, counted from the first failed run.
        down_for: Option<u64> = duration(),
        /// Alerts when a certificate of the target's chain expires within this time, such as 14d.
        /// The value auto means 14d, or a quarter of the certificate's lifetime if that is less.
        certificate_expires_within: Option<Condition> = certificate_limit(),
        /// Alerts when too many good runs take longer than this. It must be below the timeout.
        slower_than: Option<u64> = duration(),
        /// Alerts when a command with `format: nagios` has reported WARNING for this time, or
        /// when the registration of a domain ends soon.
        warning_for: Option<u64> = duration(),
        /// For pings: alerts when a zone loses clearly more than this share of its packets.
        loss_above: Option<u32> = percent(),
        /// For pings: alerts when the mean difference between consecutive round trips from a zone
        /// is clearly above this.
        jitter_above: Option<u64> = duration(),
        /// For slowerThan: the percentage of runs that must not take longer.
        percentile: u32 = positive_number(percentile, "99.9", Some(100)).or("95"),
        /// The time over which runs or packets are counted: at least two intervals for slowerThan,
        /// and five for lossAbove and jitterAbove.
        r#for: Option<u64> = duration_like("10m").by_default(format!(
            "{}, or that minimum if it is longer",
            format_duration(DEFAULT_WINDOW_US)
        )),
        /// Any word that your routes use, such as critical.
        severity: Option<String> =
            severity().by_default(format!("{PAGE} for downFor, otherwise {TICKET}")),
        /// Name of the alert: `probity alert explain PROBE/NAME`. Required if two alerts have the
        /// same kind of condition.
        name: Option<String> =
            name().by_default("down, certificate, slow, warning, loss or jitter"),
    }
    rules [
        Rule::one_of(
            "condition",
            &[
                "downFor",
                "certificateExpiresWithin",
                "slowerThan",
                "warningFor",
                "lossAbove",
                "jitterAbove",
            ],
        ),
        Rule::need(&["percentile"], "slowerThan"),
        Rule::need_any(&["for"], &["slowerThan", "lossAbove", "jitterAbove"]),
    ]
}

/// Lowers the alerts of a probe whose other fields are in `spec`.
pub(super) fn alerts(
    all: &[AlertFields],
    spec: &ProbeSpec,
    errors: &mut ValidationErrors,
) -> Vec<ProbeAlert> {
    let mut found: Vec<ProbeAlert> = Vec::new();
    let kind = spec.kind.as_ref().and_then(|kind| kind.kind.as_ref());
    let is_domain = matches!(kind, Some(check_kind::Kind::Domain(_)));
    for f in all {
        let (condition, name, severity) = if let Some(us) = f.down_for {
            (Condition::DownForUs(us), "down", PAGE)
        } else if let Some(condition) = f.certificate_expires_within {
            (condition, "certificate", TICKET)
        } else if let Some(us) = f.slower_than {
            if is_domain {
                f.here.reject(errors, "slowerThan", "a domain is never slow", "leave it out");
            }
            (Condition::SlowerThan(slower_than(f, us, spec, errors)), "slow", TICKET)
        } else if let Some(us) = f.warning_for {
            if !is_domain && kind.is_some_and(|kind| !matches!(kind, check_kind::Kind::Command(_)))
            {
                let hint = "use downFor with `severity: ticket`";
                f.here.reject(errors, "warningFor", "only a command or a domain warns", hint);
            }
            (Condition::WarningForUs(us), "warning", TICKET)
        } else if let Some(ppm) = f.loss_above {
            (packet_rule(f, PacketMeasure::Loss, ppm.into(), spec, errors), "loss", TICKET)
        } else if let Some(us) = f.jitter_above {
            (packet_rule(f, PacketMeasure::Jitter, us, spec, errors), "jitter", TICKET)
        } else {
            continue;
        };
        let name = f.name.as_deref().unwrap_or(name).to_owned();
        if found.iter().any(|other| other.name == name) {
            let message = format!("alert {name:?} is given twice");
            f.here.reject(errors, "", message, "give one of them another `name`");
        }
        let severity = f.severity.as_deref().unwrap_or(severity).to_owned();
        found.push(ProbeAlert { name, severity, condition: Some(condition) });
    }
    check_certificate(all, spec.kind.as_ref(), errors);
    found
}

/// Reports an error for each `certificateExpiresWithin` alert if `kind` does not use TLS.
pub(super) fn check_certificate(
    all: &[AlertFields],
    kind: Option<&CheckKind>,
    errors: &mut ValidationErrors,
) {
    let kind = kind.and_then(|kind| kind.kind.as_ref());
    if kind.is_none_or(|kind| kind.description().tls_use().may_have_certificate) {
        return;
    }
    for f in all.iter().filter(|f| f.certificate_expires_within.is_some()) {
        f.here.reject(
            errors,
            "certificateExpiresWithin",
            "the probe never sees a certificate, because it does not use TLS",
            "probe an https:// URL, or write a `tls` probe for the server",
        );
    }
}

fn certificate_limit() -> Type<Condition> {
    let parse = |text: &str| {
        if text == "auto" {
            return Ok(Condition::OverdueRenewal(CertificateOwner::Server.into()));
        }
        let us = units::parse_duration(text).map_err(|why| format!("{why}; auto is valid too"))?;
        Ok(Condition::CertificateExpiresWithinUs(us))
    };
    string(parse, "14d")
}

fn percentile(text: &str) -> Result<u32, String> {
    match units::parse_milli(text) {
        Ok(milli) if (1..100_000).contains(&milli) => Ok(milli as u32),
        _ => Err(format!("invalid percentile {text:?}: expected for example 95 or 99.9")),
    }
}

fn slower_than(
    f: &AlertFields,
    limit_us: u64,
    spec: &ProbeSpec,
    errors: &mut ValidationErrors,
) -> SlowerThan {
    if lower::push(spec.kind.as_ref()).is_some() {
        let hint = "use push.grace: a job that takes longer after /start is a bad run";
        f.here.reject(errors, "slowerThan", "a push check cannot have this alert", hint);
    } else if limit_us == 0 {
        f.here.reject(errors, "slowerThan", "0s is too short", "expected for example 800ms");
    } else if limit_us >= spec.timeout_us {
        let limit = format_duration(limit_us);
        let message = format!("{limit} is not below the timeout: such a run is bad, not slow");
        let hint = format!("expected less than {}", format_duration(spec.timeout_us));
        f.here.reject(errors, "slowerThan", message, hint);
    }
    let window_min_us = WINDOW_RUNS_MIN * spec.interval_us;
    let window_us = f.r#for.unwrap_or(DEFAULT_WINDOW_US.max(window_min_us));
    if window_us < window_min_us {
        let window = format_duration(window_us);
        let message = format!("{window} is too short: a prober has only one run in this time");
        let hint = format!("expected at least {}", format_duration(window_min_us));
        f.here.reject(errors, "for", message, hint);
    }
    SlowerThan { limit_us, percentile_milli: f.percentile, window_us }
}

fn packet_rule(
    f: &AlertFields,
    measure: PacketMeasure,
    limit: u64,
    spec: &ProbeSpec,
    errors: &mut ValidationErrors,
) -> Condition {
    let window_us = f.r#for.unwrap_or(DEFAULT_WINDOW_US.max(PACKET_RUNS_MIN * spec.interval_us));
    let rule = PacketRule { measure: measure.into(), limit, window_us };
    let (key, example) = match measure {
        PacketMeasure::Loss => ("lossAbove", "expected for example 2%"),
        PacketMeasure::Jitter => ("jitterAbove", "expected for example 30ms"),
    };
    let count = match spec.kind.as_ref().and_then(|kind| kind.kind.as_ref()) {
        Some(check_kind::Kind::Icmp(check)) => check.count,
        Some(_) => {
            f.here.reject(errors, key, NEEDS_PING, ADD_PING);
            return Condition::Packets(rule);
        }
        None => return Condition::Packets(rule),
    };
    if spec.invert {
        f.here.reject(errors, key, "an inverted probe expects no reply", "leave it out");
    } else if limit == 0 {
        f.here.reject(errors, key, "the limit must be above 0", example);
    } else if measure == PacketMeasure::Loss && limit >= MILLION {
        f.here.reject(errors, key, "no loss is above 100%", "use downFor");
    } else if measure == PacketMeasure::Jitter && count < 2 {
        f.here.reject(errors, key, "a run of one packet has no jitter", "set icmp.count to 20");
    } else {
        check_packet_window(f, rule, count.into(), spec.interval_us.max(1), errors);
    }
    Condition::Packets(rule)
}

const NEEDS_PING: &str = "only a ping probe counts packets";
const ADD_PING: &str = "add a probe with the target ping://HOST";

/// Rejects the alerts on packets in the `spec` of a trace, whose fields are those of a ping.
pub(super) fn reject_packet_rules(spec: &At<'_>, errors: &mut ValidationErrors) -> Option<()> {
    let alerts = spec.node.get("alerts").and_then(|list| list.items().ok()).unwrap_or_default();
    for (index, alert) in alerts.iter().enumerate() {
        for key in ["lossAbove", "jitterAbove"] {
            if let Some(limit) = alert.get(key).filter(|limit| !limit.is_null()) {
                let path = format!("{}.alerts[{index}].{key}", spec.path);
                errors.add(&path, limit.place(), NEEDS_PING, ADD_PING);
                return None;
            }
        }
    }
    Some(())
}

/// Rejects a window in which one prober has too few runs or packets to tell the limit from chance.
fn check_packet_window(
    f: &AlertFields,
    rule: PacketRule,
    count: u64,
    interval_us: u64,
    errors: &mut ValidationErrors,
) {
    let (key, needed, unusable) = match rule.measure() {
        PacketMeasure::Loss => {
            // One lost packet must be within the limit, and a total loss clearly above it.
            let for_total_loss = (18 * rule.limit + 4 * MILLION).div_ceil(MILLION - rule.limit);
            ("lossAbove", MILLION.div_ceil(rule.limit).max(for_total_loss).max(PACKETS_MIN), 0)
        }
        // The first packet of a run has no difference.
        PacketMeasure::Jitter => ("jitterAbove", PACKETS_MIN, 1),
    };
    let runs = rule.window_us / interval_us;
    let runs_min = needed.div_ceil(count.saturating_sub(unusable).max(1)).max(PACKET_RUNS_MIN);
    if runs >= runs_min {
        return;
    }
    let window = format_duration(rule.window_us);
    let enough = format_duration(runs_min.saturating_mul(interval_us));
    if runs < PACKET_RUNS_MIN {
        let message = format!("{window} is too short: it must hold {PACKET_RUNS_MIN} runs");
        f.here.reject(errors, "for", message, format!("expected at least {enough}"));
        return;
    }
    let sent = runs * count;
    let message = format!("a prober sends only {sent} packets in {window}, too few for this limit");
    let count_min = needed.div_ceil(runs) + unusable;
    let hint = format!("set icmp.count to at least {count_min}, or `for` to at least {enough}");
    f.here.reject(errors, key, message, hint);
}
