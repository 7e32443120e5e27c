//! The indexes that keep the cost of a new grant independent of the other grants and checks.
//!
//! Both are derived from tables, and never stored. `State::put_grant` and `State::remove_grant`
//! update the grants, and `resources/check_sync.rs` updates the checks that lack one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use probity_proto::v1::{CheckRecord, GrantRecord};

use crate::table::{Key, Record, Table, path_key};

/// A chunk with more grants is split.
const CHUNK_GRANTS_MAX: usize = 256;

type Chunk = BTreeMap<Key, Arc<GrantRecord>>;

/// All grants, in chunks that clones share. A clone copies one pointer for each chunk, and a change
/// copies one chunk.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedGrants {
    /// A chunk has the grants from its own key up to that of the next chunk.
    chunks: BTreeMap<Key, Arc<Chunk>>,
}

impl PartialEq for SharedGrants {
    fn eq(&self, other: &SharedGrants) -> bool {
        self.prefix("").eq(other.prefix(""))
    }
}

impl Eq for SharedGrants {}

impl SharedGrants {
    /// The key of the chunk in which `key` belongs.
    fn find_chunk(&self, key: &str) -> Key {
        let mut earlier = self.chunks.range::<str, _>((Unbounded, Included(key)));
        earlier.next_back().map(|(start, _)| start.clone()).unwrap_or_default()
    }

    pub(crate) fn get(&self, key: &str) -> Option<&GrantRecord> {
        self.chunks.get(&self.find_chunk(key))?.get(key).map(Arc::as_ref)
    }

    /// The grants whose key starts with `prefix`, in key order.
    pub(crate) fn prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a GrantRecord> {
        let chunks = self.chunks.range::<Key, _>(self.find_chunk(prefix)..);
        chunks
            .flat_map(move |(_, chunk)| chunk.range::<str, _>((Included(prefix), Unbounded)))
            .take_while(move |(key, _)| key.starts_with(prefix))
            .map(|(_, grant)| &**grant)
    }

    pub(crate) fn put(&mut self, grant: GrantRecord) {
        let key = grant.key();
        let start = self.find_chunk(&key);
        let chunk = Arc::make_mut(self.chunks.entry(start).or_default());
        chunk.insert(key, Arc::new(grant));
        if chunk.len() <= CHUNK_GRANTS_MAX {
            return;
        }
        let Some(middle) = chunk.keys().nth(CHUNK_GRANTS_MAX / 2).cloned() else { return };
        let upper = chunk.split_off(&middle);
        self.chunks.insert(middle, Arc::new(upper));
    }

    pub(super) fn remove(&mut self, key: &str) {
        let start = self.find_chunk(key);
        let Some(chunk) = self.chunks.get_mut(&start) else { return };
        Arc::make_mut(chunk).remove(key);
        if chunk.is_empty() {
            self.chunks.remove(&start);
        }
    }
}

/// The indexes over the grants, and over the checks that lack one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct GrantIndex {
    pub(super) all: SharedGrants,
    /// Pairs of `namespace/secret` and a check that has no grant for this secret.
    lacking: BTreeSet<(Key, Key)>,
}

fn lacks_of(check: &CheckRecord) -> impl Iterator<Item = (Key, Key)> {
    let rights = check.spec.as_ref().and_then(|spec| spec.secret_rights.as_ref());
    let secrets = rights.into_iter().flat_map(|rights| &rights.not_given);
    secrets.map(move |secret| (path_key([&check.namespace, secret]), check.key()))
}

impl GrantIndex {
    pub(crate) fn add_check(&mut self, check: &CheckRecord) {
        self.lacking.extend(lacks_of(check));
    }

    pub(crate) fn remove_check(&mut self, check: &CheckRecord) {
        for lack in lacks_of(check) {
            self.lacking.remove(&lack);
        }
    }

    /// The keys of the checks that have no grant for a secret.
    pub(crate) fn checks_lacking(&self, namespace: &str, secret: &str) -> Vec<&Key> {
        let wanted = path_key([namespace, secret]);
        let later = self.lacking.range((wanted.clone(), Key::default())..);
        later.take_while(|(found, _)| *found == wanted).map(|(_, check)| check).collect()
    }

    /// Whether a scan of the tables finds the same.
    pub(crate) fn matches_tables(
        &self,
        grants: &Table<GrantRecord>,
        checks: &Table<CheckRecord>,
    ) -> bool {
        self.all.prefix("").eq(grants.iter())
            && self.lacking == BTreeSet::from_iter(checks.iter().flat_map(lacks_of))
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::key;

    use super::*;
    use crate::state::State;

    fn grant(number: usize) -> GrantRecord {
        GrantRecord {
            namespace: "shop".to_owned(),
            secret: format!("key-{}", number % 5),
            server: format!("host-{number}.test:443"),
            ..GrantRecord::default()
        }
    }

    fn state_with(count: usize) -> State {
        let mut state = State::new();
        (0..count).for_each(|number| state.put_grant(grant(number)));
        state
    }

    #[test]
    fn shared_grants_find_what_the_table_finds() {
        let mut state = state_with(3_000);
        // This empties the first chunks, and some in the middle.
        for number in (0..3_000).filter(|number| [0, 2].contains(&(number % 5))) {
            state.remove_grant(&grant(number).key());
        }
        (0..100).for_each(|number| state.put_grant(grant(number)));

        let all = &state.index.grants.all;

        assert!(state.index.grants.matches_tables(&state.grants, &state.checks));
        for secret in ["a", "key-0", "key-1", "key-2", "key-4", "z"] {
            let prefix = key::prefix(&["shop", secret]);
            assert!(all.prefix(&prefix).eq(state.grants.prefix(&prefix)), "{secret}");
        }
        for key in (0..3_001).map(|number| grant(number).key()) {
            assert_eq!(all.get(&key), state.grants.get(&key), "{key}");
        }
    }

    #[test]
    fn new_grant_copies_one_chunk_and_leaves_a_clone_unchanged() {
        let mut state = state_with(3_000);
        let before = state.index.grants.all.clone();

        state.put_grant(grant(3_000));

        let copied = before.chunks.values().filter(|chunk| Arc::strong_count(chunk) == 1);
        assert_eq!(copied.count(), 1);
        assert_eq!(before.get(&grant(3_000).key()), None);
    }
}
