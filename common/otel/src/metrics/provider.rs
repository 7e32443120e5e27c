//! A meter provider of the SDK that is read on demand. One provider gives one request.

use std::sync::{Arc, Weak};
use std::time::Duration;

use opentelemetry::metrics::{Meter, MeterProvider};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::metrics::data::ResourceMetrics;
use opentelemetry_sdk::metrics::reader::MetricReader;
use opentelemetry_sdk::metrics::{
    Aggregation, Instrument, InstrumentKind, ManualReader, Pipeline, SdkMeterProvider, Stream,
    Temporality,
};

/// The number of points at which a provider counts as full. A point has at most 3 KiB, and gRPC
/// servers accept 4 MiB by default. The SDK drops the labels of series above 2,000.
pub(super) const POINTS_MAX: usize = 1_000;

/// What all providers of a process share.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    pub(super) resource: Resource,
    pub(super) temporality: Temporality,
}

#[derive(Debug)]
pub(super) struct Provider {
    sdk: SdkMeterProvider,
    reader: SharedReader,
}

impl Provider {
    pub(super) fn new(origin: &Origin) -> Arc<Provider> {
        let reader = ManualReader::builder().with_temporality(origin.temporality).build();
        let reader = SharedReader(Arc::new(reader));
        let sdk = SdkMeterProvider::builder()
            .with_resource(origin.resource.clone())
            .with_view(exponential_histograms)
            .with_reader(reader.clone())
            .build();
        Arc::new(Provider { sdk, reader })
    }

    pub(super) fn meter(&self) -> Meter {
        self.sdk.meter_with_scope(crate::scope::of_metrics())
    }

    /// Returns the present points, or `None` if there are none.
    pub(super) fn collect(&self) -> Option<ResourceMetrics> {
        let mut metrics = ResourceMetrics::default();
        self.reader.collect(&mut metrics).ok()?;
        let has_points = metrics.scope_metrics().next().is_some();
        has_points.then_some(metrics)
    }
}

impl Drop for Provider {
    /// The SDK writes a log line for each provider that is dropped without this call.
    fn drop(&mut self) {
        let _ = self.sdk.shutdown();
    }
}

fn exponential_histograms(instrument: &Instrument) -> Option<Stream> {
    if instrument.kind() != InstrumentKind::Histogram {
        return None;
    }
    let aggregation = Aggregation::Base2ExponentialHistogram {
        max_size: 160,
        max_scale: 20,
        record_min_max: true,
    };
    Stream::builder().with_aggregation(aggregation).build().ok()
}

/// A provider owns its reader, so reading needs a second handle.
#[derive(Debug, Clone)]
struct SharedReader(Arc<ManualReader>);

impl MetricReader for SharedReader {
    fn register_pipeline(&self, pipeline: Weak<Pipeline>) {
        self.0.register_pipeline(pipeline);
    }

    fn collect(&self, metrics: &mut ResourceMetrics) -> OTelSdkResult {
        self.0.collect(metrics)
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.0.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.0.shutdown_with_timeout(timeout)
    }

    fn temporality(&self, kind: InstrumentKind) -> Temporality {
        self.0.temporality(kind)
    }
}
