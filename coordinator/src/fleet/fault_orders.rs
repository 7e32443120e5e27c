//! Traces the orders to inject a fault.

use std::collections::BTreeSet;

use probity_otel::work::{WORK, header_of, join};
use probity_proto::v1::FaultWish;
use tracing::{Span, info_span};

/// The ids of the faults that one prober has already been told to inject. The coordinator sends
/// these instructions repeatedly, but starts a trace span only the first time.
#[derive(Debug, Default)]
pub(super) struct FaultOrders(BTreeSet<String>);

impl FaultOrders {
    /// Begins a span for each newly ordered fault, and writes the span's id into the order, so that
    /// the prober's spans become its children. Each desired set repeats all faults, so faults that
    /// were ordered before are skipped.
    pub(super) fn begin(&mut self, prober: &str, faults: &mut [FaultWish]) -> Vec<Span> {
        let before = std::mem::take(&mut self.0);
        let mut spans = Vec::new();
        for fault in faults.iter_mut().filter(|fault| fault.wanted) {
            self.0.insert(fault.fault_id.clone());
            if before.contains(&fault.fault_id) {
                continue;
            }
            let order = info_span!(
                target: WORK,
                parent: None,
                "order a fault",
                otel.kind = "producer",
                probity.fault.id = fault.fault_id,
                probity.prober = prober
            );
            join(&order, &fault.traceparent);
            if let Some(own) = header_of(&order) {
                fault.traceparent = own;
            }
            spans.push(order);
        }
        spans
    }
}
