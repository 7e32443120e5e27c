//! Reads the state for thousands of notifications in short pieces, so that Raft works in between.

use probity_coordinator_api::TimeSlice;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;

/// Calls `read` with one time slice after the other, until it returns that `work` is finished.
pub(super) async fn finish<W: Send + 'static>(
    node: &Node,
    name: &'static str,
    mut work: W,
    read: fn(&mut W, &State, &TimeSlice) -> bool,
) -> Result<W, ProposeError> {
    loop {
        let look = move |state: &State, _: &Live<'_>| {
            let is_finished = read(&mut work, state, &TimeSlice::begin());
            (work, is_finished)
        };
        let is_finished;
        (work, is_finished) = node.query_as(name, look).await?;
        if is_finished {
            return Ok(work);
        }
    }
}
