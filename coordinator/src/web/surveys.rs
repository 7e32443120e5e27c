//! Computes the survey in the background, so that the web pages of a large cluster never wait for
//! it. The survey is the slow part of the cluster status: it counts runs, and it finds problems
//! with routes.
//!
//! A web page shows the latest finished survey, which is a few seconds old. After an idle period,
//! the cache is empty. A web page then loads without the survey, and gets it in a live update.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// Minimum time between two surveys for one cache key. A survey is a slow read of all probes, for
/// the cluster status. It is repeated only when a web page asks for it.
const REPEAT_AFTER: Duration = Duration::from_secs(10);
/// How long the cache keeps the result of a survey (a slow read of all probes). The time starts
/// again whenever a new survey begins for the same cache key, even if that survey later fails.
const AGE_MAX: Duration = Duration::from_secs(60);
/// Maximum number of keys in the cache. Each key holds the result of one survey, which is a slow
/// read of all probes.
const KEYS_MAX: usize = 512;

/// A cache of survey results. A survey is a slow read of all probes, for the cluster status.
///
/// Viewers with equal access rights share one cache entry. An entry holds the start time of the
/// latest survey, and the latest result.
#[derive(Debug)]
pub(super) struct Surveys<K, V>(Mutex<HashMap<K, (Instant, watch::Receiver<V>)>>);

impl<K, V> Default for Surveys<K, V> {
    fn default() -> Self {
        Surveys(Mutex::default())
    }
}

impl<K: Eq + Hash, V: Clone + Default + Send + Sync + 'static> Surveys<K, V> {
    /// Returns the cached value for `key` without waiting, or the default if there is none. Starts
    /// `work` in the background to compute a new value, at most once per `REPEAT_AFTER`. If `work`
    /// fails, the old value stays.
    pub(super) fn newest(
        &self,
        key: K,
        now: Instant,
        work: impl Future<Output = Option<V>> + Send + 'static,
    ) -> V {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, (began, _)| now - *began < AGE_MAX);
        let (newest, is_due) = match all.get(&key) {
            Some((began, result)) => {
                let has_ended = result.has_changed().is_err();
                (result.borrow().clone(), has_ended && now - *began >= REPEAT_AFTER)
            }
            None => (V::default(), all.len() < KEYS_MAX),
        };
        if is_due {
            let (sender, result) = watch::channel(newest.clone());
            all.insert(key, (now, result));
            tokio::spawn(async move { work.await.map(|value| sender.send_replace(value)) });
        }
        newest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn result_is_renewed_in_the_background_and_forgotten_when_old() {
        let (surveys, start) = (Surveys::default(), Instant::now());
        for (key, second, expected) in
            [("a", 1, 0), ("a", 2, 1), ("b", 3, 0), ("a", 11, 1), ("a", 12, 11), ("a", 99, 0)]
        {
            let now = start + Duration::from_secs(second);
            assert_eq!(
                surveys.newest(key, now, async move { Some(second) }),
                expected,
                "at {second}"
            );
            tokio::task::yield_now().await;
        }
    }
}
