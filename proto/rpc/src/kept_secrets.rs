//! Keeps Secrets of Kubernetes in memory, and nowhere else (rule R11).
//!
//! A coordinator reads them from the API server, and a prober from a coordinator. A task refreshes
//! each one, so only its first use waits. While the source is down, the last value serves.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// The pause between two reads of a value.
const REFRESH: Duration = Duration::from_secs(15);
/// The pause after a failed read.
const RETRY: Duration = Duration::from_secs(3);
/// An unused value outlasts the interval of a daily probe.
const VALUE_KEPT: Duration = Duration::from_secs(25 * 3_600);
const ERROR_KEPT: Duration = Duration::from_secs(60);
/// Limits for memory, and for the load on the API server.
const SECRETS_MAX: usize = 2_000;
const NAMESPACE_SECRETS_MAX: usize = 200;

/// Why a source gives no value. The text never has a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoValue {
    /// The Secret is gone, or may not be read.
    #[error("{0}")]
    Refused(String),
    /// The source does not answer.
    #[error("{0}")]
    Unavailable(String),
}

/// A value, or why there is none.
pub type Reading = Result<String, NoValue>;

/// Where values come from.
pub trait Source: Clone + Send + Sync + 'static {
    /// How long the first use of a secret waits for it.
    const PATIENCE: Duration;
    /// How long a value still serves after its first refusal.
    const GRACE: Duration = RETRY;

    /// Reads `SECRET/KEY`, within a time limit.
    fn fetch(&self, namespace: &str, name: &str) -> impl Future<Output = Reading> + Send;
}

/// A namespace, and `SECRET/KEY`.
type Key = (String, String);

struct Entry {
    newest: watch::Receiver<Option<Reading>>,
    used_at: Instant,
}

/// The Secrets that a process uses. Clones share them.
#[derive(Clone)]
pub struct KeptSecrets<S> {
    source: S,
    entries: Arc<Mutex<HashMap<Key, Entry>>>,
}

impl<S> std::fmt::Debug for KeptSecrets<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeptSecrets").finish_non_exhaustive()
    }
}

impl<S: Source> KeptSecrets<S> {
    /// Begins without any value.
    pub fn new(source: S) -> Self {
        KeptSecrets { source, entries: Arc::default() }
    }

    /// Returns the newest value of `SECRET/KEY`.
    pub async fn read(&self, namespace: &str, name: &str) -> Reading {
        let mut newest = self.follow((namespace.to_owned(), name.to_owned()))?;
        let _ = timeout(S::PATIENCE, newest.wait_for(Option::is_some)).await;
        let reading = newest.borrow().clone();
        reading.unwrap_or_else(|| Err(NoValue::Unavailable("it has not arrived yet".to_owned())))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn follow(&self, key: Key) -> Result<watch::Receiver<Option<Reading>>, NoValue> {
        let mut entries = self.lock();
        if let Some(entry) = entries.get_mut(&key) {
            entry.used_at = Instant::now();
            return Ok(entry.newest.clone());
        }
        let neighbours = entries.keys().filter(|(namespace, _)| *namespace == key.0).count();
        if entries.len() >= SECRETS_MAX || neighbours >= NAMESPACE_SECRETS_MAX {
            return Err(NoValue::Refused(format!(
                "too many keys of Secrets were used within a day: expected at most \
                 {NAMESPACE_SECRETS_MAX} in a namespace, and {SECRETS_MAX} in all"
            )));
        }
        let (publish, newest) = watch::channel(None);
        entries.insert(key.clone(), Entry { newest: newest.clone(), used_at: Instant::now() });
        tokio::spawn(self.clone().refresh(key, publish));
        Ok(newest)
    }

    async fn refresh(self, key: Key, publish: watch::Sender<Option<Reading>>) {
        let mut known = Known::default();
        loop {
            let answer = self.source.fetch(&key.0, &key.1).await;
            let pause = match &answer {
                Ok(_) => REFRESH,
                Err(NoValue::Refused(_)) if known.value.is_some() && !known.was_refused => S::GRACE,
                Err(_) => RETRY,
            };
            publish.send_replace(Some(known.update(answer)));
            sleep(pause).await;
            let kept = if known.value.is_some() { VALUE_KEPT } else { ERROR_KEPT };
            let mut entries = self.lock();
            if entries.get(&key).is_none_or(|entry| entry.used_at.elapsed() > kept) {
                entries.remove(&key);
                return;
            }
        }
    }
}

#[derive(Default)]
struct Known {
    value: Option<String>,
    was_refused: bool,
}

impl Known {
    /// Only a repeated refusal ends a value: an API server that starts knows no roles yet.
    fn update(&mut self, answer: Reading) -> Reading {
        let is_refused = matches!(answer, Err(NoValue::Refused(_)));
        if answer.is_ok() || is_refused && self.was_refused {
            self.value = answer.clone().ok();
        }
        self.was_refused = is_refused;
        self.value.clone().map_or(answer, Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_outlasts_an_outage_but_not_a_repeated_refusal() {
        let down = || Err(NoValue::Unavailable(String::new()));
        let refused = || Err(NoValue::Refused(String::new()));
        let value = |text: &str| Ok(text.to_owned());
        let mut known = Known::default();
        let course = [
            (down(), down()),
            (value("a"), value("a")),
            (down(), value("a")),
            (down(), value("a")),
            (value("b"), value("b")),
            (refused(), value("b")),
            (refused(), refused()),
            (down(), down()),
        ];
        for (i, (answer, expected)) in course.into_iter().enumerate() {
            assert_eq!(known.update(answer), expected, "answer {i}");
        }
    }
}
