//! Releases up to 0.7.0 understated the jitter of a run, so a stored `maxJitter` may be too low.
//! The status names the probes that had one at the upgrade, until they change or two weeks pass.

use probity_proto::times::DAY_US;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{CheckKind, Resource};

use crate::state::{Rule, State};

const NOTICE_US: i64 = 14 * DAY_US;

fn has_limit(resource: &Resource) -> bool {
    let Some(Spec::Probe(probe)) = &resource.spec else { return false };
    let Some(CheckKind { kind: Some(Kind::Icmp(ping)) }) = &probe.kind else { return false };
    ping.max_jitter_us > 0
}

pub(super) fn date_correction(state: &mut State) {
    if state.resources.iter().any(has_limit) {
        let now = state.now();
        state.meta_mut().jitter_corrected_at_us = now;
    }
}

/// Whether a user should check the `maxJitter` of a probe. During the upgrade, that is each one.
pub fn has_older_jitter_limit(state: &State, resource: &Resource) -> bool {
    let at_us = state.meta().jitter_corrected_at_us;
    let is_older = resource.updated_at_us <= at_us && state.now() < at_us + NOTICE_US;
    has_limit(resource) && (is_older || !state.follows(Rule::Packets))
}
