//! Defines the kinds `AlertPolicy`, `AlertCondition` and `AlertNotificationTarget`.
//!
//! Each can be a document of its own, or stand in place of a reference to it. The core makes one
//! burn rate rule from each policy of an SLO.

use probity_input::Node;
use probity_proto::v1::*;
use probity_proto::{OPENSLO_VERSION, text, units};

use super::names::{openslo_name, reference};
use super::objective::comparison;
use super::window::{Length, length_in};
use crate::define::*;
use crate::kinds::burn_rate_policy::{check_rule_name, severity};
use crate::read::At;

/// Limit for the policies of one SLO. Each objective evaluates a rule for each.
const POLICIES_MAX: usize = 16;
/// Limit for the targets of one policy. Each becomes a label of its alerts.
const TARGETS_MAX: usize = 16;
/// Limit for the bytes of a target, which becomes part of a label's name.
const TARGET_BYTES_MAX: usize = 200;

/// An object, or the name of a resource that has it.
enum Entry<T> {
    Inline(T),
    Named(String),
}

fields! {
    struct UseFields {
        /// The name of a BurnRatePolicy, or else of an AlertPolicy.
        alert_policy_ref: Option<String> = reference("web"),
        /// May be left out.
        _api_version: String = word(&[OPENSLO_VERSION]),
        /// May be left out.
        _kind: String = word(&["AlertPolicy"]),
        /// Identifies a policy that is defined inline.
        metadata: Option<String> = object(policy_name),
        /// A policy that is defined inline.
        spec: Option<AlertPolicySpec> = policy_spec(),
    }
    rules [
        Rule::one_of("policy", &["alertPolicyRef", "spec"]),
        Rule::requires("spec", "metadata")
            .without("alertPolicyRef")
            .hint("its name becomes the name of the rule"),
    ]
}

fields! {
    struct PolicyMetadataFields {
        /// The name of the policy's rule: `probity alert explain SLO/NAME`.
        name: String = openslo_name().required(),
        /// A display name. It is stored, but has no effect.
        _display_name: () = note(),
        /// Accepted and stored, but without effect.
        _labels: () = note(),
        /// Accepted and stored, but without effect.
        _annotations: () = note(),
    }
}

fn policy_name(f: PolicyMetadataFields, errors: &mut ValidationErrors) -> String {
    check_rule_name(&f.name, &f.here, errors);
    f.name
}

/// The `alertPolicies` of an SLO.
pub(super) fn uses() -> Type<Vec<AlertPolicyUse>> {
    list_of(0..=POLICIES_MAX, "policies", object(as_written::<UseFields>)).then(|all, _, errors| {
        let mut uses: Vec<AlertPolicyUse> = Vec::new();
        for f in all.into_iter().filter(|f| f.here.keeps_rules) {
            warn_beside_reference(&f.here, "alertPolicyRef", errors);
            let name = f.alert_policy_ref.or(f.metadata).unwrap_or_default();
            if !name.is_empty() && uses.iter().any(|earlier| earlier.name == name) {
                f.here.reject(errors, "", format!("policy {name:?} is given twice"), "");
            }
            uses.push(AlertPolicyUse { name, inline: f.spec });
        }
        Some(uses)
    })
}

fn warn_beside_reference(here: &Here, key: &str, errors: &mut ValidationErrors) {
    if here.has(key) && here.keeps_rules {
        here.warn_unused(errors, &["metadata"], &format!("beside {key}"));
    }
}

