//! Makes the SLO that `slo: 99.9%` in a probe stands for.
//!
//! It is an ordinary SLO, which the parser adds to the written resources. An annotation names its
//! probe, so the coordinator can delete the two together, and the core needs no rule for it.

use probity_input::{Node, Place};
use probity_proto::v1::Resource;
use probity_proto::{OPENSLO_VERSION, ResourceKind, names, units};
use serde_json::{Value, json};

use crate::define::shape::{Format, Shape, TextShape};
use crate::define::{Type, name, scalar};
use crate::made_nodes::node_at;

/// The annotation of an SLO that names its probe.
pub const ANNOTATION: &str = "probity/probe";
const SUFFIX: &str = "-availability";
/// The longest name of a probe that can own an SLO.
pub(crate) const PROBE_NAME_BYTES_MAX: usize = names::NAME_BYTES_MAX - SUFFIX.len();

/// The name of the SLO of a probe.
pub fn name_for(probe: &str) -> String {
    format!("{probe}{SUFFIX}")
}

/// The name of the probe that owns a resource, if one does.
pub fn owner(resource: &Resource) -> Option<&str> {
    if resource.kind != ResourceKind::Slo || !resource.document_json.contains(ANNOTATION) {
        return None;
    }
    let document: Value = serde_json::from_str(&resource.document_json).ok()?;
    let named = &document["metadata"]["annotations"][ANNOTATION];
    resource.name.strip_suffix(SUFFIX).filter(|probe| named == probe)
}

/// Reads an objective such as `99.9%` or `99.9`, and returns it with its sign.
pub fn slo_percent(text: &str) -> Result<String, String> {
    let percent = format!("{}%", text.trim().strip_suffix('%').unwrap_or(text).trim());
    // The default rule with a burn rate of 14.4 can never fire for an objective of 93 %.
    match units::parse_percent_ppm(&percent) {
        Ok(940_001..1_000_000) => Ok(percent),
        Ok(_) | Err(_) => Err(format!(
            "invalid objective {text:?}: expected a percentage above 94 and below 100, such as \
             99.9% (a lower one needs an SLO with its own alert policy)"
        )),
    }
}

/// The field `slo` of a probe.
pub(crate) fn objective() -> Type<String> {
    let shape = TextShape {
        format: Format::NumberOrPercent,
        example: "99.9%",
        range: "above 94 and below 100".to_owned(),
        above: Some(94),
        below: Some(100),
        at_most: None,
    };
    scalar(Shape::Text(shape), slo_percent).then(|percent, _, errors| {
        errors.owned_slo = Some(percent.clone());
        Some(percent)
    })
}

/// The field `sloPolicy` of a probe.
pub(crate) fn policy() -> Type<String> {
    name().then(|policy, _, errors| {
        errors.owned_slo_policy = Some(policy.clone());
        Some(policy)
    })
}

/// The document of a probe's SLO.
pub(crate) fn document(
    probe: &Resource,
    percent: &str,
    policy: Option<&str>,
    place: Place,
) -> Node {
    let source = |spec: Value| json!({"metricSource": {"type": "probity", "spec": spec}});
    let number = percent.trim_end_matches('%').parse::<f64>().unwrap_or_default();
    let mut document = json!({
        "apiVersion": OPENSLO_VERSION,
        "kind": ResourceKind::Slo.name(),
        "metadata": {
            "name": name_for(&probe.name),
            "labels": probe.labels,
            "annotations": {ANNOTATION: probe.name},
        },
        "spec": {
            "service": probe.labels.get("service").unwrap_or(&probe.name),
            "indicator": {"spec": {"ratioMetric": {
                "good": source(json!({"probe": probe.name, "outcome": "good"})),
                "total": source(json!({"probe": probe.name})),
            }}},
            "timeWindow": [{"duration": "30d", "isRolling": true}],
            "objectives": [{"displayName": "availability", "targetPercent": number}],
        },
    });
    if let Some(policy) = policy {
        document["spec"]["alertPolicies"] = json!([{"alertPolicyRef": policy}]);
    }
    node_at(&document, place)
}
