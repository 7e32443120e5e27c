//! A bounded cache for values that are costly to create: resolvers, TLS configurations, regular
//! expressions.
//!
//! The cache has two generations. When the young one is full it becomes the old one, and the
//! previous old one is dropped. Reading an old entry moves it to the young generation. So entries
//! in use stay, the cache holds at most twice `young_max` entries, and no list has to be kept in
//! order.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Mutex;

/// A bounded key-value cache. Values must be cheap to clone. Debug output shows no entries, because
/// keys and values may hold secrets.
pub(crate) struct Cache<K, V> {
    generations: Mutex<Generations<K, V>>,
    young_max: usize,
}

struct Generations<K, V> {
    young: HashMap<K, V>,
    old: HashMap<K, V>,
}

impl<K, V> std::fmt::Debug for Cache<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cache").field("young_max", &self.young_max).finish_non_exhaustive()
    }
}

impl<K: Eq + Hash + Clone, V: Clone> Cache<K, V> {
    /// Creates a cache that holds at most `young_max` entries in each of its two generations.
    pub(crate) fn new(young_max: usize) -> Cache<K, V> {
        Cache {
            generations: Mutex::new(Generations { young: HashMap::new(), old: HashMap::new() }),
            young_max,
        }
    }

    /// The cached value of a key.
    pub(crate) fn get<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<V>
    where
        K: std::borrow::Borrow<Q>,
    {
        let mut all = self.generations.lock().ok()?;
        if let Some(value) = all.young.get(key) {
            return Some(value.clone());
        }
        let (key, value) = all.old.remove_entry(key)?;
        self.insert(&mut all, key, value.clone());
        Some(value)
    }

    /// Stores a value.
    pub(crate) fn put(&self, key: K, value: V) {
        if let Ok(mut all) = self.generations.lock() {
            self.insert(&mut all, key, value);
        }
    }

    /// Removes a value.
    pub(crate) fn remove<Q: Eq + Hash + ?Sized>(&self, key: &Q)
    where
        K: std::borrow::Borrow<Q>,
    {
        if let Ok(mut all) = self.generations.lock() {
            all.young.remove(key);
            all.old.remove(key);
        }
    }

    /// Returns the cached value, or calls `make` and caches its result. Errors are not cached.
    pub(crate) fn get_or_insert_with<Q: Eq + Hash + ToOwned<Owned = K> + ?Sized, E>(
        &self,
        key: &Q,
        make: impl FnOnce() -> Result<V, E>,
    ) -> Result<V, E>
    where
        K: std::borrow::Borrow<Q>,
    {
        if let Some(value) = self.get(key) {
            return Ok(value);
        }
        let value = make()?;
        self.put(key.to_owned(), value.clone());
        Ok(value)
    }

    fn insert(&self, all: &mut Generations<K, V>, key: K, value: V) {
        if all.young.len() >= self.young_max && !all.young.contains_key(&key) {
            all.old = std::mem::take(&mut all.young);
        }
        all.young.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_is_bounded_and_keeps_entries_in_use() {
        let cache: Cache<u32, u32> = Cache::new(4);
        let mut made = 0;
        for i in 0..100 {
            let _ = cache.get_or_insert_with::<u32, ()>(&0, || {
                made += 1;
                Ok(0)
            });
            cache.put(i, i);
            let all = cache.generations.lock().expect("no panic");
            assert!(all.young.len() <= 4 && all.old.len() <= 4);
        }
        assert_eq!(made, 1, "an entry in use was dropped");
        assert_eq!(cache.get(&50), None);
        assert_eq!(cache.get(&99), Some(99));
        cache.remove(&99);
        assert_eq!(cache.get(&99), None);
        assert_eq!(cache.get_or_insert_with::<u32, &str>(&500, || Err("no")), Err("no"));
    }
}