fields! {
    struct PolicyFields {
        /// A description of the policy.
        description: String = text(),
        /// Alert while the condition holds.
        alert_when_breaching: bool = flag().or("true"),
        /// Alert while the SLO has no data.
        alert_when_no_data: bool = flag().or("false"),
        /// Receivers are always notified when an alert resolves, so false only causes a warning.
        alert_when_resolved: bool = flag().or("true"),
        /// When the alert fires.
        conditions: Vec<Entry<AlertConditionSpec>> =
            list_of(0..=1, "conditions", object(condition_entry).flatten())
                .hint("write one policy for each condition"),
        /// The intended recipients of the alerts. Each target becomes the label notify_TARGET with
        /// the value true, which routes can match.
        notification_targets: Vec<Entry<NotificationTargetSpec>> =
            list_of(0..=TARGETS_MAX, "targets", object(target_entry).flatten()),
    }
}

/// The `spec` of an alert policy.
pub(crate) fn policy_spec() -> Type<AlertPolicySpec> {
    object(policy)
}

fn policy(mut f: PolicyFields, errors: &mut ValidationErrors) -> AlertPolicySpec {
    if !f.alert_when_resolved {
        let why = "because receivers always learn of the end of an alert";
        f.here.warn_unused(errors, &["alertWhenResolved"], why);
    }
    if !f.alert_when_breaching {
        f.here.warn_unused(errors, &["conditions"], "with alertWhenBreaching: false");
    }
    let written = f.here.written("conditions").filter(|node| !node.is_null());
    let is_empty = written.is_none_or(|node| node.items().is_ok_and(<[Node]>::is_empty));
    if is_empty && f.alert_when_breaching && !f.alert_when_no_data {
        let (path, place) = f.here.at().locate("");
        let hint = "add a condition, or alertWhenNoData: true";
        errors.add_if_new(&path, place, "has no condition, so it never alerts", hint);
    }
    let mut spec = AlertPolicySpec {
        description: f.description,
        when_no_data: f.alert_when_no_data,
        when_breaching: f.alert_when_breaching,
        ..AlertPolicySpec::default()
    };
    match f.conditions.pop() {
        Some(Entry::Inline(condition)) => spec.condition = Some(condition),
        Some(Entry::Named(name)) => spec.condition_ref = name,
        None => {}
    }
    for target in f.notification_targets {
        match target {
            Entry::Inline(target) => spec.targets.push(target),
            Entry::Named(name) => spec.target_refs.push(name),
        }
    }
    spec
}

fields! {
    struct ConditionEntryFields {
        /// The name of an AlertCondition.
        condition_ref: Option<String> = openslo_name(),
        /// May be left out.
        _api_version: String = word(&[OPENSLO_VERSION]),
        /// May be left out.
        _kind: String = word(&["AlertCondition"]),
        /// OpenSLO's metadata of the condition. It is stored, but has no effect.
        _metadata: () = note(),
        /// A condition that is defined inline.
        spec: Option<AlertConditionSpec> = condition_spec(),
    }
    rules [Rule::one_of("condition", &["conditionRef", "spec"])]
}

fn condition_entry(
    f: ConditionEntryFields,
    errors: &mut ValidationErrors,
) -> Option<Entry<AlertConditionSpec>> {
    warn_beside_reference(&f.here, "conditionRef", errors);
    f.condition_ref.map(Entry::Named).or(f.spec.map(Entry::Inline))
}

fields! {
    struct ConditionFields {
        /// A description of the condition.
        description: String = text(),
        /// Any word that your routes use, such as page.
        severity: String = severity().required(),
        /// The burn rate at which the alert fires.
        condition: AlertConditionSpec = object(burn_rate).flatten().guard(is_burn_rate).required(),
    }
}

/// The `spec` of an alert condition.
pub(crate) fn condition_spec() -> Type<AlertConditionSpec> {
    object(|f: ConditionFields, _| AlertConditionSpec {
        description: f.description,
        severity: f.severity,
        ..f.condition
    })
}

/// Rejects a condition of another kind. Its other keys are skipped, because their meaning is
/// unknown.
fn is_burn_rate(at: &At<'_>, errors: &mut ValidationErrors) -> bool {
    let kind = at.node.get("kind").filter(|node| !node.is_null()).and_then(Node::text);
    let Some(kind) = kind.filter(|kind| !kind.eq_ignore_ascii_case("burnrate")) else {
        return true;
    };
    let (path, place) = at.locate("kind");
    let message = format!("a condition of the kind {kind:?} never alerts");
    errors.add_if_new(&path, place, &message, "expected burnrate");
    false
}

