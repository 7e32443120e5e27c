//! The instrumentation scope of all spans and metrics.

use opentelemetry::InstrumentationScope;

/// The version of the semantic conventions that the exported names follow.
const SCHEMA_URL: &str = "https://opentelemetry.io/schemas/1.39.0";

pub(crate) fn of_spans() -> InstrumentationScope {
    InstrumentationScope::builder("probity")
        .with_version(env!("CARGO_PKG_VERSION"))
        .with_schema_url(SCHEMA_URL)
        .build()
}

/// The scope of metrics has no version, which back ends would turn into new series at each upgrade.
pub(crate) fn of_metrics() -> InstrumentationScope {
    InstrumentationScope::builder("probity").with_schema_url(SCHEMA_URL).build()
}
