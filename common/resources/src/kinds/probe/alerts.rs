//! Defines `alerts:` of a probe: alerts that need no SLO.

use probity_proto::lower;
use probity_proto::severity::{PAGE, TICKET};
use probity_proto::units::{self, format_duration};
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use crate::define::*;
use crate::kinds::burn_rate_policy::severity;

/// The minimum number of runs per prober in the window of a `slowerThan` alert.
const WINDOW_RUNS_MIN: u64 = 2;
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
        /// For slowerThan: the percentage of runs that must not take longer.
        percentile: u32 = positive_number(percentile, "99.9", Some(100)).or("95"),
        /// For slowerThan: the time over which the runs are counted; at least two intervals.
        r#for: Option<u64> = duration_like("10m").by_default(format!(
            "{}, or two intervals if that is longer",
            format_duration(DEFAULT_WINDOW_US)
        )),
        /// Any word that your routes use, such as critical.
        severity: Option<String> =
            severity().by_default(format!("{PAGE} for downFor, otherwise {TICKET}")),
        /// Name of the alert: `probity alert explain PROBE/NAME`. Required if two alerts have the
        /// same kind of condition.
        name: Option<String> = name().by_default("down, certificate, slow or warning"),
    }
    rules [
        Rule::one_of(
            "condition",
            &["downFor", "certificateExpiresWithin", "slowerThan", "warningFor"],
        ),
        Rule::need(&["percentile", "for"], "slowerThan"),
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
