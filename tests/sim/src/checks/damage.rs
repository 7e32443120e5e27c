//! Damages the state of one member, and checks that the cluster notices and repairs it (rule R3).
//!
//! The damage is an annotation that no command has added. No rule depends on it, so all other
//! checks stay valid, and they compare the states without it. A member's state is damaged at most
//! once in a run.

use probity_core::{Record, State, number_key, state_differences};
use probity_proto::v1::{AnnotationRecord, EpisodeRecord};

use crate::world::World;

const SEQUENCE: u64 = u64::MAX;

/// What the simulation knows about the damage in this run.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    is_done: bool,
}

/// Whether a record of the state is the damage.
pub(super) fn is_damage(table: u32, key: &str) -> bool {
    table == AnnotationRecord::TABLE && key == number_key(SEQUENCE)
}

fn is_damaged(state: &State) -> bool {
    state.annotations.get(&number_key(SEQUENCE)).is_some()
}

fn is_page_about_a_state(episode: &EpisodeRecord) -> bool {
    episode.labels.get("alertname").is_some_and(|name| name == "ProbityStateDiffers")
}

impl World {
    pub(crate) fn damage_state(&mut self, m: usize) {
        let Some(node) = &mut self.members[m].node else { return };
        let version = node.replica().state().meta().version;
        if version == 0 || self.checks.damage.is_done {
            return;
        }
        self.checks.damage.is_done = true;
        self.counts.add("state damaged");
        node.driver.replica_mut().damage_state(|state| {
            state.annotations.put(AnnotationRecord { sequence: SEQUENCE, ..Default::default() });
        });
    }

    /// Describes what the cluster still has to do about its members' states. `state` is the
    /// leader's.
    pub(super) fn unmet_about_states(&self, state: &State) -> Option<String> {
        if state.meta().version < probity_core::COMMAND_VERSION {
            return None;
        }
        let nodes = self.members.iter().filter_map(|member| member.node.as_ref());
        let aligned: Vec<_> = nodes
            .map(|node| node.replica())
            .filter(|replica| !state_differences::is_unaligned(state, replica.identity().id))
            .collect();
        let all = aligned.len();
        let damaged = aligned.iter().filter(|replica| is_damaged(replica.state())).count();
        let recorded = state.members.iter().find_map(|m| state_differences::of_member(state, m.id));
        // A snapshot can spread the damage. Two halves can neither repair each other nor align
        // another member, but they must page.
        if damaged > 0 && 2 * damaged == all {
            return recorded
                .is_none()
                .then(|| "half of the members differ, and no alert says so".to_owned());
        }
        if let Some(id) = state.meta().unaligned_members.first() {
            return Some(format!("member {id} is not aligned after the upgrade"));
        }
        if damaged != 0 && damaged != all {
            return Some(format!("{damaged} of {all} members have a damaged state"));
        }
        recorded.map(|difference| format!("all states are equal, but {difference:?} is not over"))
    }

    /// Looks for a page about a state that was not damaged, and for a repair without a page.
    pub(super) fn wrong_page_about_states(&mut self, has_paged: bool) -> Option<String> {
        self.counts.add_n("paged for a damaged state", u64::from(has_paged));
        let is_repaired = self.counts.get("state repaired") > 0;
        // During an upgrade, a member takes the leader's state without a page.
        let is_upgraded = self.plan.first_build() < probity_core::COMMAND_VERSION;
        match self.checks.damage.is_done {
            false if has_paged || is_repaired => {
                Some("no state was damaged, but one was reported or replaced".to_owned())
            }
            true if is_repaired && !has_paged && !is_upgraded => {
                Some("a state was repaired, and no alert said so".to_owned())
            }
            false | true => None,
        }
    }
}

/// Whether an alert about a member's state has fired.
pub(super) fn has_paged(state: &State) -> bool {
    state.episodes.iter().any(is_page_about_a_state)
}
