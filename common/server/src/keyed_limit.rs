//! A non-blocking limiter: a total limit, and a limit per key. For example, with the caller's name
//! as the key, it limits the large requests in progress, both in total and per caller.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Limits how many permits can be held at once, both in total and per key. For example, each large
/// request needs a permit, and the key is the caller's name.
#[derive(Debug)]
pub struct KeyedLimit<K> {
    total_max: usize,
    per_key_max: usize,
    taken: Mutex<Taken<K>>,
}

#[derive(Debug)]
struct Taken<K> {
    total: usize,
    /// The number of permits that each key holds. Keys without a permit are removed, so the map
    /// cannot grow beyond the total limit.
    per_key: HashMap<K, usize>,
}

/// One permit from a `KeyedLimit`. Until the permit is dropped, it counts towards the total limit
/// and towards the limit of its key.
#[derive(Debug)]
pub struct Permit<K: Eq + Hash> {
    room: Arc<KeyedLimit<K>>,
    key: K,
}

/// Why a `KeyedLimit` refused a permit: either the limit per key or the total limit is reached.
#[derive(Debug, PartialEq, Eq)]
pub enum LimitReached {
    /// The key already has this many permits.
    Each(usize),
    /// The total limit is reached. The number says how many permits are in use.
    All(usize),
}

impl<K: Eq + Hash + Clone> KeyedLimit<K> {
    /// Creates a limiter with all permits free.
    pub fn new(total_max: usize, per_key_max: usize) -> Arc<KeyedLimit<K>> {
        Arc::new(KeyedLimit {
            total_max,
            per_key_max,
            taken: Mutex::new(Taken { total: 0, per_key: HashMap::new() }),
        })
    }

    /// Takes a permit for `key`, or says which limit is reached.
    pub fn take(self: &Arc<Self>, key: K) -> Result<Permit<K>, LimitReached> {
        let mut taken = self.taken();
        let of_key = taken.per_key.get(&key).copied().unwrap_or(0);
        if of_key >= self.per_key_max {
            return Err(LimitReached::Each(of_key));
        }
        if taken.total >= self.total_max {
            return Err(LimitReached::All(taken.total));
        }
        taken.total += 1;
        *taken.per_key.entry(key.clone()).or_default() += 1;
        drop(taken);
        Ok(Permit { room: self.clone(), key })
    }
}

impl<K> KeyedLimit<K> {
    fn taken(&self) -> MutexGuard<'_, Taken<K>> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Eq + Hash> Drop for Permit<K> {
    fn drop(&mut self) {
        let mut taken = self.room.taken();
        taken.total -= 1;
        if let Some(of_key) = taken.per_key.get_mut(&self.key) {
            *of_key -= 1;
            if *of_key == 0 {
                taken.per_key.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_limit_and_limit_per_key_are_kept() {
        let room = KeyedLimit::new(5, 2);
        let mut anna: Vec<_> = (0..2).map(|_| room.take("anna").expect("a permit")).collect();
        assert_eq!(room.take("anna").expect_err("the limit per key"), LimitReached::Each(2));
        drop(anna.pop());
        anna.push(room.take("anna").expect("a returned permit"));
        let others: Vec<_> =
            ["bob", "bob", "carl"].map(|key| room.take(key).expect("a permit")).into();
        assert_eq!(room.take("dora").expect_err("the total limit"), LimitReached::All(5));
        drop((anna, others));
        let taken = room.taken();
        assert!(taken.total == 0 && taken.per_key.is_empty(), "{taken:?}");
    }
}
