//! Alert policies, their conditions and their targets, and the rules of a burn rate policy.

use probity_proto::v1::*;

use super::*;

const SLO: &str = "indicatorRef: web, objectives: [{target: 0.9}]";

fn condition(fields: &str) -> String {
    format!("severity: page, condition: {{{fields}}}")
}

#[test]
fn condition_has_the_lowest_burn_rate_that_meets_it() {
    for (fields, milli, warnings) in [
        ("op: gte", 14_400, &[][..]),
        ("kind: BurnRate", 14_400, &[]),
        ("kind: burnrate, op: gt", 14_401, &[]),
        ("op: lte", 0, &["spec.condition.op: the condition never alerts"]),
        ("op: lt", 0, &["spec.condition.op: the condition never alerts"]),
        ("kind: budget, left: 1", 0, &["spec.condition.kind: a condition of the kind \"budget\""]),
    ] {
        let spec = condition(&format!("{fields}, threshold: 14.4, lookbackWindow: 1h"));

        let Spec::AlertCondition(found) = lowered("AlertCondition", &spec, warnings) else {
            panic!("not a condition")
        };

        assert_eq!((found.burn_rate_milli, found.severity.as_str()), (milli, "page"), "{fields}");
    }
}

#[test]
fn error_in_a_condition_gets_one_message() {
    for (fields, expected) in [
        ("threshold: 0, lookbackWindow: 1h", "threshold: a burn rate of 0 always fires"),
        ("lookbackWindow: 1h", "threshold: is missing"),
        ("threshold: 0, lookbackWindow: 1h, op: eq", "op: \"eq\" is unknown"),
        ("threshold: 2, lookbackWindow: 30s", "lookbackWindow: 30s is out of range"),
        ("threshold: 2, lookbackWindow: 1Q", "lookbackWindow: 1Q is out of range"),
    ] {
        assert_error("AlertCondition", &condition(fields), &format!("spec.condition.{expected}"));
    }
}

#[test]
fn policy_has_its_parts_in_place_or_by_name() {
    let fields = format!(
        "{SLO}, alertPolicies: [{{alertPolicyRef: slow}}, {{kind: AlertPolicy, metadata: {{name: \
         fast}}, spec: {{alertWhenNoData: true, conditions: [{{kind: AlertCondition, metadata: \
         {{name: a}}, spec: {{{}}}}}], notificationTargets: [{{targetRef: mail}}, {{kind: \
         AlertNotificationTarget, metadata: {{name: b}}, spec: {{target: slack}}}}]}}}}]",
        condition("threshold: 2, lookbackWindow: 1d, alertAfter: 5m")
    );

    let spec = slo(&fields, &[]);

    let inline = Some(AlertPolicySpec {
        when_no_data: true,
        when_breaching: true,
        condition: Some(AlertConditionSpec {
            severity: "page".to_owned(),
            burn_rate_milli: 2_000,
            lookback_us: DAY_US,
            alert_after_us: 5 * MINUTE_US,
            ..Default::default()
        }),
        targets: vec![NotificationTargetSpec { target: "slack".to_owned(), ..Default::default() }],
        target_refs: vec!["mail".to_owned()],
        ..Default::default()
    });
    let expected = [
        AlertPolicyUse { name: "slow".to_owned(), inline: None },
        AlertPolicyUse { name: "fast".to_owned(), inline },
    ];
    assert_eq!(spec.alert_policies, expected);
    assert_eq!((spec.policy.as_str(), spec.no_alerts), ("", false));
}

#[test]
fn policy_warns_of_what_it_does_not_do() {
    let named = "conditions: [{conditionRef: a}]";
    for (spec, warning) in [
        (&*format!("{named}, alertWhenResolved: false"), "spec.alertWhenResolved: has no effect"),
        (&format!("{named}, alertWhenBreaching: false"), "spec.conditions: has no effect"),
        ("conditions: []", "spec: has no condition, so it never alerts"),
        ("conditions: [{conditionRef: a, metadata: {}}]", "spec.conditions[0].metadata: has no"),
    ] {
        lowered("AlertPolicy", spec, &[warning]);
    }
}

#[test]
fn error_in_the_policies_of_an_slo_gets_one_message() {
    let inline = |spec: &str| format!("{{metadata: {{name: a}}, spec: {{{spec}}}}}");
    for (policies, expected) in [
        ("{alertPolicyRef: a}, {alertPolicyRef: a}", "[1]: policy \"a\" is given twice"),
        ("{alertPolicyRef: a, spec: {}}", "[0]: expected exactly one policy"),
        ("{spec: {}}", "[0].metadata: is missing"),
        ("{metadata: {name: no-data}, spec: {}}", "[0].metadata: the name no-data is reserved"),
        ("{kind: SLI, alertPolicyRef: a}", "[0].kind: \"SLI\" is unknown"),
        (
            &inline("conditions: [{conditionRef: a}, {conditionRef: b}]"),
            "[0].spec.conditions: 2 conditions are given",
        ),
        (
            &inline("notificationTargets: [{spec: {target: ''}}]"),
            "[0].spec.notificationTargets[0].spec.target: invalid target",
        ),
    ] {
        let spec = format!("service: a, {SLO}, alertPolicies: [{policies}]");
        assert_error("SLO", &spec, &format!("spec.alertPolicies{expected}"));
    }
}

#[test]
fn burn_rate_rule_has_its_own_delay_labels_and_annotations() {
    let policy = |more| format!("rules: [{{name: a, burnRate: 2, long: 1h, short: 5m, {more}}}]");
    let spec = policy("for: 2m, labels: {tier: fast}, annotations: {runbook_url: b}");

    let Spec::BurnRatePolicy(found) = lowered("BurnRatePolicy", &spec, &[]) else {
        panic!("not a policy")
    };

    let rule = &found.rules[0];
    assert_eq!(rule.for_us, 2 * MINUTE_US);
    assert_eq!((&*rule.labels["tier"], &*rule.annotations["runbook_url"]), ("fast", "b"));
    let reserved = "spec.rules[0].labels: label \"slo\" is set by Probity";
    assert_error("BurnRatePolicy", &policy("labels: {slo: a}"), reserved);
}
