//! Opens one ticket for a prober that keeps losing its connection, but never for long enough to
//! count as silent. The ticket resolves when the prober has stayed connected for 10 minutes.

use probity_proto::v1::ProberRecord;
use probity_proto::v1::alert_evidence::{ProberSilent, Problem};

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::state::{Rule, State};

/// A few restarts in a row are usual during a set-up or an upgrade.
const RECONNECTS_MIN: u32 = 5;

/// Counts the return of a prober. Call this before its record is stored.
pub(super) fn on_return(state: &mut State, prober: &mut ProberRecord) {
    if !state.follows(Rule::FlappingTicket) {
        return;
    }
    prober.reconnects = prober.reconnects.saturating_add(1);
    if prober.reconnects >= RECONNECTS_MIN {
        let found =
            ProberSilent { since_us: state.now(), zone: None, reconnects: prober.reconnects };
        let ticket = BuiltInAlert::ProberFlapping { prober: &prober.name };
        built_in::open(state, ticket, Problem::ProberSilent(found));
    }
}

/// Ends the count and the ticket of a prober that has stayed connected.
pub(super) fn on_stable(state: &mut State, prober: &ProberRecord) {
    built_in::resolve(state, BuiltInAlert::ProberFlapping { prober: &prober.name });
    state.put_prober(ProberRecord { reconnects: 0, ..prober.clone() });
}
