//! Errors in a maintenance that would make it select the wrong probes, or never end.

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_resources::{Parsed, SourceFile, parse};

const SELECTOR: &str = "selector: {names: [web]}";
const SCHEDULE: &str = "schedule: {duration: 20m}";

/// Parses a maintenance with this YAML in its `spec`.
fn maintenance(spec: &str) -> Parsed {
    let text = format!(
        "apiVersion: probity/v1\nkind: Maintenance\nmetadata: {{name: test}}\nspec: {{{spec}}}\n"
    );
    parse(&[SourceFile { name: "m".to_owned(), text }], "default")
}

fn spec_of(spec: &str) -> MaintenanceSpec {
    let parsed = maintenance(spec);
    assert_eq!(parsed.problems, [], "{spec}");
    match &parsed.resources[0].resource.spec {
        Some(Spec::Maintenance(spec)) => spec.clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn maintenance_holds_back_notifications_by_default() {
    let defaults = spec_of(&format!("{SELECTOR}, {SCHEDULE}"));
    let expected = MaintenanceSpec {
        names: vec!["web".to_owned()],
        duration_us: 20 * 60 * 1_000_000,
        suppress_notifications: true,
        ..MaintenanceSpec::default()
    };
    assert_eq!(defaults, expected);

    let all = spec_of(
        "selector: {matchLabels: {team: payments}}, schedule: {cron: 0 2 * * SUN, timeZone: \
         Europe/Berlin, duration: 2h}, notifications: deliver, budget: exclude, probing: pause, \
         reason: CHG-4711",
    );
    let expected = MaintenanceSpec {
        selector: Some(Selector {
            match_labels: [("team".to_owned(), "payments".to_owned())].into(),
        }),
        cron: "0 2 * * SUN".to_owned(),
        time_zone: "Europe/Berlin".to_owned(),
        duration_us: 2 * 3_600 * 1_000_000,
        exclude_budget: true,
        pause_probing: true,
        reason: "CHG-4711".to_owned(),
        ..MaintenanceSpec::default()
    };
    assert_eq!(all, expected);
}

#[test]
fn each_error_says_what_is_expected() {
    let fine_schedule = |selector: &str| format!("{selector}, {SCHEDULE}");
    let fine_selector = |schedule: &str| format!("{SELECTOR}, schedule: {{{schedule}}}");
    let long = "x".repeat(501);
    for (spec, path, message) in [
        (SCHEDULE.to_owned(), "spec.selector", "is missing"),
        (SELECTOR.to_owned(), "spec.schedule", "is missing"),
        (fine_schedule("selector: {}"), "spec.selector", "selects nothing"),
        (fine_schedule("selector: {names: []}"), "spec.selector", "selects nothing"),
        (fine_schedule("selector: {names: [We b]}"), "spec.selector.names[0]", "is not a name"),
        (fine_schedule("selector: {labels: {a: b}}"), "spec.selector", "selects nothing"),
        (fine_selector("timeZone: UTC"), "spec.schedule.end", "has no end"),
        (fine_selector("end: '2026-12-27T04:00Z', duration: 2h"), "spec.schedule.end", "both end"),
        (fine_selector("duration: 0s"), "spec.schedule.duration", "expected 1s to 31d"),
        (fine_selector("duration: 32d"), "spec.schedule.duration", "expected 1s to 31d"),
        (fine_selector("cron: 0 2 * * *, duration: 1h"), "spec.schedule.timeZone", "is missing"),
        (fine_selector("cron: 0 2 * * *, timeZone: UTC"), "spec.schedule.duration", "is missing"),
        (
            fine_selector("cron: 0 2 * * *, start: '2026-12-27', duration: 1h"),
            "spec.schedule.cron",
            "both start and cron are given",
        ),
        (format!("{SELECTOR}, {SCHEDULE}, reason: {long}"), "spec.reason", "has 501 bytes"),
        (
            format!("{SELECTOR}, {SCHEDULE}, budget: ignore"),
            "spec.budget",
            "expected count, exclude",
        ),
        (
            format!("{SELECTOR}, {SCHEDULE}, notifications: deliver"),
            "spec.notifications",
            "this maintenance changes nothing",
        ),
    ] {
        let problems = maintenance(&spec).problems;
        let found = problems.iter().any(|p| p.path == path && p.message.contains(message));
        assert!(found, "{spec}: {problems:#?}");
    }
}
