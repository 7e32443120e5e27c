//! A sorted map in which each value keeps its id until it is removed.
//!
//! A search in a tree of 200,000 keys has cache misses on several levels, and each report of a
//! prober needs about ten searches. This map avoids most searches in two ways. A caller can
//! remember an id instead of a key. A large map also has *hints*: a hash table from keys to ids.
//!
//! A hint is only a guess. If two keys hash to the same place, the newer hint replaces the older
//! one, and the older key is searched in the tree. So an attacker who chooses colliding keys only
//! makes the map as slow as it is without hints.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

use compact_str::CompactString as Key;
use siphasher::sip::SipHasher13;

/// Values are stored in blocks of this many, so that a growing map copies no values.
const BLOCK_ROWS: usize = 64;
/// Minimum number of keys for which a map builds a hash table to speed up its lookups. A smaller
/// map fits in the processor's cache, so it is fast without a hash table.
const HINTED_KEYS_MIN: usize = 256;
/// The hash table that speeds up lookups has at least this many places per key. Keys that hash to
/// one place overwrite each other. With 2 places per key, about four of five keys keep their entry.
const PLACES_PER_KEY: usize = 2;

/// Where a value is stored. After the value is removed, its id can be reused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct RowId(u32);

#[derive(Debug, Clone, Copy, Default)]
struct Hint {
    /// The upper 32 bits of a key's hash. A lookup compares these bits first. If they differ, this
    /// entry belongs to another key, and the lookup need not read the stored key.
    check: u32,
    id: RowId,
}

#[derive(Debug, Clone)]
pub(super) struct RowMap<V> {
    order: BTreeMap<Key, RowId>,
    blocks: Vec<Vec<Option<(Key, V)>>>,
    free: Vec<RowId>,
    /// A hash table that speeds up lookups. Each entry is a hint: a guess at the id under which a
    /// key is stored. The table's length is 0 or a power of two.
    hints: Vec<Hint>,
}

impl<V> Default for RowMap<V> {
    fn default() -> Self {
        RowMap { order: BTreeMap::new(), blocks: Vec::new(), free: Vec::new(), hints: Vec::new() }
    }
}

impl RowId {
    /// The id of the first value that a map gets.
    pub(super) const FIRST: RowId = RowId(0);

    /// Returns the index of the row's block, and the row's position in that block.
    fn split(self) -> (usize, usize) {
        (self.0 as usize / BLOCK_ROWS, self.0 as usize % BLOCK_ROWS)
    }
}

impl<V> RowMap<V> {
    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    /// All ids that were ever given, including those that are unused now.
    pub(super) fn ids(&self) -> impl Iterator<Item = RowId> + use<V> {
        (0..(self.len() + self.free.len()) as u32).map(RowId)
    }

    /// The id of a key.
    pub(super) fn find(&self, key: &str) -> Option<RowId> {
        self.find_by_hint(key).or_else(|| self.order.get(key).copied())
    }

    fn find_by_hint(&self, key: &str) -> Option<RowId> {
        let (place, check) = place_of_hint(&self.hints, key)?;
        let hint = Some(self.hints[place]).filter(|hint| hint.check == check)?;
        let (found, _) = self.at(hint.id)?;
        (found == key).then_some(hint.id)
    }

    /// Returns the key and the value that are stored under `id`, or `None` if the id is unused.
    pub(super) fn at(&self, id: RowId) -> Option<(&Key, &V)> {
        let (block, position) = id.split();
        let (key, value) = self.blocks.get(block)?.get(position)?.as_ref()?;
        Some((key, value))
    }

    pub(super) fn at_mut(&mut self, id: RowId) -> Option<(&Key, &mut V)> {
        let (block, position) = id.split();
        let (key, value) = self.blocks.get_mut(block)?.get_mut(position)?.as_mut()?;
        Some((key, value))
    }

