//! Keeps the meaning of stored probes that lack a [`StrictDefault`].
//!
//! The parser cannot know whether a probe is new, so it gives the default to all. This module takes
//! it back for the stored ones, before the change is drafted. So the core needs no rule for it.

use probity_coordinator_node::{Node, ProposeError};
use probity_core::renames::table_key;
use probity_core::{Key, Record, State};
use probity_resources::{ParsedResource, StrictDefault, former_name};

/// A resource of a change: its index, its key, the key of its declared former name, and the default
/// that the parser has added.
type Candidate = (usize, Key, Option<Key>, StrictDefault);

/// Removes each added default that the stored probe of the same or the former name lacks.
pub(super) async fn keep(
    node: &Node,
    resources: &mut [ParsedResource],
) -> Result<(), ProposeError> {
    let candidates = find_candidates(resources);
    if candidates.is_empty() {
        return Ok(());
    }
    for index in node.query(move |state, _| find_legacy(state, candidates)).await? {
        resources[index].remove_strict_default();
    }
    Ok(())
}

fn find_candidates(resources: &[ParsedResource]) -> Vec<Candidate> {
    let candidate = |(i, one): (usize, &ParsedResource)| {
        let added = one.strict_default()?;
        let former = former_name::of(&one.resource).as_ref().map(table_key);
        Some((i, one.resource.key(), former, added))
    };
    resources.iter().enumerate().filter_map(candidate).collect()
}

/// The indexes of the candidates that are stored without their default.
fn find_legacy(state: &State, mut candidates: Vec<Candidate>) -> Vec<usize> {
    candidates.retain(|(_, key, former, added)| {
        let stored = state.resources.get(key).or_else(|| state.resources.get(former.as_ref()?));
        stored.and_then(StrictDefault::lacked_by) == Some(*added)
    });
    candidates.into_iter().map(|(index, ..)| index).collect()
}

#[cfg(test)]
mod tests {
    use probity_resources::{SourceFile, parse};

    use super::*;

    fn journey(name: &str, fields: &str) -> ParsedResource {
        let text = format!(
            "{{apiVersion: probity/v1, kind: Probe, metadata: {{name: {name}}}, \
             spec: {{browser: {{journey: a/b.ts, {fields}}}}}}}"
        );
        parse(&[SourceFile { name: "a".to_owned(), text }], "default").resources.remove(0)
    }

    #[test]
    fn only_a_journey_that_is_stored_without_the_default_loses_it() {
        let mut old = journey("old", "trace: false");
        old.remove_strict_default();
        let mut state = State::new();
        state.resources.put(old.resource);
        state.resources.put(journey("strict", "trace: false").resource);
        state.resources.put(journey("lax", "allowSkips: true").resource);
        let edited = ["new", "old", "strict", "lax"].map(|name| journey(name, "trace: true"));

        let legacy = find_legacy(&state, find_candidates(&edited));

        assert_eq!(legacy, [1]);
    }
}