fields! {
    struct BurnRateFields {
        /// The only kind is burnrate.
        _kind: String = text_like("burnrate").or("burnrate"),
        /// How the burn rate compares with threshold. lt and lte are rejected.
        op: Option<Comparison> = comparison().by_default("gte"),
        /// How many times faster than allowed the budget is spent, such as 14.4.
        threshold: Option<u64> =
            formatted(shape::Format::Number, "14.4", units::parse_milli).required(),
        /// The time over which the burn rate is measured.
        lookback_window: Option<Length> = length_in("1m", "30d", "1h").required(),
        /// How long the condition must hold before the alert fires.
        alert_after: u64 = duration_in("0s", "30d").or("0m"),
    }
}

fn burn_rate(f: BurnRateFields, errors: &mut ValidationErrors) -> Option<AlertConditionSpec> {
    let op = if f.here.has("op") { f.op? } else { Comparison::Gte };
    let burn_rate_milli = match (op, f.threshold?) {
        (Comparison::Gte, 0) => {
            let message = "a burn rate of 0 always fires";
            f.here.reject(errors, "threshold", message, "expected for example 14.4");
            0
        }
        (Comparison::Gte, milli) => milli,
        (Comparison::Gt, milli) => milli.saturating_add(1),
        (Comparison::Lt | Comparison::Lte, _) => {
            let (path, place) = f.here.at().locate("op");
            let message = "the condition never alerts, because a low burn rate is not a failure";
            errors.add_if_new(&path, place, message, "write gte to alert on a high burn rate");
            0
        }
    };
    Some(AlertConditionSpec {
        burn_rate_milli,
        lookback_us: f.lookback_window?.us,
        alert_after_us: f.alert_after,
        ..AlertConditionSpec::default()
    })
}

fields! {
    struct TargetEntryFields {
        /// The name of an AlertNotificationTarget.
        target_ref: Option<String> = openslo_name(),
        /// May be left out.
        _api_version: String = word(&[OPENSLO_VERSION]),
        /// May be left out.
        _kind: String = word(&["AlertNotificationTarget"]),
        /// OpenSLO's metadata of the target. It is stored, but has no effect.
        _metadata: () = note(),
        /// A target that is defined inline.
        spec: Option<NotificationTargetSpec> = target_spec(),
    }
    rules [Rule::one_of("target", &["targetRef", "spec"])]
}

fn target_entry(
    f: TargetEntryFields,
    errors: &mut ValidationErrors,
) -> Option<Entry<NotificationTargetSpec>> {
    warn_beside_reference(&f.here, "targetRef", errors);
    f.target_ref.map(Entry::Named).or(f.spec.map(Entry::Inline))
}

fields! {
    struct TargetFields {
        /// A description of the notification target.
        description: String = text(),
        /// A word such as slack. Alerts get the label notify_slack with the value true, which
        /// routes can match. In the label's name, _ replaces each character that is not a letter or
        /// a digit.
        target: String = parsed(target, "slack").required(),
    }
}

/// The `spec` of a notification target.
pub(crate) fn target_spec() -> Type<NotificationTargetSpec> {
    object(|f: TargetFields, _| NotificationTargetSpec {
        description: f.description,
        target: f.target,
    })
}

fn target(word: &str) -> Result<String, String> {
    if !(1..=TARGET_BYTES_MAX).contains(&word.len()) || word.contains(text::is_active) {
        return Err(format!(
            "invalid target {word:?}: expected a word such as slack, of 1 to {TARGET_BYTES_MAX} \
             bytes"
        ));
    }
    Ok(word.to_owned())
}
