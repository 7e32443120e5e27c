//! What the editor of the web pages must know about proposed probes.

use super::{content, slo_policy};

/// How a proposed file begins. The web pages of `up` change only files with this beginning.
pub const FIRST_LINE: &str = "# Edit this file as you like.";

/// The document with the alert rules for the SLO of a probe. It begins with `---`.
pub fn slo_policy_yaml(probe: &str, probers: u32) -> String {
    slo_policy::yaml(probe, probers)
}

/// The names that a proposed pattern looks for. `None` for any other pattern.
pub fn names_in(pattern: &str) -> Option<Vec<String>> {
    let (any, _) = pattern.split_once("|(?i)")?;
    let names: Vec<String> = any.split('|').map(|name| name.replace('\\', "")).collect();
    (content::any_name(&names) == pattern).then_some(names)
}
