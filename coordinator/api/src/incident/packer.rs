//! Converts the alerts that the state has of a partly archived incident to its remaining parts.
//!
//! That builds each outage that is not stored yet, so a read of a storm pauses in between.

use std::collections::BTreeSet;

use probity_core::State;
use probity_core::alerting::incidents::{Incident, archive};
use probity_proto::v1::ArchivedRecord;

use crate::read::incremental::TimeSlice;

/// A read can pause after this many alerts.
const STEP_EPISODES: usize = 16;

/// What is converted of one incident.
#[derive(Default)]
pub(crate) struct Packer {
    number: u64,
    ids: BTreeSet<String>,
    parts: Vec<ArchivedRecord>,
}

impl Packer {
    /// Continues until the time slice ends. Returns the parts after the last alert.
    pub(crate) fn pack(
        &mut self,
        state: &State,
        incident: &Incident<'_>,
        turn: &TimeSlice,
    ) -> Option<Vec<ArchivedRecord>> {
        if self.number != incident.number() {
            *self = Packer { number: incident.number(), ..Packer::default() };
        }
        let mut left = incident.episodes().to_vec();
        left.retain(|episode| !self.ids.contains(&episode.id));
        for (position, step) in left.chunks(STEP_EPISODES).enumerate() {
            if position > 0 && !turn.has_time() {
                return None;
            }
            self.ids.extend(step.iter().map(|episode| episode.id.clone()));
            self.parts.extend(archive::pack(state, step.iter().copied()));
        }
        let mut parts = std::mem::take(self).parts;
        parts.retain(|part| part.order == incident.number() as i64);
        Some(parts)
    }
}
