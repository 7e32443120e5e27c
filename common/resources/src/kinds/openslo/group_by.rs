//! Reads the annotation that gives an SLO a budget for each value of some labels.

use std::collections::BTreeSet;

use probity_proto::v1::resource::Spec;

/// The name of the annotation.
pub(crate) const ANNOTATION: &str = "probity/group-by";
/// Limits for the labels, whose names and values are part of each group's counts.
const LABELS_MAX: usize = 8;
const LABEL_BYTES_MAX: usize = 100;

/// Sets the labels of an SLO from a text such as `route, method`.
pub(crate) fn set(spec: &mut Spec, text: &str) -> Result<(), String> {
    let Spec::Slo(slo) = spec else { return Err("only an SLO can have groups".to_owned()) };
    if !slo.probe.is_empty() {
        return Err("groups need metrics, but the indicator is a probe".to_owned());
    }
    if slo.objectives.iter().any(|o| o.indicator.is_some() || !o.indicator_ref.is_empty()) {
        return Err("a composite cannot have groups".to_owned());
    }
    let labels: BTreeSet<&str> = text.split(',').map(str::trim).collect();
    if let Some(label) = labels.iter().find(|label| !is_label(label)) {
        return Err(format!(
            "cannot group by {label:?}: expected labels such as \"route, method\""
        ));
    }
    if labels.len() > LABELS_MAX {
        return Err(format!("has {} labels: expected at most {LABELS_MAX}", labels.len()));
    }
    slo.group_by = labels.into_iter().map(str::to_owned).collect();
    Ok(())
}

/// Whether the annotation can name all these labels.
pub(crate) fn accepts(labels: &[String]) -> bool {
    labels.len() <= LABELS_MAX && labels.iter().all(|label| is_label(label))
}

/// The name of the metric and the bound of a bucket differ between the queries of a ratio.
fn is_label(name: &str) -> bool {
    name.len() <= LABEL_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '.')
        && !["__name__", "le"].contains(&name)
}
