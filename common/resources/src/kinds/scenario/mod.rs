//! Defines `kind: Scenario` and checks its structure. Faults and their parameters are checked
//! later, against the definitions of the fault kinds.

mod alert_sources;
pub(crate) mod options;
mod steps;

use std::collections::BTreeMap;

use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use super::openslo::metric::promql;
use crate::define::*;

/// Limit for the parameters, target groups, steps, conditions or expectations of one scenario.
const LIST_MAX: usize = 100;

const VERDICTS: &[(&str, Verdict)] =
    &[("up", Verdict::Up), ("down", Verdict::Down), ("unknown", Verdict::Unknown)];
const EXPECTED_VERDICTS: &[(&str, Option<Verdict>)] = &[
    ("up", Some(Verdict::Up)),
    ("down", Some(Verdict::Down)),
    ("unknown", Some(Verdict::Unknown)),
    ("any", None),
];

fields! {
    struct ScenarioFields {
        /// Parameters, by name. Steps, load and matchLabels of targets refer to them as
        /// $(params.NAME).
        parameters: BTreeMap<String, ParameterFields> = map_of(LIST_MAX, None, object(as_written)),
        /// A game day whose steps and gates take longer is aborted.
        max_duration: u64 = duration().or("15m"),
        /// Whether the failures that the scenario expects spend the error budget. Alerts and
        /// budgetSpent count them in both cases.
        budget: bool = words(&[("count", false), ("exclude", true)]).or("count"),
        /// What happens to the notifications about the failures that the scenario expects.
        notifications: Option<ScenarioNotifications> = options::notifications().or("deliver"),
        /// Runs the scenario at regular times. Its author needs the role chaos or admin.
        schedule: Option<ScenarioSchedule> = options::schedule(),
        /// External alerting systems. Conditions and expectations refer to their alerts as
        /// SOURCE/ALERTNAME.
        alert_sources: Vec<ExternalSource> = alert_sources::sources(),
        /// Hosts or pods that get faults, by name.
        targets: BTreeMap<String, TargetFields> = map_of(LIST_MAX, None, object(as_written)),
        /// Conditions that must hold before the first step. Except for conditions on a budget, they
        /// must hold again after the last step.
        steady_state: Vec<Condition> = list_of(0..=LIST_MAX, "conditions", object(steady)),
        /// Commands that generate load, from before the first fault until the last fault is
        /// evaluated. If a command ends early, the game day continues.
        load: Vec<ScenarioStep> = steps::load(),
        /// Steps that run in order.
        steps: Vec<ScenarioStep> =
            list_of(1..=LIST_MAX, "steps", steps::step()).required(),
        /// Conditions that abort the game day immediately, also if they cannot be checked.
        abort_if: Vec<Condition> = list_of(0..=LIST_MAX, "conditions", object(guard)),
        /// Expected effects.
        expect: Vec<Expectation> = list_of(0..=LIST_MAX, "expectations", object(expectation)),
    }
}

/// The `spec` of a scenario.
pub(crate) fn spec() -> Type<ScenarioSpec> {
    object(scenario)
}

fn scenario(f: ScenarioFields, errors: &mut ValidationErrors) -> ScenarioSpec {
    let spec = ScenarioSpec {
        parameters: f.parameters.into_iter().map(parameter).collect(),
        max_duration_us: f.max_duration,
        exclude_budget: f.budget,
        notifications: f.notifications,
        schedule: f.schedule,
        alert_sources: f.alert_sources,
        targets: f.targets.into_iter().map(target).collect(),
        steady_state: f.steady_state,
        load: f.load,
        steps: f.steps,
        abort_if: f.abort_if,
        expect: f.expect,
    };
    alert_sources::check(&spec, &f.here, errors);
    options::check(&spec, &f.here, errors);
    spec
}

fields! {
    struct ParameterFields {
        /// The type of the value.
        r#type: String = word(&["duration", "int", "percent", "string", "rate"]).or("string"),
        /// The value if the game day is started without one.
        default: String = text(),
        /// The highest value that a game day may use.
        max: String = text(),
    }
}

