//! Turns the warnings in a member's record into alerts, one for each kind.
//!
//! To add a kind, extend `WarningKind`: the compiler then asks for its names and its words.

use probity_proto::v1::MemberWarning;
use probity_proto::v1::alert_evidence::Problem;

use crate::alerting::tickets::{self, Ticket};
use crate::alerting::urgent::UrgentReceivers;
use crate::alerting::{AlertSource, HasSource, outbox};
use crate::state::State;
use crate::table::{pair_key, path_key};

/// Fires and resolves alerts after the warnings of a member have changed.
pub(crate) fn update(
    state: &mut State,
    member: &str,
    before: &[MemberWarning],
    after: &[MemberWarning],
) {
    let has = |all: &[MemberWarning], one: &MemberWarning| {
        all.iter().any(|other| other.kind == one.kind && other.urgent == one.urgent)
    };
    for ended in before.iter().filter(|warning| !has(after, warning)) {
        let alerts = state.alerts.iter().filter(|a| a.source() == AlertSource::Member(member));
        for namespace in alerts.map(|alert| alert.namespace.clone()).collect::<Vec<_>>() {
            tickets::resolve(state, ticket(&namespace, member, ended));
        }
    }
    for warning in after.iter().filter(|warning| !has(before, warning)) {
        open(state, member, warning);
    }
}

fn ticket<'a>(namespace: &'a str, member: &'a str, warning: &MemberWarning) -> Ticket<'a> {
    Ticket::Warning { namespace, member, kind: warning.kind(), is_urgent: warning.urgent }
}

fn open(state: &mut State, member: &str, warning: &MemberWarning) {
    let open_in = |state: &mut State, namespace: &str| {
        tickets::open(state, ticket(namespace, member, warning), Problem::Warning(warning.clone()));
    };
    let anywhere = ticket("", member, warning);
    for namespace in tickets::namespaces_to_page(state, anywhere) {
        open_in(state, &namespace);
    }
    if !warning.urgent || tickets::is_routed(state, anywhere) {
        return;
    }
    // No route matches the page, so it goes to those who rely on this cluster.
    let source = AlertSource::Member(member).to_string();
    let (rule, _) = tickets::names_of_warning(warning.kind());
    let receivers = UrgentReceivers::of(state).0.into_keys();
    for (namespace, receiver) in receivers.take(tickets::PAGED_NAMESPACES_MAX) {
        open_in(state, &namespace);
        if let Some(alert) = state.alerts.get(&path_key([&namespace, &source, rule]))
            && let Some(episode) = state.episodes.get(&alert.episode)
            && state.outbox.get(&pair_key(&episode.id, &receiver)).is_none()
        {
            let row = outbox::new_row(state, episode, &receiver, None);
            state.outbox.put(row);
        }
    }
}
