//! Lets only one stream of a prober propose rows.
//!
//! After a crash, a prober numbers its rows from the first acknowledgement of its new stream. The
//! stream of the crashed process may still hold rows. If one of them were committed later, it would
//! take the number of a new row, and that row would be dropped as a duplicate. So the older stream
//! ends before the new one proposes its hello.
//!
//! A process has one stream at a time. So if the older stream goes on speaking, it belongs to
//! another process, and keeps its turn. This needs no id, which a copy of a machine would share.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
struct Stream {
    host: String,
    heard_at: watch::Sender<Instant>,
    replaced: CancellationToken,
    ended: CancellationToken,
}

/// The stream of each prober. The number of open streams is limited, and so is this map.
#[derive(Debug, Clone, Default)]
pub(super) struct Turns(Arc<Mutex<HashMap<String, Arc<Stream>>>>);

/// The right of one stream to propose rows, until it is dropped.
#[derive(Debug)]
pub(super) struct Turn {
    turns: Turns,
    prober: String,
    stream: Arc<Stream>,
}

/// A process on this host works under the prober's name.
#[derive(Debug)]
pub(super) struct Taken {
    pub(super) host: String,
}

impl Turns {
    /// Waits until the prober's older stream ends or speaks. Ends it after `silence`.
    pub(super) async fn take(
        &self,
        prober: &str,
        host: &str,
        silence: Duration,
    ) -> Result<Turn, Taken> {
        loop {
            let older = match self.lock().entry(prober.to_owned()) {
                Entry::Occupied(older) => older.get().clone(),
                Entry::Vacant(free) => {
                    let stream = Arc::new(Stream {
                        host: host.to_owned(),
                        heard_at: watch::Sender::new(Instant::now()),
                        replaced: CancellationToken::new(),
                        ended: CancellationToken::new(),
                    });
                    free.insert(stream.clone());
                    return Ok(Turn { turns: self.clone(), prober: prober.to_owned(), stream });
                }
            };
            let mut heard_at = older.heard_at.subscribe();
            let silent_at = *heard_at.borrow() + silence;
            tokio::select! {
                biased;
                () = older.ended.cancelled() => {}
                _ = heard_at.changed() => return Err(Taken { host: older.host.clone() }),
                () = sleep_until(silent_at) => older.replaced.cancel(),
            }
            older.ended.cancelled().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Arc<Stream>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Turn {
    /// Notes that the prober has spoken on this stream.
    pub(super) fn on_message(&self) {
        self.stream.heard_at.send_replace(Instant::now());
    }

    /// Waits until a newer stream takes the turn.
    pub(super) async fn is_over(&self) {
        self.stream.replaced.cancelled().await;
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.turns.lock().remove(&self.prober);
        self.stream.ended.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[tokio::test]
    async fn new_stream_begins_when_the_silent_one_has_ended() {
        let turns = Turns::default();
        let old = turns.take("p", "a", HOUR).await.expect("free");
        let other = turns.take("q", "a", HOUR).await.expect("free");

        let shared = turns.clone();
        let new = tokio::spawn(async move { shared.take("p", "b", Duration::ZERO).await });
        old.is_over().await;

        assert!(!new.is_finished(), "the older stream still runs");
        assert!(!other.stream.replaced.is_cancelled(), "another prober is not affected");
        drop(old);
        drop((new.await.expect("no panic").expect("its turn"), other));
        assert!(turns.lock().is_empty(), "ended streams leave nothing behind");
    }

    #[tokio::test]
    async fn stream_that_speaks_keeps_its_turn() {
        let turns = Turns::default();
        let old = turns.take("p", "a", HOUR).await.expect("free");

        let (new, ()) = tokio::join!(turns.take("p", "b", HOUR), async { old.on_message() });

        assert_eq!(new.expect_err("refused").host, "a");
        assert!(!old.stream.replaced.is_cancelled());
    }
}
