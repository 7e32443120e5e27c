//! The spans that wait for the collector, and the choice of those to drop when there are too many.
//!
//! The backlog keeps and drops whole traces, because only the root span says whether a run was bad.
//! The root arrives after its children, and further spans can follow seconds later. So a part of
//! the room is reserved for traces without a root, and the backlog remembers which traces failed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use opentelemetry::trace::{SpanId, Status};
use opentelemetry::{KeyValue, Value};
use opentelemetry_sdk::trace::SpanData;

/// The memory that a span may use on average. The spans of an HTTP run use about 700 bytes each.
const BYTES_PER_SPAN: usize = 1_024;
/// The memory of a trace's entries in the maps.
const BYTES_PER_TRACE: usize = 256;
/// Limits a request, because gRPC servers refuse more than 4 MiB by default.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// Failed traces leave one part in so many free. The children of the next run wait there for their
/// root, so a run that turns out to be good never displaces a bad one.
const RESERVE_DIVISOR: usize = 8;
/// The number of failed traces whose late spans are recognised: a minute of 270 bad runs a second.
const REMEMBERED_MAX: usize = 16_384;

/// The key of the maps. They are trees, because a hash table doubles at a random moment.
type TraceId = [u8; 16];

/// What is known about the end of a trace. Later variants are sent first and dropped last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ending {
    Good,
    /// The root span has not arrived.
    Open,
    Failed,
}

impl Ending {
    fn of(span: &SpanData) -> Ending {
        // An error in a child says nothing: a good run can have a failed attempt.
        if span.parent_span_id != SpanId::INVALID && !span.parent_span_is_remote {
            return Ending::Open;
        }
        if matches!(span.status, Status::Error { .. }) { Ending::Failed } else { Ending::Good }
    }

    /// Combines what two parts of one trace say.
    fn and(self, other: Ending) -> Ending {
        match (self, other) {
            (Ending::Failed, _) | (_, Ending::Failed) => Ending::Failed,
            (Ending::Good, _) | (_, Ending::Good) => Ending::Good,
            (Ending::Open, Ending::Open) => Ending::Open,
        }
    }
}

/// Numbers of dropped spans.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Dropped {
    /// The spans of bad runs, and of other work that failed.
    pub failed: u64,
    /// All other spans.
    pub other: u64,
}

impl Dropped {
    /// The number of all dropped spans.
    pub fn total(self) -> u64 {
        self.failed + self.other
    }

    pub(super) fn add(&mut self, trace: &Trace) {
        let count = match trace.ending {
            Ending::Failed => &mut self.failed,
            Ending::Good | Ending::Open => &mut self.other,
        };
        *count += trace.spans.len() as u64;
    }
}

/// An amount of spans.
#[derive(Debug, Clone, Copy, Default)]
struct Size {
    spans: usize,
    bytes: usize,
}

impl Size {
    fn add(&mut self, other: Size) {
        self.spans += other.spans;
        self.bytes += other.bytes;
    }

    fn remove(&mut self, other: Size) {
        self.spans -= other.spans;
        self.bytes -= other.bytes;
    }

    fn exceeds(self, spans_max: usize) -> bool {
        self.spans > spans_max || self.bytes > spans_max.saturating_mul(BYTES_PER_SPAN)
    }
}

/// Estimates the memory of a span.
fn bytes_of(span: &SpanData) -> usize {
    let attribute = |attribute: &KeyValue| match &attribute.value {
        Value::String(text) => attribute.key.as_str().len() + text.as_str().len(),
        _ => attribute.key.as_str().len(),
    };
    let error = if let Status::Error { description } = &span.status { description } else { "" };
    size_of::<SpanData>()
        + span.name.len()
        + error.len()
        + span.attributes.capacity() * size_of::<KeyValue>()
        + span.attributes.iter().map(attribute).sum::<usize>()
        + size_of_val(span.links.links.as_slice())
}

/// Spans of one trace, in the order of their arrival.
#[derive(Debug)]
pub(super) struct Trace {
    id: TraceId,
    ending: Ending,
    /// Orders the traces by the arrival of their first span.
    number: u64,
    /// Each span has a box, so that the unused capacity of the list is small.
    spans: VecDeque<Box<SpanData>>,
    span_bytes: usize,
}

impl Trace {
    pub(super) fn spans(&self) -> impl Iterator<Item = &SpanData> {
        self.spans.iter().map(Box::as_ref)
    }

    fn size(&self) -> Size {
        Size { spans: self.spans.len(), bytes: self.span_bytes + BYTES_PER_TRACE }
    }

