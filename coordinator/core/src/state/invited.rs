//! Tells what the invitation of a prober allows. The host of such a prober may be less trusted than
//! the cluster, so the terms come from the state, and never from the prober.

use std::borrow::Cow;

use probity_proto::v1::*;
use probity_proto::zone;

use super::State;

/// The invitation by which a prober has joined.
pub fn terms<'s>(state: &'s State, prober: &str) -> Option<&'s Invitation> {
    state.tokens.get(&state.invited.get(prober)?.token)?.invitation.as_ref()
}

/// Whether the state knows that a prober has joined by the invitation `id`.
pub fn is_bound(state: &State, prober: &str, id: &str) -> bool {
    state.invited.get(prober).is_some_and(|known| known.token == id)
}

/// Whether a prober may read the Secrets of Kubernetes that its checks name.
pub fn gets_kubernetes_secrets(state: &State, prober: &str) -> bool {
    terms(state, prober).is_none_or(|terms| terms.kubernetes_secrets)
}

/// Whether other probers have taken all places in the pool of this one.
pub fn is_pool_full(state: &State, prober: &str) -> bool {
    let is_alive = |name: &str| state.probers.get(name).is_some_and(|known| known.alive);
    let Some(own) = state.invited.get(prober) else { return false };
    let places = terms(state, prober).map_or(0, |terms| terms.pool as usize);
    let taken = state.invited.iter().filter(|p| p.token == own.token && is_alive(&p.name));
    places > 0 && !is_alive(prober) && taken.count() >= places
}

/// Returns a hello with the labels of its invitation, or `None` if the prober must wait.
pub(crate) fn admit<'h>(state: &State, hello: &'h ProberHello) -> Option<Cow<'h, ProberHello>> {
    let Some(terms) = terms(state, &hello.name) else { return Some(Cow::Borrowed(hello)) };
    if is_pool_full(state, &hello.name) {
        return None;
    }
    Some(Cow::Owned(ProberHello { labels: terms.labels.clone(), ..hello.clone() }))
}

/// Whether a silent prober is not missed: it is revoked, or its pool has only become smaller.
pub fn may_leave(state: &State, prober: &ProberRecord) -> bool {
    let stands_in = |other: &ProberRecord| {
        other.alive && zone::of(other) == zone::of(prober) && !zone::is_for_faults_only(other)
    };
    terms(state, &prober.name).is_some_and(|terms| {
        terms.probers_revoked || terms.pool > 0 && state.probers.iter().any(stands_in)
    })
}
