//! Finds where alerts can stay open when a cluster continues from older data.

use probity_core::State;
use probity_proto::ResourceKind;
use probity_proto::receiver_kind::Audience;
use probity_proto::v1::resource::Spec;

/// The receivers at which an alert stays open until its resolve. In Alertmanager, it expires.
pub(crate) fn receivers_that_keep_alerts(state: &State) -> Vec<String> {
    let all = state.resources.prefix(&probity_proto::key::prefix(&[ResourceKind::Receiver.name()]));
    let keeping = all.filter(|resource| {
        let Some(Spec::Receiver(spec)) = &resource.spec else { return false };
        let audience = spec.receiver.as_ref().map(|receiver| receiver.audience());
        matches!(audience, Some(Audience::Pager | Audience::Webhook))
    });
    keeping.map(|resource| format!("{}/{}", resource.namespace, resource.name)).collect()
}
