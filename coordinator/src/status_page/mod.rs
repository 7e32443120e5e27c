//! Gathers the content of the public status page, which `web/public.rs` serves.
//!
//! The host's owner decides in `coordinator.yaml` what is public: either a list of services, or one
//! resource of the kind `StatusPage`. So an operator of another namespace cannot publish anything.

mod config;
mod days;
mod outages;
mod reading;

pub use config::check_time_zones;
pub(crate) use config::{StatusPageConfig, StatusPageFile};
pub(crate) use reading::{Reading, desks, editor, read};
