//! The state hashes that a member knows of its group, and the rule that judges them.
//! `node/compare.rs` exchanges the hashes.

use std::collections::BTreeMap;

use crate::interface::Comparison;

/// How many hashes of one member are kept and sent.
pub(crate) const HASHES_KEPT: usize = 16;

/// The state hashes of one member, by log index.
pub(crate) type Hashes = BTreeMap<u64, u64>;

/// What a member knows of the state hashes in its group.
#[derive(Debug, Default)]
pub(crate) struct Comparer {
    pub(crate) own: Hashes,
    /// Whether `own` has changed since it was sent.
    pub(crate) has_news: bool,
    /// The hashes of each other member, and the tick at which they arrived.
    pub(crate) others: BTreeMap<u64, (Hashes, u64)>,
    /// The newest result for each member. A member is absent if nothing can be said about it.
    pub(crate) results: BTreeMap<u64, Comparison>,
}

impl Comparer {
    /// Records the hash of a state that this member has saved.
    pub(crate) fn add_own(&mut self, index: u64, hash: u64) {
        self.own.insert(index, hash);
        if self.own.len() > HASHES_KEPT {
            self.own.pop_first();
        }
        self.has_news = true;
    }

    /// Forgets the hashes of this member, because its state was replaced.
    pub(crate) fn forget_own(&mut self) {
        self.own.clear();
        self.results.clear();
    }
}

/// The hashes that are at hand, and the rules for judging them.
pub(crate) struct Jury<'a> {
    pub(crate) hashes: BTreeMap<u64, &'a Hashes>,
    /// The members whose hashes decide: the aligned voters, or else only the leader.
    pub(crate) judges: Vec<u64>,
    /// How many judges must agree.
    pub(crate) quorum: usize,
}

impl Jury<'_> {
    /// Judges a member at the newest index that allows a result.
    pub(crate) fn compare(&self, member: u64) -> Option<Comparison> {
        let mut own = self.hashes.get(&member)?.iter().rev();
        own.find_map(|(index, hash)| self.compare_at(*index, *hash))
    }

    fn compare_at(&self, index: u64, hash: u64) -> Option<Comparison> {
        let heard = self.judges.iter().filter_map(|id| self.hashes.get(id));
        let votes: Vec<Option<u64>> = heard.map(|hashes| hashes.get(&index).copied()).collect();
        let count = |hash: u64| votes.iter().filter(|vote| **vote == Some(hash)).count();
        match votes.iter().flatten().find(|vote| count(**vote) >= self.quorum) {
            Some(agreed) if *agreed == hash => Some(Comparison::Equal { index }),
            Some(_) => Some(Comparison::Differs { index }),
            // A hash that is still on its way could make a majority.
            None if votes.contains(&None) => None,
            None => (count(hash) < votes.len()).then_some(Comparison::NoMajority { index }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges member 1 in a group of three voters. Each list has pairs of index and hash.
    fn first_of(members: &[&[(u64, u64)]]) -> Option<Comparison> {
        let all: Vec<Hashes> = members.iter().map(|list| list.iter().copied().collect()).collect();
        Jury { hashes: (1..).zip(&all).collect(), judges: vec![1, 2, 3], quorum: 2 }.compare(1)
    }

    #[test]
    fn result_needs_hashes_of_the_same_index() {
        use Comparison::*;
        assert_eq!(first_of(&[&[(5, 1)], &[(5, 1)], &[(5, 2)]]), Some(Equal { index: 5 }));
        assert_eq!(first_of(&[&[(5, 2)], &[(5, 1)], &[(5, 1)]]), Some(Differs { index: 5 }));
        assert_eq!(first_of(&[&[(5, 1)], &[(5, 2)], &[(5, 3)]]), Some(NoMajority { index: 5 }));
        assert_eq!(first_of(&[&[(5, 1)], &[(5, 2)]]), Some(NoMajority { index: 5 }), "one is down");
        assert_eq!(first_of(&[&[(5, 1)], &[(5, 2)], &[(4, 9)]]), None, "the third may decide");
        assert_eq!(first_of(&[&[(5, 1)], &[(6, 2)], &[(7, 3)]]), None, "no common index");
        assert_eq!(first_of(&[&[(5, 1)]]), None, "a member cannot confirm itself");
        let newer: &[(u64, u64)] = &[(5, 1), (9, 7)];
        assert_eq!(first_of(&[&[(5, 1), (9, 8)], newer, newer]), Some(Differs { index: 9 }));
    }
}
