//! Derives the `WrittenSettings` of probes that were stored before command version 6.
//!
//! The core has no JSON parser, so this searches the stored document as release 0.5.0 does. That
//! document is compact JSON, in whose strings each quote is escaped.

use std::collections::BTreeSet;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::state::{Rule, State};

/// The written settings of a probe, at any command version.
pub(crate) fn written_settings(state: &State, probe: &Resource) -> WrittenSettings {
    if state.follows(Rule::TypedSettings) {
        return probe.written.as_deref().cloned().unwrap_or_default();
    }
    search(&probe.document_json)
}

/// Stores the written settings of all probes.
pub(crate) fn migrate(state: &mut State) {
    let probes = state.resources.iter().filter(|one| matches!(one.spec, Some(Spec::Probe(_))));
    let changed = probes.filter_map(|probe| {
        let written = search(&probe.document_json);
        if written == WrittenSettings::default() {
            return None;
        }
        Some(Resource { written: Some(Box::new(written)), ..probe.clone() })
    });
    for probe in Vec::from_iter(changed) {
        state.resources.put(probe);
    }
}

fn search(document: &str) -> WrittenSettings {
    let objects = document.split(r#""verdict":{"#).skip(1);
    let mut objects = objects.filter_map(|rest| rest.split('}').next());
    let names = document.split(r#""secretRef":""#).skip(1);
    let names: BTreeSet<&str> = names.filter_map(|rest| rest.split('"').next()).collect();
    WrittenSettings {
        has_quorum: objects
            .any(|keys| keys.contains(r#""quorum":"#) && !keys.contains(r#""quorum":null"#)),
        secret_refs: names.into_iter().map(str::to_owned).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_quorum_is_found() {
        for (document, expected) in [
            (r#"{"spec":{"verdict":{"downAfter":3,"quorum":2}}}"#, true),
            (r#"{"spec":{"verdict":{"downAfter":3},"x":{"quorum":2}}}"#, false),
            (r#"{"spec":{"body":"\"verdict\":{\"quorum\":2}"}}"#, false),
        ] {
            assert_eq!(search(document).has_quorum, expected, "{document}");
        }
    }
}
