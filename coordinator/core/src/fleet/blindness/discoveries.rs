//! Finds the probes whose discovery fails, skips a target, or has never found a target (rule R17).
//!
//! A target that Probity does not know has no check that could be blind. So the probe itself joins
//! the ticket for blind checks.

use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use crate::alerting::built_in::blind;
use crate::checks::recency;
use crate::maintenance;
use crate::state::{Rule, State};
use crate::table::Record;

/// The watch time until people are told. A new service is often deployed together with its probe.
const WAIT_US: i64 = 5 * MINUTE_US;

pub(super) fn need_rounds(state: &State) -> bool {
    state.discoveries.iter().any(|record| record.blind.is_some() || lack(state, record).is_some())
}

/// Decides for each discovery whether it is blind. `round_us` names the round.
pub(super) fn examine(state: &mut State, round_us: i64) {
    let now = recency::now(state);
    let all = state.discoveries.iter().map(|r| (r.key(), r.blind.clone(), lack(state, r)));
    for (key, known, error) in all.collect::<Vec<_>>() {
        let mut found = error.map(|error| {
            let new = || BlindCheckRecord {
                check: key.to_string(),
                cause: BlindCause::Discovery.into(),
                since_us: now,
                tell_at_us: now + WAIT_US,
                ..BlindCheckRecord::default()
            };
            BlindCheckRecord { error, ..known.clone().unwrap_or_else(new) }
        });
        if let Some(record) = &mut found {
            blind::tell_of_discovery(state, record, round_us);
        } else if let Some(record) = &known {
            blind::leave(state, record);
        }
        if found != known
            && let Some(discovery) = state.discoveries.get_mut(&key)
        {
            discovery.blind = found;
        }
    }
}

/// Why targets may be missing. A set that has become empty is not blind: a person has accepted it.
fn lack(state: &State, record: &DiscoveryRecord) -> Option<String> {
    let why = if record.failing_since_us != 0 {
        &record.error
    } else if record.changed_at_us == 0 {
        "no target was ever found"
    } else if !record.note.is_empty() && state.follows(Rule::SkippedTargets) {
        record.note.as_str()
    } else {
        return None;
    };
    maintenance::pause_of(state, &record.namespace, &record.probe).is_none().then(|| why.to_owned())
}