    /// Inserts a value, unless its key exists. Returns the id of the key, and the value if it was
    /// not inserted.
    pub(super) fn insert_new(&mut self, key: Key, value: V) -> (RowId, Option<V>) {
        if let Some(id) = self.find_by_hint(&key) {
            return (id, Some(value));
        }
        let entry = match self.order.entry(key) {
            Entry::Occupied(entry) => return (*entry.get(), Some(value)),
            Entry::Vacant(entry) => entry,
        };
        let id = self.free.pop().unwrap_or_else(|| add_row(&mut self.blocks));
        let (block, position) = id.split();
        set_hint(&mut self.hints, entry.key(), id);
        self.blocks[block][position] = Some((entry.key().clone(), value));
        entry.insert(id);
        if self.len() >= HINTED_KEYS_MIN && self.hints.len() < self.len() * PLACES_PER_KEY {
            self.grow_hints();
        }
        (id, None)
    }

    fn grow_hints(&mut self) {
        self.hints = vec![Hint::default(); (self.len() * PLACES_PER_KEY).next_power_of_two()];
        for (key, id) in &self.order {
            set_hint(&mut self.hints, key, *id);
        }
    }

    /// Removes a key. The next inserted key reuses its id and its memory.
    pub(super) fn remove(&mut self, key: &str) -> Option<(Key, V)> {
        let id = self.order.remove(key)?;
        let (block, position) = id.split();
        self.free.push(id);
        self.blocks[block][position].take()
    }

    /// Iterates over the entries in key order, starting at `from`. Yields each entry's key and id.
    pub(super) fn range<'m>(
        &'m self,
        from: Bound<&str>,
    ) -> impl DoubleEndedIterator<Item = (&'m Key, RowId)> + use<'m, V> {
        self.order.range::<str, _>((from, Bound::Unbounded)).map(|(key, id)| (key, *id))
    }
}

fn add_row<T>(blocks: &mut Vec<Vec<Option<T>>>) -> RowId {
    if blocks.last().is_none_or(|block| block.len() == BLOCK_ROWS) {
        // The first block grows slowly, because most tables have few rows.
        blocks.push(Vec::with_capacity(if blocks.is_empty() { 1 } else { BLOCK_ROWS }));
    }
    let last = blocks.len() - 1;
    blocks[last].push(None);
    RowId((last * BLOCK_ROWS + blocks[last].len() - 1) as u32)
}

/// Hashes `key` and returns two values: its index in the hash table `hints`, and the bits to store
/// in [`Hint::check`]. Returns `None` if `hints` is empty.
fn place_of_hint(hints: &[Hint], key: &str) -> Option<(usize, u32)> {
    let mask = hints.len().checked_sub(1)?;
    let hash = SipHasher13::new().hash(key.as_bytes());
    Some((hash as usize & mask, (hash >> 32) as u32))
}

fn set_hint(hints: &mut [Hint], key: &str, id: RowId) {
    if let Some((place, check)) = place_of_hint(hints, key) {
        hints[place] = Hint { check, id };
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn value_of(map: &RowMap<usize>, key: &str) -> Option<usize> {
        map.at(map.find(key)?).map(|(_, value)| *value)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn map_behaves_like_a_tree(
            steps in prop::collection::vec((0..1_000_u32, prop::bool::weighted(0.7)), 2_000..4_000)
        ) {
            let (mut map, mut tree) = (RowMap::default(), BTreeMap::new());
            for (value, (number, is_insert)) in steps.into_iter().enumerate() {
                let key = Key::from(number.to_string());
                if is_insert {
                    let (_, refused) = map.insert_new(key.clone(), value);
                    prop_assert_eq!(refused.is_some(), tree.contains_key(&key));
                    tree.entry(key).or_insert(value);
                } else {
                    prop_assert_eq!(map.remove(&key), tree.remove_entry(&key));
                }
            }

            prop_assert!(!map.hints.is_empty(), "only {} keys", map.len());
            for key in (0..1_000).map(|number| number.to_string()) {
                prop_assert_eq!(value_of(&map, &key), tree.get(key.as_str()).copied());
            }
            let sorted = map.range(Bound::Unbounded).filter_map(|(_, id)| map.at(id));
            prop_assert!(sorted.eq(tree.iter()));
        }
    }

    #[test]
    fn history_of_a_fixed_length_stops_growing() {
        let mut map = RowMap::default();

        for number in 0..10_000_usize {
            map.insert_new(number.to_string().into(), number);
            map.remove(&number.wrapping_sub(100).to_string());
        }

        assert_eq!((map.len(), map.blocks.len()), (100, 2));
    }
}