    /// Splits off the first spans, until `batch` is full.
    fn take_first(&mut self, batch: &mut Size, spans_max: usize) -> Trace {
        let mut first = Trace { spans: VecDeque::new(), span_bytes: 0, ..*self };
        while has_room(*batch, spans_max)
            && let Some(span) = self.spans.pop_front()
        {
            let bytes = bytes_of(&span);
            batch.add(Size { spans: 1, bytes });
            self.span_bytes -= bytes;
            first.span_bytes += bytes;
            first.spans.push_back(span);
        }
        first
    }
}

fn has_room(batch: Size, spans_max: usize) -> bool {
    batch.spans < spans_max && batch.bytes < BATCH_BYTES_MAX
}

/// The waiting spans.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    spans_max: usize,
    traces: BTreeMap<TraceId, Trace>,
    order: BTreeMap<(Ending, u64), TraceId>,
    next_number: u64,
    all: Size,
    failed: Size,
    remembered: BTreeSet<TraceId>,
    remembered_order: VecDeque<TraceId>,
    /// The spans for which there was no room.
    pub(super) dropped: Dropped,
}

impl Backlog {
    pub(super) fn new(spans_max: usize) -> Backlog {
        Backlog { spans_max, ..Backlog::default() }
    }

    pub(super) fn count_spans(&self) -> usize {
        self.all.spans
    }

    pub(super) fn push(&mut self, span: SpanData) {
        let id = span.span_context.trace_id().to_bytes();
        let mut ending = Ending::of(&span);
        if ending == Ending::Failed {
            self.remember(id);
        } else if self.remembered.contains(&id) {
            ending = Ending::Failed;
        }
        self.next_number += 1;
        let mut trace = self.remove(id).unwrap_or(Trace {
            id,
            ending,
            number: self.next_number,
            spans: VecDeque::new(),
            span_bytes: 0,
        });
        trace.ending = trace.ending.and(ending);
        trace.span_bytes += bytes_of(&span);
        trace.spans.push_back(Box::new(span));
        self.insert(trace);
        self.drop_excess();
    }

    /// Takes the spans of one request: failed traces first, and the oldest first.
    pub(super) fn take_batch(&mut self, spans_max: usize) -> Vec<Trace> {
        let (mut batch, mut size) = (Vec::new(), Size::default());
        for ending in [Ending::Failed, Ending::Open, Ending::Good] {
            while has_room(size, spans_max)
                && let Some(mut trace) = self.remove_oldest(ending)
            {
                batch.push(trace.take_first(&mut size, spans_max));
                if !trace.spans.is_empty() {
                    self.insert(trace);
                }
            }
        }
        batch
    }

    /// Returns a batch that could not be sent to its place in the order.
    pub(super) fn put_back(&mut self, batch: Vec<Trace>) {
        for mut trace in batch {
            if let Some(later) = self.remove(trace.id) {
                trace.ending = trace.ending.and(later.ending);
                trace.span_bytes += later.span_bytes;
                trace.spans.extend(later.spans);
            }
            self.insert(trace);
        }
        self.drop_excess();
    }

    fn remember(&mut self, id: TraceId) {
        if self.remembered_order.len() == REMEMBERED_MAX
            && let Some(oldest) = self.remembered_order.pop_front()
        {
            self.remembered.remove(&oldest);
        }
        if self.remembered.insert(id) {
            self.remembered_order.push_back(id);
        }
    }

    fn drop_excess(&mut self) {
        while self.failed.exceeds(self.spans_max - self.spans_max / RESERVE_DIVISOR)
            && let Some(trace) = self.remove_oldest(Ending::Failed)
        {
            self.dropped.add(&trace);
        }
        for ending in [Ending::Good, Ending::Open] {
            while self.all.exceeds(self.spans_max)
                && let Some(trace) = self.remove_oldest(ending)
            {
                self.dropped.add(&trace);
            }
        }
    }

    fn insert(&mut self, trace: Trace) {
        self.all.add(trace.size());
        if trace.ending == Ending::Failed {
            self.failed.add(trace.size());
        }
        self.order.insert((trace.ending, trace.number), trace.id);
        self.traces.insert(trace.id, trace);
    }

    fn remove(&mut self, id: TraceId) -> Option<Trace> {
        let trace = self.traces.remove(&id)?;
        self.order.remove(&(trace.ending, trace.number));
        self.all.remove(trace.size());
        if trace.ending == Ending::Failed {
            self.failed.remove(trace.size());
        }
        Some(trace)
    }

    fn remove_oldest(&mut self, ending: Ending) -> Option<Trace> {
        let (_, id) = self.order.range((ending, 0)..=(ending, u64::MAX)).next()?;
        self.remove(*id)
    }
}
