//! Reads the resource kinds `BurnRatePolicy` and `Route`.

use probity_proto::v1::*;
use probity_proto::{severity, units};

use super::mistakes::Mistakes;
use super::read::{At, Fields};

/// A burn-rate rule has a long and a short time window. The short window must last at least this
/// long. It is divided into twelve buckets, so each bucket spans at least 100 ms.
const SHORT_MIN_US: u64 = 1_200_000;
/// Limit for the number of time buckets that one burn-rate rule keeps. Each bucket spans a twelfth
/// of the rule's short window. Together, the buckets must cover the rule's long window.
const BUCKETS_MAX: u64 = 10_000;
/// Limit for the rules of one policy. Each objective that uses the policy evaluates all of them.
const RULES_MAX: usize = 100;

pub(super) fn policy(mut f: Fields<'_>, mistakes: &mut Mistakes) -> BurnRatePolicySpec {
    let items = f
        .required("rules", mistakes)
        .map(|at| at.items_up_to(RULES_MAX, "rules", mistakes))
        .unwrap_or_default();
    let mut rules: Vec<BurnRateRule> = Vec::new();
    for item in &items {
        let Some(rule) = rule(item, mistakes) else { continue };
        if rules.iter().any(|r| r.name == rule.name) {
            mistakes.add(
                &format!("{}.name", item.path),
                item.place(),
                format!("rule {:?} is given twice", rule.name),
                "",
            );
        }
        rules.push(rule);
    }
    let evidence = f.get("evidence").and_then(|at| at.fields(mistakes)).map(|mut e| {
        let evidence = Evidence {
            bad_runs: e.int("badRuns", 1..=1_000, mistakes).unwrap_or(2) as u32,
            probers: e.int("probers", 1..=1_000, mistakes).unwrap_or(2) as u32,
        };
        e.finish(mistakes);
        evidence
    });
    let no_data = f.get("noData").and_then(|at| at.fields(mistakes)).map(|mut n| {
        let rule = NoDataRule {
            severity_text: severity_or(&mut n, severity::TICKET, mistakes),
            // The rule fires above this share, so 100 switches the rule off.
            missing_ppm: n.int("missingPercent", 1..=100, mistakes).unwrap_or(50) as u32 * 10_000,
            for_us: n.duration("for", mistakes).unwrap_or(300_000_000),
            ..NoDataRule::default()
        };
        n.finish(mistakes);
        rule
    });
    let labels = f.map("labels", mistakes);
    for own in ["alertname", "severity", "namespace", "service", "slo", "rule"] {
        if labels.contains_key(own) {
            mistakes.add(
                &f.path_of("labels"),
                f.place(),
                format!("label {own:?} is set by Probity"),
                "choose another name",
            );
        }
    }
    let annotations = f.map("annotations", mistakes);
    f.finish(mistakes);
    BurnRatePolicySpec {
        rules,
        evidence: Some(evidence.unwrap_or(Evidence { bad_runs: 2, probers: 2 })),
        no_data: Some(no_data.unwrap_or(NoDataRule {
            severity_text: severity::TICKET.to_owned(),
            missing_ppm: 500_000,
            for_us: 300_000_000,
            ..NoDataRule::default()
        })),
        labels,
        annotations,
    }
}

/// Reads the `severity` of an alert. Returns `default` if it is missing or invalid.
pub(super) fn severity_or(f: &mut Fields<'_>, default: &str, mistakes: &mut Mistakes) -> String {
    let given = f.get("severity").and_then(|at| at.parsed(mistakes, severity::parse));
    given.unwrap_or_else(|| default.to_owned())
}

fn rule(at: &At<'_>, mistakes: &mut Mistakes) -> Option<BurnRateRule> {
    let mut f = at.fields(mistakes)?;
    let name = f
        .required("name", mistakes)
        .and_then(|at| at.parsed(mistakes, super::name))
        .unwrap_or_default();
    let severity_text = severity_or(&mut f, severity::PAGE, mistakes);
    let burn_rate_milli =
        f.required("burnRate", mistakes).and_then(|at| at.parsed(mistakes, units::parse_milli));
    let long_us =
        f.required("long", mistakes).and_then(|at| at.parsed(mistakes, units::parse_duration));
    let short_us =
        f.required("short", mistakes).and_then(|at| at.parsed(mistakes, units::parse_duration));
    let place = f.place();
    let path = f.path_of("short");
    f.finish(mistakes);
    let (burn_rate_milli, long_us, short_us) = (burn_rate_milli?, long_us?, short_us?);
    if name == "no-data" {
        mistakes.add(
            &at.path,
            place,
            "the name no-data is reserved for the missing-data rule",
            "choose another name",
        );
    }
    if burn_rate_milli == 0 {
        mistakes.add(&at.path, place, "a burn rate of 0 always fires", "expected for example 14.4");
    }
    if short_us < SHORT_MIN_US || short_us >= long_us {
        mistakes.add(
            &path,
            place,
            "the short window must be at least 1.2s and shorter than the long one",
            "a twelfth of the long window is usual",
        );
    } else if long_us / (short_us / 12) > BUCKETS_MAX {
        mistakes.add(
            &path,
            place,
            "the short window is too short relative to the long window",
            format!("at least {}", units::format_duration(long_us / BUCKETS_MAX * 12)),
        );
    }
    Some(BurnRateRule {
        name,
        severity_text,
        burn_rate_milli,
        long_us,
        short_us,
        ..BurnRateRule::default()
    })
}

pub(super) fn route(mut f: Fields<'_>, mistakes: &mut Mistakes) -> RouteSpec {
    let r#match = f.map("match", mistakes);
    let items = f.required("receivers", mistakes).map(|at| at.items(mistakes)).unwrap_or_default();
    let receivers: Vec<String> =
        items.iter().filter_map(|at| at.parsed(mistakes, super::name)).collect();
    if receivers.is_empty() && f.has("receivers") {
        mistakes.add(&f.path_of("receivers"), f.place(), "is empty", "name at least one Receiver");
    }
    f.finish(mistakes);
    RouteSpec { r#match, receivers }
}
