//! Limits the wait for the file of a secret, whose file system may hang.
//!
//! A read that hangs cannot be cancelled, and keeps its thread. So until it returns, further reads
//! of that secret fail at once.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);
/// With this many secrets that hang, no further one is read: lookups of names need threads too.
const HUNG_MAX: usize = 64;

/// A secret that could not be read in time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "secret {0:?} cannot be read: a read has hung for over 10 s; repair the file system of \
     secretsDir, and restart this coordinator if the read does not return"
)]
pub(crate) struct Hung(String);

/// The names of the secrets whose read has not returned in time.
#[derive(Debug, Clone, Default)]
pub(crate) struct LimitedReads(Arc<Mutex<BTreeSet<String>>>);

impl LimitedReads {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_refused(&self, name: &str) -> bool {
        let hung = self.lock();
        hung.contains(name) || hung.len() >= HUNG_MAX
    }

    pub(crate) async fn run<T: 'static>(
        &self,
        name: &str,
        read: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Hung> {
        if self.is_refused(name) {
            return Err(Hung(name.to_owned()));
        }
        let mut read = Box::pin(read);
        if let Ok(found) = tokio::time::timeout(TIMEOUT, &mut read).await {
            return Ok(found);
        }
        let (all, own) = (self.clone(), name.to_owned());
        self.lock().insert(own.clone());
        tokio::spawn(async move {
            read.await;
            all.lock().remove(&own);
        });
        Err(Hung(name.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn secret_that_hangs_is_refused_until_its_read_returns() {
        let reads = LimitedReads::default();
        let hung = Err(Hung("a".to_owned()));
        let (end, ended) = tokio::sync::oneshot::channel::<()>();
        assert_eq!(reads.run("a", async { ended.await.unwrap_or(()) }).await, hung);

        assert_eq!(reads.run("a", async {}).await, hung);
        assert_eq!(reads.run("b", async {}).await, Ok(()));

        drop(end);
        tokio::time::sleep(Duration::from_millis(10)).await;
        assert_eq!(reads.run("a", async {}).await, Ok(()));
    }
}
