//! Defines the resource kind `BurnRatePolicy`.

use std::collections::BTreeMap;

use probity_proto::severity::{self, PAGE, TICKET};
use probity_proto::units;
use probity_proto::v1::*;

use crate::define::*;

/// A burn-rate rule has a long and a short time window. The short window must last at least this
/// long. It is divided into twelve buckets, so each bucket spans at least 100 ms.
const SHORT_MIN_US: u64 = 1_200_000;

/// Limit for the number of time buckets that one burn-rate rule keeps. Each bucket spans a twelfth
/// of the rule's short window. Together, the buckets must cover the rule's long window.
const BUCKETS_MAX: u64 = 10_000;

/// Limit for the rules of one policy. Each objective that uses the policy evaluates all of them.
const RULES_MAX: usize = 100;

/// The severity of an alert.
pub(crate) fn severity() -> Type<String> {
    parsed(severity::parse, "critical")
}

fields! {
    struct PolicyFields {
        /// Each rule fires if the burn rate is reached in both of its windows.
        rules: Vec<RuleFields> = list_of(0..=RULES_MAX, "rules", object(as_written)).required(),
        /// How many bad runs and failing probers an alert needs before it fires.
        evidence: Option<Evidence> = object(|f: EvidenceFields, _| Evidence {
            bad_runs: f.bad_runs,
            probers: f.probers,
        })
        .or("{}"),
        /// The alert about missing data.
        no_data: Option<NoDataRule> = object(no_data).or("{}"),
        /// Labels of the alerts. They are part of an alert's identity.
        labels: BTreeMap<String, String> = text_map(),
        /// Annotations of the alerts, such as runbook_url.
        annotations: BTreeMap<String, String> = text_map(),
    }
}

/// The `spec` of a burn rate policy.
pub(crate) fn policy_spec() -> Type<BurnRatePolicySpec> {
    object(policy)
}

fn policy(f: PolicyFields, errors: &mut ValidationErrors) -> BurnRatePolicySpec {
    let mut rules: Vec<BurnRateRule> = Vec::new();
    for written in &f.rules {
        if rules.iter().any(|rule| rule.name == written.name) {
            let message = format!("rule {:?} is given twice", written.name);
            written.here.reject(errors, "name", message, "");
        }
        rules.extend(rule(written, errors));
    }
    check_labels(&f.labels, &f.here, errors);
    BurnRatePolicySpec {
        rules,
        evidence: f.evidence,
        no_data: f.no_data,
        labels: f.labels,
        annotations: f.annotations,
    }
}

fn check_labels(labels: &BTreeMap<String, String>, here: &Here, errors: &mut ValidationErrors) {
    for own in ["alertname", "severity", "namespace", "service", "slo", "rule"] {
        if labels.contains_key(own) {
            let message = format!("label {own:?} is set by Probity");
            here.reject(errors, "labels", message, "choose another name");
        }
    }
}

pub(crate) fn check_rule_name(name: &str, here: &Here, errors: &mut ValidationErrors) {
    if name == "no-data" {
        let message = "the name no-data is reserved for the missing-data rule";
        here.reject(errors, "", message, "choose another name");
    }
}

fields! {
    struct EvidenceFields {
        /// An alert needs this many bad runs. With `placement.zones`, it needs this many from each
        /// failing prober.
        bad_runs: u32 = int(1..=1_000).or("2"),
        /// The bad runs must come from this many probers, or from all if fewer are assigned.
        probers: u32 = int(1..=1_000).or("2"),
    }
}

fields! {
    struct NoDataFields {
        /// Any word that your routes use, such as critical.
        severity: String = severity().or(TICKET),
        /// Alerts if more than this percentage of the probers reports nothing. 100 switches the
        /// alert off.
        missing_percent: u32 = int(1..=100).or("50"),
        /// How long the data must be missing.
        r#for: u64 = duration().or("5m"),
    }
}

fn no_data(f: NoDataFields, _: &mut ValidationErrors) -> NoDataRule {
    NoDataRule {
        severity_text: f.severity,
        missing_ppm: f.missing_percent * 10_000,
        for_us: f.r#for,
        ..NoDataRule::default()
    }
}

fields! {
    struct RuleFields {
        /// Name of the rule: `probity alert explain SLO/NAME`.
        name: String = name().required(),
        /// Any word that your routes use, such as critical.
        severity: String = severity().or(PAGE),
        /// How many times faster than allowed the budget must be spent.
        burn_rate: Option<u64> = positive_number(units::parse_milli, "14.4", None).required(),
        /// The long window, such as 1h.
        long: Option<u64> = duration().required(),
        /// The short window. A twelfth of the long one is usual.
        short: Option<u64> = duration().required(),
        /// How long both windows must be over the limit before the alert fires.
        r#for: u64 = duration_in("0s", "30d").or("0s"),
        /// Labels of this rule's alerts. They override those of the policy.
        labels: BTreeMap<String, String> = text_map(),
        /// Annotations of this rule's alerts. They override those of the policy.
        annotations: BTreeMap<String, String> = text_map(),
    }
}

fn rule(f: &RuleFields, errors: &mut ValidationErrors) -> Option<BurnRateRule> {
    let (burn_rate_milli, long_us, short_us) = (f.burn_rate?, f.long?, f.short?);
    check_rule_name(&f.name, &f.here, errors);
    check_labels(&f.labels, &f.here, errors);
    if burn_rate_milli == 0 {
        f.here.reject(errors, "", "a burn rate of 0 always fires", "expected for example 14.4");
    }
    if short_us < SHORT_MIN_US || short_us >= long_us {
        let message = "the short window must be at least 1.2s and shorter than the long one";
        f.here.reject(errors, "short", message, "a twelfth of the long window is usual");
    } else if long_us / (short_us / 12) > BUCKETS_MAX {
        let message = "the short window is too short relative to the long window";
        let hint = format!("at least {}", units::format_duration(long_us / BUCKETS_MAX * 12));
        f.here.reject(errors, "short", message, hint);
    }
    Some(BurnRateRule {
        name: f.name.clone(),
        severity_text: f.severity.clone(),
        burn_rate_milli,
        long_us,
        short_us,
        for_us: f.r#for,
        labels: f.labels.clone(),
        annotations: f.annotations.clone(),
        ..BurnRateRule::default()
    })
}
