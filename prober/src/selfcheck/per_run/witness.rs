//! Shares the tests of a gateway or a resolver among the runs that fail at the same time.

use std::time::Instant;

use tokio::sync::Mutex;

use crate::selfcheck::servers::{ATTEMPTS_MAX, CHECK_GAP};

/// The time of a run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    pub(super) began: Instant,
    pub(super) ended: Instant,
}

/// A server whose silence shows that this host has lost its network.
#[derive(Debug, Default)]
pub(super) struct Witness(Mutex<Tests>);

#[derive(Debug, Default)]
struct Tests {
    /// When the newest test began.
    began: Option<Instant>,
    /// When the newest test without an answer ended.
    silent_at: Option<Instant>,
}

impl Witness {
    /// Whether the server was silent during a run, or right after it. Calls `answers` only if no
    /// test for another run shows that.
    pub(super) async fn was_silent<F>(&self, run: Span, answers: impl Fn() -> F) -> bool
    where
        F: Future<Output = bool>,
    {
        let mut tests = self.0.lock().await;
        if tests.silent_at.is_some_and(|at| at >= run.began) {
            return true;
        }
        if let Some(began) = tests.began {
            if began >= run.ended {
                return false;
            }
            tokio::time::sleep(CHECK_GAP.saturating_sub(began.elapsed())).await;
        }
        tests.began = Some(Instant::now());
        for _ in 0..ATTEMPTS_MAX {
            if answers().await {
                return false;
            }
        }
        tests.silent_at = Some(Instant::now());
        true
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use super::*;

    fn run_of_now() -> Span {
        Span { began: Instant::now(), ended: Instant::now() }
    }

    #[tokio::test]
    async fn one_lost_packet_is_not_silence() {
        let attempts = Cell::new(0);
        let second_answers = || ready(attempts.replace(attempts.get() + 1) == 1);

        assert!(!Witness::default().was_silent(run_of_now(), second_answers).await);
    }

    #[tokio::test]
    async fn test_counts_only_for_runs_that_came_before_it() {
        let (witness, early) = (Witness::default(), run_of_now());

        assert!(!witness.was_silent(early, || ready(true)).await);
        assert!(!witness.was_silent(early, || ready(false)).await, "the first test is shared");
        let during = run_of_now();
        assert!(witness.was_silent(during, || ready(false)).await, "an old answer does not count");
        assert!(witness.was_silent(during, || ready(true)).await, "the silence is shared");
        assert!(!witness.was_silent(run_of_now(), || ready(true)).await, "old silence has ended");
    }
}