fn parameter((name, f): (String, ParameterFields)) -> ScenarioParameter {
    ScenarioParameter { name, r#type: f.r#type, default: f.default, max: f.max }
}

fields! {
    struct TargetFields {
        /// Selects the probers whose hosts get the faults.
        selector: Selector =
            object(|f: SelectorFields, _| Selector { match_labels: f.match_labels }),
        /// Selects hosts by the names of their probers. Each must be connected.
        hosts: Vec<String> =
            list_of(1..=LIST_MAX, "names", text_like("db1")).by_default("every host"),
        /// Selects pods on these hosts, which get the faults instead.
        pods: Option<PodTargets> = object(|f: PodFields, _| PodTargets {
            match_labels: f.match_labels,
            match_expressions: f.match_expressions,
            namespace: f.namespace,
        }),
        /// Name of a probe. Chooses the hosts or pods whose target of this probe is up when the
        /// step begins. With no match, or more than max, the step injects nothing.
        where_up: String = name(),
        /// The percentage of the selected hosts or pods that get the faults.
        percent: u32 = int(1..=100).or("100"),
        /// The maximum number of hosts or pods that get the faults.
        max: u32 = int(1..=10_000),
        /// With max or percent: each run and each repetition chooses its hosts or pods at random.
        random: bool = flag().or("false"),
        /// A label of probers. Each run and each repetition keeps only the hosts that have one
        /// random value of it, or the pods on these hosts.
        one_of: String = parsed(label_text, "zone"),
        /// Allows the probes of a chosen host or pod to fail, until 1m after the undo.
        /// spec.notifications then applies to their alerts, which do not count as unexpected pages.
        may_fail: bool = flag().or("false"),
    }
    rules [
        Rule::requires("whereUp", "max"),
        Rule::excludes("whereUp", &["percent", "hosts", "random: true", "oneOf"]),
        Rule::any_of(&["max", "percent"], "has nothing to choose, because all get the fault")
            .with("random: true")
            .at("random")
            .hint("add max: 1"),
    ]
}

fields! {
    struct SelectorFields {
        /// Labels that a prober must have.
        match_labels: BTreeMap<String, String> = text_map(),
    }
}

fields! {
    struct PodFields {
        /// Labels that a pod must have.
        match_labels: BTreeMap<String, String> = text_map(),
        /// Conditions on its labels, as in Kubernetes.
        match_expressions: Vec<LabelExpression> =
            list_of(0..=LIST_MAX, "expressions", object(expression)),
        /// The Kubernetes namespace of the pods.
        namespace: String = text(),
    }
    rules [Rule::any_of(&["matchLabels", "matchExpressions"], "has no labels")
        .counting(Counts::Filled)
        .hint("expected for example {matchLabels: {app: checkout}}")]
}

fields! {
    struct ExpressionFields {
        /// The name of a label.
        key: String = parsed(label_text, "tier").required(),
        /// NotIn also matches a pod without the label.
        operator: String = word(&["In", "NotIn", "Exists", "DoesNotExist"]).required(),
        /// The values for In and NotIn.
        values: Vec<String> = list_of(0..=LIST_MAX, "values", parsed(label_text, "web")),
    }
}

fn label_text(text: &str) -> Result<String, String> {
    if !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c)) {
        return Ok(text.to_owned());
    }
    Err(format!("invalid part of a label {text:?}: expected letters, digits, -, _, . and /"))
}

fn expression(f: ExpressionFields, errors: &mut ValidationErrors) -> LabelExpression {
    if !f.operator.is_empty() && f.operator.ends_with("In") == f.values.is_empty() {
        let hint = "In and NotIn need values, and the others take none";
        f.here.reject(errors, "operator", "does not fit the values", hint);
    }
    LabelExpression { key: f.key, values: f.values, negated: f.operator.contains("Not") }
}

fn target((name, f): (String, TargetFields)) -> TargetGroup {
    TargetGroup {
        name,
        selector: Some(f.selector),
        hosts: f.hosts,
        percent: f.percent,
        max: f.max,
        pods: f.pods,
        where_up: f.where_up,
        may_fail: f.may_fail,
        random: f.random,
        one_of: f.one_of,
    }
}

