//! Turns the warnings in a member's record into alerts, one for each kind.
//!
//! To add a kind, extend `WarningKind`: the compiler then asks for its names and its words.

use probity_proto::v1::MemberWarning;
use probity_proto::v1::alert_evidence::Problem;

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::alerting::outages::subjects;
use crate::alerting::{AlertSource, HasSource};
use crate::state::State;

/// Fires and resolves alerts after the warnings of a member have changed.
pub(crate) fn update(
    state: &mut State,
    member: &str,
    before: &[MemberWarning],
    after: &[MemberWarning],
) {
    for ended in before.iter().filter(|old| !after.iter().any(|new| continues(old, new))) {
        let alerts = state.alerts.iter().filter(|a| a.source() == AlertSource::Member(member));
        for namespace in alerts.map(|alert| alert.namespace.clone()).collect::<Vec<_>>() {
            built_in::resolve(state, ticket(&namespace, member, ended));
        }
    }
    for warning in after.iter().filter(|new| !before.iter().any(|old| continues(old, new))) {
        open(state, member, warning);
    }
}

/// Whether the alert of `old` also serves for `new`. An additional credential needs a notification.
fn continues(old: &MemberWarning, new: &MemberWarning) -> bool {
    old.kind == new.kind && old.urgent == new.urgent && !subjects::adds_credential(new, old)
}

fn ticket<'a>(namespace: &'a str, member: &'a str, warning: &MemberWarning) -> BuiltInAlert<'a> {
    BuiltInAlert::Warning { namespace, member, kind: warning.kind(), is_urgent: warning.urgent }
}

fn open(state: &mut State, member: &str, warning: &MemberWarning) {
    let problem = Problem::Warning(warning.clone());
    for namespace in built_in::namespaces_to_page(state, ticket("", member, warning)) {
        built_in::open(state, ticket(&namespace, member, warning), problem.clone());
    }
}
