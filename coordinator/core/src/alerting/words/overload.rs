//! The words of the ticket about an overloaded prober. They name a namespace, but none of its
//! probes, because the ticket belongs to another namespace.

use probity_proto::v1::ProberOverload;

use crate::state::State;

/// With a `state`, the counts are the current ones.
pub(super) fn describe(prober: &str, first: &ProberOverload, state: Option<&State>) -> String {
    let current = state.and_then(|state| state.probers.get(prober)?.overload.as_ref());
    let missed = &current.unwrap_or(first).missed;
    let Some((namespace, most)) = missed.iter().max_by_key(|(_, runs)| **runs) else {
        return format!("prober {prober} is overloaded");
    };
    let all: u64 = missed.values().sum();
    format!(
        "prober {prober} is overloaded: namespace {namespace} has {most} of its {all} missed runs; \
         see `probity get probes -n {namespace}`, or add probers"
    )
}
