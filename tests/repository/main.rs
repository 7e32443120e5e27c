//! Checks the repository itself: its style, its documents, and the files that tests generate.

mod configuration;
#[cfg(feature = "kubernetes")]
mod custom_resources;
mod dashboards;
mod dependencies;
mod documents;
mod generated;
mod manual;
mod oddities;
mod references;
mod skips;
mod tidy;
