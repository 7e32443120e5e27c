//! Tests the words for each step at which a page can stop.

use jiff::Timestamp;
use probity_proto::v1::Reason;
use serde_json::json;

use super::{AlertStep, Row, Why};
use crate::*;

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

/// A probe that fails in one of three zones.
fn probe() -> Object<Probe> {
    let run = Run {
        reason: Reason::StatusMismatch.into(),
        message: Some("status 503".to_owned()),
        body_excerpt: Some("pool exhausted".to_owned()),
        ..Run::default()
    };
    let unit = EvaluationUnit::Zones;
    let evaluation = Evaluation { unit, counted: 3, failing: 1, needed: 2, ..Default::default() };
    let check = Check {
        check: "default/shop".to_owned(),
        health: Health {
            failing_zones: vec!["fra".to_owned()],
            working_zones: vec!["ams".to_owned()],
            ..Health::of(HealthState::Degraded)
        },
        probers: vec![Voter { voice: Verdict::Down, details: vec![run], ..Voter::default() }],
        evaluation: Some(evaluation),
        ..Check::default()
    };
    let reason = Some("no route matches".to_owned());
    let rule = AlertReach { rule: "down".to_owned(), reason, ..AlertReach::default() };
    Object {
        metadata: Metadata { name: "shop".to_owned(), ..Metadata::default() },
        spec: Some(json!({"alerts": [{"downFor": "1m"}]})),
        status: Probe { checks: Some(vec![check]), alerts: Some(vec![rule]), ..Probe::default() },
        ..Object::default()
    }
}

fn texts(why: &Why) -> Vec<String> {
    let text = |row: Row| match row {
        Row::Text(topic, text) => Some(format!("{}: {}", topic.label(), text.trim())),
        Row::Runs(_) => None,
    };
    why.rows(NOW).into_iter().filter_map(text).collect()
}

#[test]
fn failure_below_the_threshold_is_explained() {
    let why = Why::of_probe(&probe(), None, Vec::new());

    assert_eq!(why.headline(NOW), "shop is DEGRADED: runs fail from fra");
    let expected = [
        "Error: status 503",
        "Response: pool exhausted",
        "Threshold: 1 of 3 counted zones failing; 2 needed for DOWN",
        "Alert: probe:shop/down is inactive (downFor: 1m)",
        "Silences: none",
        "Notification: NONE: no route matches",
    ];
    assert_eq!(texts(&why), expected);
}

#[test]
fn each_state_of_a_delivery_is_named() {
    let queued = || Delivery { receiver: "pager".to_owned(), ..Delivery::default() };
    for (delivery, expected) in [
        (queued(), "queued for pager"),
        (Delivery { suppressed: true, ..queued() }, "not sent to pager: suppressed"),
        (
            Delivery { unsent_because: Some("it is over".into()), ..queued() },
            "not sent to pager: it is over",
        ),
        (
            Delivery { delivered_at: Some(NOW), resolves_at: Some(NOW), ..queued() },
            "delivered to pager at 00:00:00 UTC; it resolves at 00:00:00 UTC at the earliest",
        ),
        (Delivery { last_error: Some("410".into()), ..queued() }, "NOT delivered to pager: 410"),
        (Delivery { delivered_at: Some(NOW), ..queued() }, "delivered to pager at 00:00:00 UTC"),
    ] {
        let alert = AlertStep { deliveries: vec![delivery], ..AlertStep::default() };

        let last = texts(&Why::of_alerts(vec![alert])).pop();

        assert_eq!(last, Some(format!("Notification: {expected}")));
    }
}

#[test]
fn facts_of_a_past_alert_are_not_shown_as_current() {
    let facts = vec![Fact { kind: FactKind::Changed, text: "deploy v42".to_owned() }];
    let explanation = Some(Explanation { facts, ..Explanation::default() });
    let past = vec![AlertStep { state: AlertState::Resolved, explanation, ..Default::default() }];
    let change = "Last change: deploy v42".to_owned();

    assert!(texts(&Why::of_alerts(past.clone())).contains(&change));
    assert!(!texts(&Why::of_probe(&probe(), None, past)).contains(&change));
}

#[test]
fn probe_does_not_name_its_own_description_as_the_next_step() {
    for (step, runs_of, is_shown) in [
        ("`probity describe probe shop -n default` shows the runs", Some("shop"), false),
        ("`probity describe probe db -n default` shows the runs", Some("db"), true),
        ("follow https://wiki.test/shop", None, true),
    ] {
        let explanation = Some(Explanation {
            next_step: Some(step.into()),
            next_step_probe: runs_of.map(String::from),
            ..Default::default()
        });
        let alert = AlertStep { state: AlertState::Firing, explanation, ..Default::default() };

        let rows = texts(&Why::of_probe(&probe(), None, vec![alert]));

        assert_eq!(rows.contains(&format!("Next step: {step}")), is_shown, "{rows:?}");
    }
}

#[test]
fn quiet_alert_does_not_deny_earlier_notifications() {
    let mut probe = probe();
    probe.status.alerts.as_mut().expect("rules")[0].reason = None;

    let text = texts(&Why::of_probe(&probe, None, Vec::new())).join("\n");

    assert!(text.contains("Notification: the next time the alert fires"), "{text}");
}