const BUDGET_KEYS: &[&str] = &["budgetLeft", "budgetSpent", "budgetBelow"];
const CONDITION_FORMS: &str = "{probe, verdict}, {probe, downFor}, {slo, budgetLeft}, \
    {slo, budgetSpent}, {slo, budgetBelow}, {page: unexpected}, {promql, above}, {promql, below} \
    or {alert: SLO/RULE}";

fields! {
    struct ConditionFields {
        /// Name of a probe, for verdict or downFor.
        probe: String = text_like("web"),
        /// The probe has this verdict.
        verdict: Option<Verdict> = words(VERDICTS),
        /// For abortIf: a target of the probe has had no good run for this long. The probe gets
        /// extra runs, so this guard acts much sooner than a verdict.
        down_for: u64 = duration_in("1s", "1h"),
        /// Name of an SLO, for budgetLeft, budgetBelow or budgetSpent.
        slo: String = text_like("web"),
        /// At least this much of the error budget is left.
        budget_left: Option<u32> = percent(),
        /// Less than this much of the error budget is left.
        budget_below: Option<u32> = percent(),
        /// The game day has spent this much of the error budget.
        budget_spent: Option<u32> = percent(),
        /// This alert fires, as SLO/RULE or PROBE/RULE.
        alert: String = text_like("web/fast"),
        /// With false, the condition is that the alert does not fire.
        firing: bool = flag().or("true"),
        /// For abortIf: an urgent alert fires, and the scenario does not expect its probe to fail.
        page: bool = words(&[("unexpected", true)]),
        /// A query in PromQL, for above or below.
        promql: String = promql(),
        /// The result of the query is above this number.
        above: String = decimal(),
        /// The result of the query is below this number.
        below: String = decimal(),
        /// The name of the DataSource that runs the query.
        source: String = name().or("prometheus"),
    }
    rules [
        Rule::any_of(&["probe", "slo", "alert", "promql", "page"], "is not a condition")
            .hint(CONDITION_FORMS),
        Rule::requires("probe", "verdict")
            .without("downFor")
            .without("slo")
            .without("alert")
            .without("promql"),
        Rule::need(&["downFor"], "probe"),
        Rule::excludes("downFor", &["verdict"]),
        Rule::excludes("page", &["probe", "slo", "alert", "promql"]),
        Rule::need(&["budgetBelow"], "slo"),
        Rule::one_of("limit", BUDGET_KEYS)
            .with("slo")
            .without("probe")
            .without("alert")
            .without("promql"),
        Rule::one_of("limit", &["above", "below"])
            .with("promql")
            .without("probe")
            .without("slo")
            .without("alert"),
    ]
}

fn steady(f: ConditionFields, errors: &mut ValidationErrors) -> Condition {
    if f.page {
        f.here.reject(errors, "page", "is not a steady state", "move it to abortIf");
    }
    if f.down_for > 0 {
        f.here.reject(errors, "downFor", "is not a steady state", "move it to abortIf");
    }
    condition(f, errors)
}

fn guard(f: ConditionFields, errors: &mut ValidationErrors) -> Condition {
    if f.budget_left.is_some() && !f.slo.is_empty() {
        let (path, place) = f.here.at().locate("budgetLeft");
        let hint = "to abort when less is left, write budgetBelow";
        errors.warn(&path, place, "aborts while at least this much is left", hint);
    }
    condition(f, errors)
}

