//! Checks where a probe has `$(secrets.NAME)`, and lists the names.
//!
//! A secret can stand only in a value that is sent. In a host name it would go to DNS servers, and
//! in an assertion the probe's author could guess it, whatever its `.allow` file says.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use probity_input::Value;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::secret_refs::{self, START};
use probity_proto::v1::ProbeSpec;
use regex::Regex;

use crate::errors::ValidationErrors;
use crate::read::At;
use crate::secret_name::secret_ref;

/// Limit for the references of a probe. A run reads a file for each.
const REFERENCES_MAX: usize = 100;

/// The paths of the values that may name a secret. Those of the group `url` are URLs.
static PLACES: LazyLock<Regex> = LazyLock::new(|| {
    let mut urls = vec![r"target|targets(\.static)?(\[\d+\])?(\.address|\.key)?".to_owned()];
    let mut others = vec![r"parameters\..*".to_owned()];
    for kind in ProbeKind::ALL {
        let below_kind = |field: &&str| format!(r"{kind}\.({field})");
        urls.extend(kind.facts().secret_urls.iter().map(below_kind));
        others.extend(kind.facts().secret_fields.iter().map(below_kind));
    }
    let pattern = format!(r"(?s)^spec\.((?<url>{})|{})$", urls.join("|"), others.join("|"));
    Regex::new(&pattern).expect("a valid pattern")
});

/// Reports each reference below `at` that no prober would replace.
pub(super) fn check_places(at: &At<'_>, errors: &mut ValidationErrors) {
    match &*at.node.value {
        Value::Sequence(items) => {
            for (i, node) in items.iter().enumerate() {
                check_places(&At { path: format!("{}[{i}]", at.path), node }, errors);
            }
        }
        Value::Mapping(entries) => {
            for (key, _, node) in entries {
                check_places(&At { path: format!("{}.{key}", at.path), node }, errors);
            }
        }
        Value::Scalar(text, _) => {
            let Some((before, _)) = text.split_once(START) else { return };
            let place = PLACES.captures(&at.path);
            if !place.is_some_and(|p| p.name("url").is_none() || secret_refs::is_past_host(before))
            {
                let hint = "it can stand in the path or query of a URL, and in headers, body, \
                    form, json and send";
                at.reject(errors, "a secret cannot stand here", hint);
            } else if let Some(why) = secret_refs::names(text).find_map(|n| secret_ref(n).err()) {
                at.reject(errors, why, "write $(secrets.NAME)");
            }
        }
    }
}

/// The secrets that the probe's own text names.
pub(super) fn names(spec: &ProbeSpec, at: &At<'_>, errors: &mut ValidationErrors) -> Vec<String> {
    let sent: Vec<&str> = spec.kind.iter().flat_map(secret_refs::of_check).collect();
    let of_targets = spec.targets.iter().flat_map(|target| secret_refs::names(&target.address));
    let names: BTreeSet<&str> = sent.iter().copied().chain(of_targets).collect();
    if sent.len().max(names.len()) > REFERENCES_MAX {
        let hint = format!("expected at most {REFERENCES_MAX}");
        at.reject(errors, "has too many references to secrets", hint);
    }
    names.into_iter().map(str::to_owned).collect()
}
