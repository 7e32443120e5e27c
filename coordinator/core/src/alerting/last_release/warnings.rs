//! Version 3 has a fallback only for the urgent warnings of members.

use probity_proto::v1::MemberWarning;
use probity_proto::v1::alert_evidence::Problem;

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::alerting::outbox;
use crate::alerting::urgent::UrgentReceivers;
use crate::state::State;
use crate::table::{Record, pair_key};

/// Sends a page that no route matches to those who rely on this cluster.
pub(crate) fn fall_back(state: &mut State, member: &str, warning: &MemberWarning) {
    let kind = warning.kind();
    let anywhere = BuiltInAlert::Warning { namespace: "", member, kind, is_urgent: true };
    if !built_in::routed_namespaces(state, anywhere).is_empty() {
        return;
    }
    let receivers = UrgentReceivers::of(state).0.into_keys();
    for (namespace, receiver) in receivers.take(built_in::NAMESPACES_MAX) {
        let alert = BuiltInAlert::Warning { namespace: &namespace, member, kind, is_urgent: true };
        built_in::open(state, alert, Problem::Warning(warning.clone()));
        if let Some(alert) = state.alerts.get(&alert.record().key())
            && let Some(episode) = state.episodes.get(&alert.episode)
            && state.outbox.get(&pair_key(&episode.id, &receiver)).is_none()
        {
            let row = outbox::new_row(state, episode, &receiver, None);
            state.outbox.put(row);
        }
    }
}