fn condition(f: ConditionFields, errors: &mut ValidationErrors) -> Condition {
    let has = |key| f.here.has(key);
    let is_query = has("promql") && has("above") != has("below");
    let forms: [(bool, &[&str]); 5] = [
        (f.page, &["page"]),
        (!f.probe.is_empty() && (has("verdict") || has("downFor")), &["probe", "verdict"]),
        (
            !f.slo.is_empty() && BUDGET_KEYS.iter().filter(|key| f.here.has(key)).count() == 1,
            &["slo", "budgetLeft", "budgetSpent", "budgetBelow"],
        ),
        (f.alert.contains('/'), &["alert", "firing"]),
        (is_query, &["promql", "above", "below", "source"]),
    ];
    if forms.iter().filter(|(is_complete, _)| *is_complete).count() == 1 {
        let others = forms.iter().filter(|(is_complete, _)| !is_complete);
        for key in others.flat_map(|(_, keys)| *keys).filter(|key| has(key)) {
            let (path, place) = f.here.at().locate(key);
            errors.warn(&path, place, "does not belong to this condition", CONDITION_FORMS);
        }
    } else if f.here.keeps_rules {
        f.here.reject(errors, "", "is not a condition", CONDITION_FORMS);
    }
    let query =
        PromqlCondition { query: f.promql, source: f.source, above: f.above, below: f.below };
    Condition {
        probe: f.probe,
        verdict: f.verdict.unwrap_or(Verdict::Unknown).into(),
        slo: f.slo,
        budget_left_ppm: f.budget_left,
        budget_spent_ppm: f.budget_spent,
        budget_below_ppm: f.budget_below,
        unexpected_page: f.page,
        chosen_pods: Vec::new(),
        down_for_us: f.down_for,
        alert: f.alert,
        not_firing: !f.firing,
        promql: is_query.then_some(query),
    }
}

const ALERT_KEYS: &[&str] = &["firesWithin", "resolvesWithin", "fires"];
const ALERT_HAS_NO_GOAL: &str = "does not say what the alert must do";
const ALERT_GOALS: &str = "firesWithin, resolvesWithin or fires: never";

fields! {
    struct ExpectationFields {
        /// The step to which the expectation applies. By default, it applies to each step.
        step: String = name(),
        /// An alert, as SLO/RULE or PROBE/RULE.
        alert: Option<String> = string(rule_name, "web/fast"),
        /// The alert must be delivered to each routed receiver within this time of the injection.
        fires_within: u64 = duration(),
        /// For firesWithin, only this receiver counts.
        receiver: String = name(),
        /// The alert must stop firing within this time of the undo.
        resolves_within: u64 = duration(),
        /// The alert must not fire.
        fires: bool = words(&[("never", true)]),
        /// Name of a probe.
        probe: Option<String> = text(),
        /// The verdict that the probe must have. The value any is for exploring: each fault ends
        /// once the probe is down, or has been good for the duration in `within`.
        verdict: Option<Verdict> = words(EXPECTED_VERDICTS),
        /// With `verdict: any`: the steps in which all runs must be good.
        survives: Vec<String> = list_of(0..=LIST_MAX, "steps", name()),
        /// The probe must have the verdict within this time of the injection.
        within: u64 = duration(),
        /// The probe must be up again within this time of the undo.
        recovers_within: u64 = duration(),
        /// Instead of verdict: the probe may be down for this long in a step, and must recover
        /// while the fault is active. After this time, its pages are delivered as in a real outage.
        outage_at_most: u64 = duration_in("100ms", "1d"),
        /// With `verdict: up` or outageAtMost: the maximum error rate during a fault.
        max_errors: Option<u32> = percent(),
        /// Name of an SLO.
        slo: String = text(),
        /// The game day may cost at most this much of the error budget.
        budget_spent: u32 = percent(),
        /// The name of an entry in targets: with whereUp for movesWithin, or with pods for
        /// readyWithin.
        target: Option<String> = text(),
        /// Another host or pod must take over the target's role, such as primary, within this time
        /// of the injection, and keep it until the undo.
        moves_within: u64 = duration_in("100ms", "1d"),
        /// The target must have as many ready pods as before the step within this time of the
        /// undo, or of the injection if the fault is permanent.
        ready_within: u64 = duration_in("1s", "1d"),
        /// A query in PromQL, whose result must stay above or below a number during the step.
        promql: String = promql(),
        /// The result of the query stays above this number.
        above: String = decimal(),
        /// The result of the query stays below this number.
        below: String = decimal(),
        /// The name of the DataSource that runs the query.
        source: String = name().or("prometheus"),
    }
    rules [
        Rule::one_of("subject", &["alert", "probe", "slo", "target", "promql"]),
        Rule::one_of("limit", &["movesWithin", "readyWithin"]).with("target"),
        Rule::need(&["movesWithin", "readyWithin"], "target"),
        Rule::one_of("limit", &["above", "below"]).with("promql"),
        Rule::need(&["above", "below", "source"], "promql"),
        Rule::any_of(ALERT_KEYS, ALERT_HAS_NO_GOAL).with("alert").hint(ALERT_GOALS),
        Rule::need(ALERT_KEYS, "alert"),
        Rule::requires("probe", "verdict").without("outageAtMost"),
        Rule::need(&["outageAtMost"], "probe"),
        Rule::excludes("outageAtMost", &["verdict", "within", "recoversWithin"]),
        Rule::need(&["verdict", "within", "recoversWithin", "maxErrors", "survives"], "probe"),
        Rule::excludes("maxErrors", &["within", "recoversWithin"]),
        Rule::need(&["receiver"], "firesWithin"),
        Rule::requires("slo", "budgetSpent"),
        Rule::need(&["budgetSpent"], "slo"),
        Rule::excludes("step", &["slo"]).hint("budgetSpent counts all steps together"),
    ]
}

