//! The counters and histograms of as many series as fit into one request.
//!
//! The counter is observable, so a series ends when its [`Count`] is dropped. A histogram cannot be
//! observable. Its series end only together, when the group replaces their provider.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use opentelemetry::KeyValue;
use opentelemetry::metrics::Histogram;

use super::provider::{Origin, POINTS_MAX, Provider};

/// The number of runs with the same labels.
#[derive(Debug)]
pub(super) struct Count {
    pub(super) labels: Vec<KeyValue>,
    pub(super) runs: AtomicU64,
}

#[derive(Debug)]
pub(super) struct Group {
    counts: Arc<Mutex<Vec<Weak<Count>>>>,
    /// The length of `counts`.
    size: usize,
    pub(super) duration: Histogram<f64>,
    pub(super) count_provider: Arc<Provider>,
    pub(super) duration_provider: Arc<Provider>,
}

impl Group {
    pub(super) fn new(origin: &Origin) -> Group {
        let counts: Arc<Mutex<Vec<Weak<Count>>>> = Arc::default();
        let (observed, count_provider) = (counts.clone(), Provider::new(origin));
        count_provider
            .meter()
            .u64_observable_counter("probity.runs")
            .with_unit("{run}")
            .with_description("Finished runs, by outcome and reason.")
            .with_callback(move |counter| {
                let counts: Vec<_> = lock(&observed).iter().filter_map(Weak::upgrade).collect();
                for count in counts {
                    counter.observe(count.runs.load(Ordering::Relaxed), &count.labels);
                }
            })
            .build();
        let duration_provider = Provider::new(origin);
        let duration = duration_histogram(&duration_provider);
        Group { counts, size: 0, duration, count_provider, duration_provider }
    }

    pub(super) fn has_room(&self) -> bool {
        self.size < POINTS_MAX
    }

    /// Adds a series, which has one run.
    pub(super) fn add(&mut self, labels: Vec<KeyValue>) -> Arc<Count> {
        let count = Arc::new(Count { labels, runs: AtomicU64::new(1) });
        lock(&self.counts).push(Arc::downgrade(&count));
        self.size += 1;
        count
    }

    /// Frees the places of the series that have ended.
    pub(super) fn compact(&mut self) {
        let mut counts = lock(&self.counts);
        counts.retain(|count| count.strong_count() > 0);
        self.size = counts.len();
    }

    /// Ends all histograms of the group. They start again, with a new start time.
    pub(super) fn restart_durations(&mut self, origin: &Origin) {
        self.duration_provider = Provider::new(origin);
        self.duration = duration_histogram(&self.duration_provider);
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn duration_histogram(provider: &Provider) -> Histogram<f64> {
    let meter = provider.meter();
    let histogram = meter.f64_histogram("probity.run.duration");
    histogram.with_unit("s").with_description("How long runs took.").build()
}
