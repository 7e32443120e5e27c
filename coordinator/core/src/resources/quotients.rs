//! Corrects the quotients of two rates that releases up to 0.4.0 have stored as `raw`.
//!
//! The core cannot parse a query, so the leader sends the new indicator with a read. The resource
//! then has the spec that its unchanged document gives today, and its past is read again.

use probity_proto::ResourceKind;
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::objective_sync::{self, Names};
use crate::alerting::conditions::slo_alerts;
use crate::slo::feed;
use crate::state::{State, events, resource_key, slos};

pub(crate) fn correct(state: &mut State, op: &PutCounts) {
    for counts in &op.objectives {
        if let Some(events) = &counts.as_events
            && feed::accepts(state, counts)
            && let Some((_, spec)) = slos::find(state, &counts.namespace, &counts.slo)
            && let Some(old @ Kind::Raw(_)) = spec.indicator.as_ref().and_then(|i| i.kind.clone())
        {
            let mut keys = owners(state, &counts.namespace, slos::slo_name(&counts.slo));
            keys.retain(|key| replace(state, key, &old, events));
            state.meta_mut().resource_revision += 1;
            let objectives = objective_sync::sync(state, &Vec::from_iter(&keys), &mut Names::new());
            slo_alerts::on_changed(state, &objectives, false);
        }
    }
}

/// An SLO, and the SLIs that it names.
fn owners(state: &State, namespace: &str, slo: &str) -> Vec<ResourceKey> {
    let key = |kind: ResourceKind, name: &str| ResourceKey {
        kind: kind.into(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    };
    let mut keys = vec![key(ResourceKind::Slo, slo)];
    if let Some(spec) =
        slos::lookup(state, namespace)(ResourceKind::Slo, slo).and_then(slos::spec_of)
    {
        let names = spec.objectives.iter().map(|o| &o.indicator_ref).chain([&spec.indicator_ref]);
        keys.extend(names.map(|name| key(ResourceKind::Sli, name)));
    }
    keys
}

fn indicators(resource: &mut Resource) -> Vec<&mut IndicatorSpec> {
    match &mut resource.spec {
        Some(Spec::Sli(sli)) => vec![sli],
        Some(Spec::Slo(slo)) => {
            let of_parts = slo.objectives.iter_mut().filter_map(|o| o.indicator.as_mut());
            of_parts.chain(slo.indicator.as_deref_mut()).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns whether the resource had the indicator `old`.
fn replace(state: &mut State, key: &ResourceKey, old: &Kind, new: &RatioIndicator) -> bool {
    let ResourceKey { kind, namespace, name } = key;
    let Some(stored) = state.resources.get(&resource_key(kind, namespace, name)) else {
        return false;
    };
    let mut corrected = stored.clone();
    for indicator in indicators(&mut corrected) {
        if indicator.kind.as_ref() == Some(old) {
            indicator.kind = Some(Kind::Ratio(new.clone()));
        }
    }
    if corrected == *stored {
        return false;
    }
    state.put_resource(corrected);
    let message = "now counts its raw quotient as events, and reads its past again".to_owned();
    events::record(state, "resource", namespace, &format!("{kind}/{name}"), message);
    true
}