fn rule_name(text: &str) -> Result<String, String> {
    if text.contains('/') {
        Ok(text.to_owned())
    } else {
        Err(format!("{text:?} does not name a rule (expected SLO/RULE)"))
    }
}

fn expectation(f: ExpectationFields, errors: &mut ValidationErrors) -> Expectation {
    let expect = if let Some(alert) = f.alert {
        let (never, fires_within_us, resolves_within_us) =
            (f.fires, f.fires_within, f.resolves_within);
        if never {
            f.here.warn_unused(errors, &ALERT_KEYS[..2], "with fires: never");
        } else if fires_within_us == 0 && resolves_within_us == 0 && f.here.keeps_rules {
            f.here.reject(errors, "", ALERT_HAS_NO_GOAL, ALERT_GOALS);
        }
        Expect::Alert(AlertExpectation {
            alert,
            never,
            fires_within_us,
            resolves_within_us,
            receiver: f.receiver,
        })
    } else if let Some(probe) = f.probe {
        let verdict = if f.here.has("outageAtMost") { Some(Verdict::Up) } else { f.verdict };
        if f.max_errors.is_some() && verdict != Some(Verdict::Up) && f.here.keeps_rules {
            let message = "is only for a probe that stays up";
            f.here.reject(errors, "maxErrors", message, "expected verdict: up");
        }
        if f.verdict == Some(Verdict::Up) && f.within > 0 && f.recovers_within > 0 {
            let (path, place) = f.here.at().locate("within");
            let limit = probity_proto::units::format_duration(f.within);
            let hint = format!(
                "for a failover, write {{probe: {probe}, outageAtMost: {limit}}}; for an outage \
                 that lasts until the undo, write verdict: down"
            );
            let message = "means up again in this time, also beside recoversWithin";
            errors.warn(&path, place, message, &hint);
        }

        Expect::Verdict(VerdictExpectation {
            probe,
            verdict: verdict.unwrap_or(Verdict::Down).into(),
            explores: verdict.is_none(),
            outage_max_us: f.outage_at_most,
            survives: f.survives,
            within_us: f.within,
            recovers_within_us: f.recovers_within,
            errors_max_ppm: f.max_errors,
        })
    } else if let Some(target) = f.target {
        match f.ready_within {
            0 => Expect::Move(MoveExpectation { target, within_us: f.moves_within }),
            within_us => Expect::Ready(ReadyExpectation { target, within_us, pods: None }),
        }
    } else if f.here.has("promql") {
        let ExpectationFields { promql: query, source, above, below, .. } = f;
        Expect::Promql(PromqlCondition { query, source, above, below })
    } else {
        Expect::Budget(BudgetExpectation { slo: f.slo, at_most_ppm: f.budget_spent })
    };
    Expectation { expect: Some(expect), step: f.step }
}
