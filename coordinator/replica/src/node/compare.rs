//! Compares the members' state hashes at equal log indexes (rule R3).
//!
//! A hash is computed when the state is saved. So all members begin a save at the same entries: the
//! first one of every `Config::compare_every_us` of log time. Each member sends its newest hashes
//! to all others, and judges for itself. The leader commits what it finds, which pages
//! (`probity_core::state_differences`). A member in the minority repairs itself (`repair.rs`).
//!
//! After an upgrade, a majority may not exist. So until a quorum is aligned, the leader's state
//! counts as the right one: the notifications that went out came from that state.
//!
//! The members can miss a record that was corrupted in memory until that record is written again,
//! which takes up to 256 comparisons (`ROUNDS_MAX` in `state_chunks.rs`).

use probity_core::state_differences::{self, is_unaligned};
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;

use super::Replica;
use crate::interface::{Comparison, Outputs};
use crate::state_hashes::{HASHES_KEPT, Jury};

/// The interval at which a member sends its hashes again.
const SEND_TICKS: u64 = 20;
/// The hashes of a member are forgotten if it has sent none for this long.
const FORGET_TICKS: u64 = 5 * SEND_TICKS;

impl Replica {
    /// Sends this member's hashes when they are due, and judges all members again.
    pub(crate) fn compare_states(&mut self, out: &mut Outputs) {
        let Some(raft) = &self.raft else { return };
        let (own, conf, now) = (raft.raft.id, &raft.store().conf_state, self.ticks);
        let is_due = std::mem::take(&mut self.comparer.has_news) || now.is_multiple_of(SEND_TICKS);
        if is_due && !self.comparer.own.is_empty() {
            for to in conf.voters.iter().chain(&conf.learners).filter(|id| **id != own) {
                let hashes = self.comparer.own.clone();
                self.send_to(*to, Peer::StateHashes(StateHashes { hashes }), out);
            }
        }
        self.comparer
            .others
            .retain(|id, (_, at)| now - *at <= FORGET_TICKS && raft.store().is_member(*id));
        let others = self.comparer.others.iter().map(|(id, (hashes, _))| (*id, hashes));
        let hashes = others.chain([(own, &self.comparer.own)]).collect();
        let jury = match self.aligned_quorum() {
            Some(judges) => Jury { hashes, judges, quorum: self.quorum() },
            None => Jury { hashes, judges: self.leader().into_iter().collect(), quorum: 1 },
        };
        let results = jury.hashes.keys().filter_map(|id| Some((*id, jury.compare(*id)?)));
        self.comparer.results = results.collect();
    }

    fn voters(&self) -> &[u64] {
        self.raft.as_ref().map_or(&[], |raft| &raft.store().conf_state.voters)
    }

    fn quorum(&self) -> usize {
        self.voters().len() / 2 + 1
    }

    /// Returns the voters that are aligned, if they are a quorum.
    fn aligned_quorum(&self) -> Option<Vec<u64>> {
        let aligned = self.voters().iter().copied().filter(|id| !is_unaligned(&self.state, *id));
        Some(aligned.collect::<Vec<_>>()).filter(|aligned| aligned.len() >= self.quorum())
    }

    /// Whether the state of the member `id` is known to be the right one.
    pub(crate) fn has_right_state(&self, id: u64) -> bool {
        matches!(self.comparer.results.get(&id), Some(Comparison::Equal { .. }))
    }

    pub(crate) fn on_state_hashes(&mut self, from: u64, StateHashes { hashes }: StateHashes) {
        let known = self.comparer.others.get(&from).and_then(|(known, _)| known.keys().last());
        let is_overtaken = known > hashes.keys().last();
        let is_member = self.raft.as_ref().is_some_and(|raft| raft.store().is_member(from));
        if is_member && !is_overtaken && hashes.len() <= HASHES_KEPT {
            self.comparer.others.insert(from, (hashes, self.ticks));
        }
    }

    /// Returns the results that the replicated state does not have yet. The leader proposes them.
    pub fn comparison_news(&self) -> Option<StatesCompared> {
        let equal_voters = self.voters().iter().filter(|id| self.has_right_state(**id)).count();
        // The leader alone must not become aligned: the next leader may have another state.
        let may_align = equal_voters >= self.quorum();
        let mut news = StatesCompared::default();
        for (&member, comparison) in &self.comparer.results {
            let recorded = state_differences::of_member(&self.state, member);
            let unaligned = is_unaligned(&self.state, member);
            let (index, has_majority) = match *comparison {
                Comparison::Equal { index } => {
                    if unaligned && may_align || recorded.is_some_and(|d| d.index < index) {
                        news.equal.push(member);
                    }
                    continue;
                }
                Comparison::Differs { index } => (index, true),
                Comparison::NoMajority { index } => (index, false),
            };
            let is_new = recorded.is_none_or(|d| d.has_majority != has_majority);
            let is_member = self.state.members.get(&probity_core::number_key(member)).is_some();
            if is_new && is_member && !unaligned {
                news.differing.push(FoundDifference { member, index, has_majority });
            }
        }
        Some(news).filter(|news| *news != StatesCompared::default())
    }
}
