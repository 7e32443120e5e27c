//! Converts the files of other programs to resources:
//! Gatus, Sloth, Pyrra, Prometheus, blackbox_exporter and Chaos Toolkit.
//!
//! Each SLO and each job is converted alone, so one that cannot be kept does not stop the others.
//! Notes name each part that is left out or that behaves differently. The parser of resources has
//! accepted every document of the result.

mod alert_texts;
pub mod blackbox;
pub mod chaostoolkit;
pub mod gatus;
mod known_modules;
pub(crate) mod nodes;
pub mod prometheus;
pub mod pyrra;
mod report;
mod secrets;
mod slo;
pub mod sloth;

pub use known_modules::KnownModules;
pub use report::Imported;
pub use slo::{data_source_url, prometheus_duration};
