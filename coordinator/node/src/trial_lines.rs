//! Carries the orders for trials to the streams of probers, and their results back.
//!
//! Nothing here is replicated. If a stream ends, its open trials fail, and the person tries again.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use probity_proto::v1::coordinator_message::Message;
use probity_proto::v1::trial_result::Outcome;
use probity_proto::v1::{CoordinatorMessage, TrialOrder, TrialResult};
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

/// How long a trial may take. Followers and usual proxies wait for 60 s.
const TIMEOUT: Duration = Duration::from_secs(45);

type Stream = mpsc::Sender<Result<CoordinatorMessage, Status>>;

/// The newest stream of each prober.
#[derive(Debug, Default)]
pub struct TrialLines(Mutex<HashMap<String, Weak<Line>>>);

/// One stream, and the callers who wait for its results.
#[derive(Debug)]
pub struct Line {
    stream: Stream,
    waiting: Mutex<HashMap<u64, oneshot::Sender<Outcome>>>,
}

impl Line {
    /// Passes a prober's result to the caller that waits for it.
    pub fn on_result(&self, result: TrialResult) {
        let caller = self.waiting.lock().unwrap_or_else(PoisonError::into_inner).remove(&result.id);
        if let Some((caller, outcome)) = caller.zip(result.outcome) {
            let _ = caller.send(outcome);
        }
    }
}

impl TrialLines {
    /// Sends the prober's orders to `stream`, until the result is dropped.
    pub fn open(&self, prober: &str, stream: Stream) -> Arc<Line> {
        let line = Arc::new(Line { stream, waiting: Mutex::default() });
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.len() == lines.capacity() {
            lines.retain(|_, line| line.strong_count() > 0);
        }
        lines.insert(prober.to_owned(), Arc::downgrade(&line));
        line
    }

    /// Sends an order at once. The future waits for its outcome.
    pub fn ask(&self, prober: &str, order: TrialOrder) -> impl Future<Output = Outcome> + use<> {
        let (caller, outcome) = oneshot::channel();
        let lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(line) = lines.get(prober).and_then(Weak::upgrade)
            && let Ok(place) = line.stream.try_reserve()
        {
            let order =
                TrialOrder { id: rand::random(), timeout_us: TIMEOUT.as_micros() as u64, ..order };
            let mut waiting = line.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            waiting.retain(|_, caller| !caller.is_closed());
            waiting.insert(order.id, caller);
            place.send(Ok(CoordinatorMessage { message: Some(Message::Trial(order)) }));
        }
        let outcome = tokio::time::timeout(TIMEOUT, outcome);
        async {
            match outcome.await {
                Ok(Ok(outcome)) => outcome,
                Ok(Err(_)) => Outcome::Error("the leader cannot reach the prober now".to_owned()),
                Err(_) => Outcome::Error(format!("no result within {} s", TIMEOUT.as_secs())),
            }
        }
    }
}
