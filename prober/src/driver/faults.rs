//! Passes the session's orders to the fault engine: start, renew or end a fault.
//!
//! Each start is traced with OpenTelemetry. The prober must write a fault's id to disk before the
//! fault starts. The trace shows how long the fault waited for the disk, and how long the engine
//! took.

use std::collections::BTreeMap;
use std::time::Duration;

use probity_chaos::{Engine, FaultEvent, FaultOrder};
use probity_otel::work::{WORK, fail, join};
use probity_proto::v1::{FaultState, FaultWish};
use probity_session::FaultAction;
use tracing::{Span, info_span};

/// The two tracing spans that time the start of a fault. Both are disabled if traces are not
/// exported.
#[derive(Debug)]
struct OrderTrace {
    /// The span that lasts from the arrival of the order until the fault is active or refused.
    start: Span,
    /// The span that times the fault engine's work. Its parent is the span in the `start` field.
    engine: Span,
}

/// Executes the orders that start, renew and end faults. Also records an OpenTelemetry trace for
/// each fault that the cluster wants to start.
#[derive(Debug, Default)]
pub(crate) struct FaultOrders {
    /// The trace of each order, by fault id. The value is `None` once the engine has answered the
    /// order.
    traces: BTreeMap<String, Option<OrderTrace>>,
}

impl FaultOrders {
    /// Starts a trace for each new wanted fault, and drops the traces of faults that are no longer
    /// wanted. Each desired set lists all faults that have not ended.
    pub(crate) fn on_desired(&mut self, faults: &[FaultWish]) {
        let mut before = std::mem::take(&mut self.traces);
        for fault in faults.iter().filter(|fault| fault.wanted) {
            let known = before.remove(&fault.fault_id);
            let trace = known.unwrap_or_else(|| {
                let start = info_span!(
                    target: WORK,
                    parent: None,
                    "start a fault",
                    otel.kind = "consumer",
                    probity.fault.id = fault.fault_id
                );
                join(&start, &fault.traceparent);
                Some(OrderTrace { start, engine: Span::none() })
            });
            self.traces.insert(fault.fault_id.clone(), trace);
        }
    }

    /// Executes the session's decisions. The session has already written the id of each new fault
    /// to disk.
    pub(crate) async fn execute(&mut self, engine: &Engine, actions: Vec<FaultAction>) {
        for action in actions {
            match action {
                FaultAction::Start { fault_id, spec, lease_us, not_after_us } => {
                    if let Some(Some(trace)) = self.traces.get_mut(&fault_id)
                        && !trace.start.is_disabled()
                    {
                        trace.engine = info_span!(target: WORK, parent: &trace.start, "engine");
                    }
                    let (lease, not_after) =
                        (Duration::from_micros(lease_us), Duration::from_micros(not_after_us));
                    engine.start(FaultOrder { fault_id, spec, lease, not_after }).await;
                }
                FaultAction::Renew { fault_id, lease_us } => {
                    engine.renew(&fault_id, Duration::from_micros(lease_us)).await
                }
                FaultAction::End { fault_id, reason } => engine.end(&fault_id, &reason).await,
            }
        }
    }

    /// Finishes the OpenTelemetry trace of a start order when the fault engine first answers that
    /// order. The trace is marked as failed unless `event` says that the fault is active. Later
    /// events about the fault are ignored.
    pub(crate) fn on_event(&mut self, event: &FaultEvent) {
        let Some(trace) = self.traces.get_mut(&event.fault_id).and_then(Option::take) else {
            return;
        };
        if event.state != FaultState::Active {
            fail(&trace.engine, event.state.as_str_name());
            fail(&trace.start, event.state.as_str_name());
        }
    }
}
