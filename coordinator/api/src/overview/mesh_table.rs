//! Builds the matrix of a mesh for the table of zones.

use std::collections::BTreeSet;

use probity_api::{Mesh, MeshLink, Packets};
use probity_core::checks::{self, links};
use probity_core::{State, history};
use probity_proto::times::MINUTE_US;

use crate::health::{Assessor, describe};
use crate::read::convert::timestamp;
use crate::read::packets::figures;

/// The figures cover at least this time, which is the usual window of `lossAbove`.
const RECENT_US: i64 = 10 * MINUTE_US;

pub(super) fn build(state: &State, namespace: String, probe: String) -> Mesh {
    let width_us = history::Tier::MINUTES.width_us;
    let since_us = (state.now() - RECENT_US) / width_us * width_us;
    let mut assessor = Assessor::default();
    let mut zones = BTreeSet::new();
    let mut all = Vec::new();
    let mut created_at_us = state.now();
    for check in checks::records_of_probe(state, &namespace, &probe) {
        let Some(link) = links::of(check) else { continue };
        created_at_us = created_at_us.min(check.created_at_us);
        zones.extend([link.from.clone(), link.to.clone()]);
        // The probers of `up` are one zone with three labels.
        let by_label = history::recent_packets(state, &check.check, since_us..i64::MAX);
        all.push(MeshLink {
            from: link.from.clone(),
            to: link.to.clone(),
            target: check.target_key.clone(),
            state: describe(&mut assessor, state, check).state,
            never_worked: links::has_never_worked(check),
            packets: Packets::total(&Vec::from_iter(by_label.values().map(figures))),
        });
    }
    let zones = zones.into_iter().collect();
    Mesh { namespace, probe, zones, since: timestamp(since_us.max(created_at_us)), links: all }
}
