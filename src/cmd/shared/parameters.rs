//! Reads and checks the values of `--set`.

use std::collections::BTreeMap;

use probity_resources::ParameterUse;

use crate::Fail;
use crate::args::named_values;

pub(crate) fn read(set: &[String]) -> Result<BTreeMap<String, String>, Fail> {
    let values = named_values(set)?;
    // In a script, an empty value mostly comes from a variable that is not set.
    if let Some((name, _)) = values.iter().find(|(_, value)| value.is_empty()) {
        return Err(Fail::misuse(format!("--set {name}= has no value: expected {name}=VALUE")));
    }
    Ok(values)
}

/// Refuses a misspelt `--set`. The probes would test their default, which is often production.
pub(crate) fn check_used(
    values: &BTreeMap<String, String>,
    parameters: &ParameterUse,
) -> Result<(), Fail> {
    let used = &parameters.names;
    let Some(name) = values.keys().find(|name| !used.contains(*name)) else { return Ok(()) };
    let mut message = format!("--set {name}: no resource refers to $(params.{name})");
    if !used.is_empty() {
        message += &format!(" (known: {})", Vec::from_iter(used.clone()).join(", "));
    }
    Err(Fail::misuse(message))
}
