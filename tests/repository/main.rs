//! Compares the manual and the generated files with the product.

mod configuration;
#[cfg(feature = "kubernetes")]
mod custom_resources;
mod dashboards;
mod generated;
mod manual;
mod oddities;
mod references;
mod rpcs;
mod skips;
