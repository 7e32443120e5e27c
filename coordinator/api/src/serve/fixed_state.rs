//! A state that does not change, as a source for reads in tests.

use std::time::Duration;

use probity_coordinator_node::history_files::HistoryFiles;
use probity_coordinator_node::query_times::{QueryTimes, thread_time};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::State;
use probity_replica::Status;
use serde_json::Value;

use super::answer::answer;
use crate::read::error::ViewError;
use crate::read::incremental::StateReader;
use crate::read::page::PageSize;
use crate::read::scope::Scope;

/// A state that never changes. Tests run API reads against it instead of a real coordinator. It
/// reports its Raft role as follower.
pub struct FixedState {
    pub(crate) state: State,
    pub(crate) status: Status,
    pub(crate) files: Option<HistoryFiles>,
    /// One entry for each call of `read_state`: the `name` that the caller passed, and the CPU time
    /// that the call took.
    pub looks: std::sync::Mutex<Vec<(&'static str, Duration)>>,
    /// Times each read of the state. In a debug build, a read that takes too long fails the test.
    guard: QueryTimes,
}

pub(crate) fn follower() -> Status {
    Status {
        identity: probity_replica::Identity { id: 1, cluster_id: "c".to_owned() },
        role: probity_replica::Role::Follower,
        term: 1,
        leader: None,
        commit: 1,
        applied: 1,
        hashed: 1,
        state_hash: 1,
        clock_off_us: 0,
        comparisons: Default::default(),
        last: 1,
        voters: Vec::new(),
        voters_outgoing: Vec::new(),
        learners: Vec::new(),
        disk_full: false,
        progress: Default::default(),
        successor: None,
        formation: None,
    }
}

/// Calls `look` with live data that is empty: no heartbeats of probers, and no reported problems of
/// other members.
pub(crate) fn with_live<T>(
    state: &State,
    status: &Status,
    look: impl FnOnce(&State, &Live<'_>) -> T,
) -> T {
    let (conditions, fleet) = (Default::default(), Default::default());
    let (now_us, age_us, violations) = (state.now(), 0, 0);
    look(
        state,
        &Live {
            own_resources: &Default::default(),
            status,
            now_us,
            age_us,
            conditions: &conditions,
            fleet: &fleet,
            violations,
            own_traces: None,
            overdue: None,
            span_exports: &Default::default(),
        },
    )
}

impl StateReader for FixedState {
    fn history_files(&self) -> Option<HistoryFiles> {
        self.files.clone()
    }

    fn read_state<T: Send + 'static>(
        &self,
        name: &'static str,
        look: impl FnOnce(&State, &Live<'_>) -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ProposeError>> + Send {
        let began = thread_time();
        let seen = self.guard.time(name, || with_live(&self.state, &self.status, look));
        let took = thread_time().saturating_sub(began);
        self.looks.lock().unwrap_or_else(std::sync::PoisonError::into_inner).push((name, took));
        std::future::ready(Ok(seen))
    }

    fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ProposeError>> + Send {
        std::future::ready(Ok(work()))
    }
}

impl FixedState {
    /// Makes `state` readable.
    pub fn of(state: State) -> FixedState {
        FixedState {
            state,
            status: follower(),
            files: None,
            looks: Default::default(),
            guard: QueryTimes::default(),
        }
    }

    /// Returns the JSON response of the read API for `path`. The call is synchronous, so tests do
    /// not need an async runtime.
    pub fn read(&self, path: &str, scope: &Scope) -> Result<Value, ViewError> {
        let answer = FixedState::done(answer(self, None, path, scope, PageSize::GRPC))?;
        Ok(serde_json::from_str(&answer.json()).unwrap_or_else(|e| unreachable!("{e}")))
    }

    /// Runs a read to its end on this thread.
    pub fn done<T>(what: impl Future<Output = Result<T, ProposeError>>) -> T {
        let mut what = std::pin::pin!(what);
        loop {
            let mut context = std::task::Context::from_waker(std::task::Waker::noop());
            match what.as_mut().poll(&mut context) {
                std::task::Poll::Ready(done) => {
                    return done.unwrap_or_else(|e| unreachable!("{e}"));
                }
                // Another test holds the slots for long reads.
                std::task::Poll::Pending => std::thread::yield_now(),
            }
        }
    }
}
