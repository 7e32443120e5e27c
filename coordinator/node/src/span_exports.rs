//! How the members' exports of spans fare, for `probity status`.
//!
//! The counts change all the time and decide nothing, so they are not replicated. A follower with
//! something to report tells the leader every few seconds, and the leader keeps that in memory.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_otel::{Otel, SpanReport};
use probity_proto::v1::SpanExport;

/// A follower's report ends if it is not repeated in this time, which is three of its rounds.
const REPORT_LIFETIME: Duration = Duration::from_secs(15);

/// This member's export of spans, and the reports of the others.
#[derive(Debug, Default)]
pub struct SpanExports {
    otel: Otel,
    /// By the id of the member. Only members can report.
    heard: Mutex<BTreeMap<u64, (Instant, SpanExport)>>,
}

impl SpanExports {
    pub(crate) fn new(otel: &Otel) -> SpanExports {
        SpanExports { otel: otel.clone(), heard: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, (Instant, SpanExport)>> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The counts of this member's exporter.
    pub fn own_report(&self) -> SpanReport {
        self.otel.span_report()
    }

    /// Describes this member's export, unless all is well.
    pub fn own(&self) -> Option<SpanExport> {
        let report = self.own_report();
        let dropped = report.dropped();
        (dropped.total() > 0 || report.error.is_some()).then(|| SpanExport {
            waiting: report.waiting,
            dropped: dropped.total(),
            dropped_of_failures: dropped.failed,
            since_drop_us: report.since_drop.unwrap_or_default().as_micros() as u64,
            error: report.error.unwrap_or_default(),
        })
    }

    /// Keeps what another member says about its export.
    pub fn record(&self, member: u64, export: Option<SpanExport>) {
        let mut heard = self.lock();
        heard.retain(|id, (at, _)| *id != member && at.elapsed() < REPORT_LIFETIME);
        heard.extend(export.map(|export| (member, (Instant::now(), export))));
    }

    /// The last report of another member, and when it arrived.
    pub fn of_member(&self, member: u64) -> Option<(Instant, SpanExport)> {
        self.lock().get(&member).filter(|(at, _)| at.elapsed() < REPORT_LIFETIME).cloned()
    }
}
