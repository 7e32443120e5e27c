//! A pool that the runs of all namespaces share, such as the concurrent runs or their memory.
//!
//! One namespace can use the whole pool. When the pool is full, the namespace that uses most of it
//! gives way: its latest runs are cancelled, or its new run is rejected. Its oldest runs continue,
//! so its hanging targets still reach their timeouts and alert.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_proto::check::CheckName;
use tokio::sync::Notify;

/// One run, as the pools know it.
#[derive(Debug, Default)]
pub(crate) struct Holder {
    pub(crate) namespace: Arc<str>,
    eviction: Notify,
}

impl Holder {
    pub(crate) fn of_check(check: &str) -> Arc<Holder> {
        let namespace = CheckName::parse(check).map_or("", |name| name.namespace);
        Arc::new(Holder { namespace: namespace.into(), eviction: Notify::new() })
    }

    /// Waits until a pool has taken back a claim. The caller must then drop the run.
    pub(crate) async fn evicted(&self) {
        self.eviction.notified().await;
    }
}

/// The pool has no room, and no other namespace uses more of it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Full;

#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) max: u64,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    total: u64,
    last_number: u64,
    shares: BTreeMap<Arc<str>, Share>,
}

/// The claims of one namespace.
#[derive(Debug, Default)]
struct Share {
    total: u64,
    /// The amount and the holder of each claim, the oldest first.
    claims: BTreeMap<u64, (u64, Arc<Holder>)>,
}

impl Pool {
    pub(crate) fn new(max: u64) -> Arc<Pool> {
        Arc::new(Pool { max, usage: Mutex::default() })
    }

    pub(crate) fn used(&self) -> u64 {
        self.lock().total
    }

    /// Creates an empty claim.
    pub(crate) fn new_claim(self: &Arc<Pool>, holder: &Arc<Holder>) -> Claim {
        Claim { pool: self.clone(), holder: holder.clone(), number: None }
    }

    fn lock(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Usage {
    /// Makes room for `amount` at the cost of the largest share. That share must exceed the new one
    /// of `namespace`, so it suffices, and equal namespaces do not keep cancelling each other.
    fn make_room(&mut self, namespace: &str, amount: u64, max: u64) -> Result<(), Full> {
        if self.total.saturating_add(amount) <= max {
            return Ok(());
        }
        let own = self.shares.get(namespace).map_or(0, |share| share.total);
        let largest = self.shares.values_mut().max_by_key(|share| share.total).ok_or(Full)?;
        if largest.total <= own.saturating_add(amount) {
            return Err(Full);
        }
        while self.total + amount > max
            && let Some((_, (freed, holder))) = largest.claims.pop_last()
        {
            largest.total -= freed;
            self.total -= freed;
            holder.eviction.notify_one();
        }
        self.shares.retain(|_, share| share.total > 0);
        Ok(())
    }
}

/// The part of a pool that one run holds. Dropping the claim releases it.
#[derive(Debug)]
pub(crate) struct Claim {
    pool: Arc<Pool>,
    holder: Arc<Holder>,
    /// `None` while the claim is empty. The pool forgets the number of a claim that it takes back.
    number: Option<u64>,
}

impl Claim {
    /// A failure leaves the pool unchanged. A claim that was taken back cannot grow.
    pub(crate) fn grow(&mut self, amount: u64) -> Result<(), Full> {
        if amount == 0 {
            return Ok(());
        }
        let namespace = &self.holder.namespace;
        let mut usage = self.pool.lock();
        if let Some(number) = self.number
            && !usage.shares.get(namespace).is_some_and(|own| own.claims.contains_key(&number))
        {
            return Err(Full);
        }
        usage.make_room(namespace, amount, self.pool.max)?;
        usage.total += amount;
        usage.last_number += 1;
        let number = *self.number.get_or_insert(usage.last_number);
        let share = usage.shares.entry(namespace.clone()).or_default();
        share.total += amount;
        share.claims.entry(number).or_insert_with(|| (0, self.holder.clone())).0 += amount;
        Ok(())
    }

    /// Releases up to `amount`.
    pub(crate) fn shrink(&mut self, amount: u64) {
        let Some(number) = self.number else { return };
        let namespace = &self.holder.namespace;
        let mut usage = self.pool.lock();
        let Some(share) = usage.shares.get_mut(namespace) else { return };
        let Some((held, _)) = share.claims.get_mut(&number) else { return };
        let freed = amount.min(*held);
        *held -= freed;
        if *held == 0 {
            share.claims.remove(&number);
            self.number = None;
        }
        share.total -= freed;
        if share.total == 0 {
            usage.shares.remove(namespace);
        }
        usage.total -= freed;
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.shrink(u64::MAX);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn take(pool: &Arc<Pool>, check: &str, amount: u64) -> Option<Claim> {
        let mut claim = pool.new_claim(&Holder::of_check(check));
        claim.grow(amount).ok()?;
        Some(claim)
    }

    fn is_evicted(claim: &Claim) -> bool {
        claim.holder.evicted().now_or_never().is_some()
    }

    #[test]
    fn largest_namespace_loses_its_latest_runs_until_the_shares_are_even() {
        let pool = Pool::new(5);
        let shop = Vec::from_iter((0..9).filter_map(|_| take(&pool, "shop/web", 1)));

        let pay = Vec::from_iter((0..9).filter_map(|_| take(&pool, "pay/web", 1)));

        assert_eq!(Vec::from_iter(shop.iter().map(is_evicted)), [false, false, false, true, true]);
        assert_eq!(pay.len(), 2);
        assert!(take(&pool, "shop/web", 1).is_none());
        drop(shop);
        assert_eq!(pool.used(), 2);
        drop(pay);
        assert!(pool.lock().shares.is_empty());
    }

    #[test]
    fn rejected_claim_evicts_nothing_and_evicted_claim_cannot_grow() {
        let pool = Pool::new(100);
        let mut large = take(&pool, "shop/web", 80).expect("room");

        assert!(take(&pool, "pay/web", 90).is_none());
        assert!(!is_evicted(&large));
        let _small = take(&pool, "pay/web", 30).expect("shop gives way");

        assert_eq!(large.grow(1), Err(Full));
        assert_eq!(pool.used(), 30);
    }
}
