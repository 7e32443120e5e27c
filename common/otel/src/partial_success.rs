//! Finds out how many spans a collector has rejected in a request that it has accepted.
//!
//! The SDK returns success for such a request, and only logs the number. It does so on the thread
//! that exports, so a `tracing` layer keeps the number for that thread, whatever `RUST_LOG` says.
//! `tests/otlp/exports.py` checks the names of the event and its field against real servers.

use std::cell::Cell;

use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::Context;
use tracing_subscriber::{Layer, Registry};

thread_local! {
    static REJECTED: Cell<u64> = const { Cell::new(0) };
}

/// Returns the number of spans that were rejected since this thread's previous call.
pub(crate) fn take_rejected() -> u64 {
    REJECTED.take()
}

/// The layer that [`take_rejected`] needs in the subscriber.
pub(crate) fn layer() -> Box<dyn Layer<Registry> + Send + Sync> {
    let is_report = filter_fn(|event| event.name().ends_with(".PartialSuccess"))
        .with_max_level_hint(LevelFilter::WARN);
    Box::new(Layer::<Registry>::with_filter(Listener, is_report))
}

struct Listener;

impl<S: Subscriber> Layer<S> for Listener {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        event.record(&mut Listener);
    }
}

impl Visit for Listener {
    fn record_i64(&mut self, field: &Field, value: i64) {
        if field.name() == "rejected_spans" {
            REJECTED.set(u64::try_from(value).unwrap_or(0));
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn std::fmt::Debug) {}
}
