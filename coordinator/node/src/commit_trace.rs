//! Traces proposals: how long the commit takes, and how much of that time is spent applying the
//! command.
//!
//! Only the replica knows when it applies a command. So this module records when the replica began
//! to apply each recent command. It records these times only if traces are exported.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use probity_otel::work::{WORK, exported_ids, fail};
use probity_otel::{Otel, Span};
use probity_proto::v1::Applied;
use probity_replica::Replica;

use crate::ProposeError;
use crate::clock::wall_us;

/// For tracing, the coordinator remembers when it began to apply each command. This is the maximum
/// number of commands that it remembers. A trace needs the start time soon after the command is
/// applied, so old commands can be forgotten.
const REMEMBERED: usize = 4_096;

/// The times at which the replica began to apply each of the most recent commands.
#[derive(Debug, Clone, Default)]
pub(crate) struct ApplyTimes {
    otel: Otel,
    /// For each command, its log index and the time at which the apply began, in Unix microseconds.
    /// The oldest command comes first.
    began: Arc<Mutex<VecDeque<(u64, i64)>>>,
}

/// A proposal that is being committed. Its span ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Committing {
    span: tracing::Span,
    since_us: i64,
}

impl Committing {
    /// Begins the span of a proposal, as a child of `work`. Returns `None` if `work` is not traced.
    pub(crate) fn begin(work: &tracing::Span) -> Option<Committing> {
        if work.is_disabled() {
            return None;
        }
        let span = tracing::info_span!(target: WORK, parent: work, "commit");
        Some(Committing { span, since_us: wall_us() })
    }
}

impl ApplyTimes {
    /// Returns an `ApplyTimes` that follows the progress of `replica`: it records when the replica
    /// begins to apply each command. If traces are not exported, it records nothing.
    pub(crate) fn follow(replica: &mut Replica, otel: &Otel) -> ApplyTimes {
        let times = ApplyTimes { otel: otel.clone(), ..ApplyTimes::default() };
        if otel.enabled() {
            let began = times.began.clone();
            replica.watch_applied(move |index, _, _| {
                let mut began = began.lock().unwrap_or_else(PoisonError::into_inner);
                if began.len() >= REMEMBERED {
                    began.pop_front();
                }
                began.push_back((index, wall_us()));
            });
        }
        times
    }

    /// Ends the trace span of a proposal, now that its outcome is known. Also exports a child span,
    /// `apply`. The child span starts when the replica begins to apply the command, and ends now.
    /// So it includes any other work that the replica did before it replied.
    pub(crate) fn end(
        &self,
        committing: Option<Committing>,
        outcome: &Result<Applied, ProposeError>,
    ) {
        let Some(Committing { span, since_us }) = committing else { return };
        let applied = match outcome {
            Ok(applied) => applied,
            Err(_) => return fail(&span, "not committed"),
        };
        let began = self.began.lock().unwrap_or_else(PoisonError::into_inner);
        let found = began.binary_search_by_key(&applied.index, |(index, _)| *index);
        // Ignore an apply from before this proposal: the answer to a repeated request has the log
        // index of the original request.
        let began_us = found.ok().map(|i| began[i].1).filter(|began_us| *began_us >= since_us);
        drop(began);
        if let (Some(start_us), Some(ids)) = (began_us, exported_ids(&span)) {
            self.otel.export(Span {
                trace_id: ids.trace_id(),
                span_id: ids.child().span_id(),
                parent_id: ids.span_id(),
                name: "apply".into(),
                client: false,
                start_us,
                end_us: wall_us(),
                attributes: Vec::new(),
                links: Vec::new(),
                error: None,
            });
        }
    }
}
