//! The modules of blackbox_exporter, as the import of jobs needs them.

use serde_json::{Map, Value};

/// The `spec` of a Probe, without targets and alerts.
pub type Spec = Map<String, Value>;

/// Converts modules. The prober knows how a module reads its target, so the caller provides this.
pub trait Modules {
    /// The address that a module contacts for a target, such as `http://shop` for `shop`.
    fn address(&self, module: &str, target: &str) -> String;

    /// Converts a module, and adds what is not kept to `notes`. The error says why no Probe can
    /// stand for the module.
    fn convert(&self, wanted: &Wanted, notes: &mut Vec<String>) -> Result<Spec, String>;
}

/// What a job asks of blackbox_exporter.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wanted {
    /// The name of the module.
    pub module: String,
    /// The parameter `hostname`, or the empty text.
    pub hostname: String,
    /// The scrape interval.
    pub interval_us: u64,
    /// The time that a scrape leaves for the probe. The module can have a shorter limit.
    pub timeout_us: u64,
}
