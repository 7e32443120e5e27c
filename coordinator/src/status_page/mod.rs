//! Gathers the content of the public status page, which `web/public.rs` serves.
//!
//! The host's owner decides in `coordinator.yaml`, or with a flag of `up`, what is public: either a
//! list of services, or one resource of the kind `StatusPage`. So an operator of another namespace
//! cannot publish anything. Every other StatusPage has only a preview, which needs a login.

mod config;
mod days;
mod outages;
mod reading;

pub(crate) use config::{Source, StatusPageConfig, StatusPageFile};
pub use config::{StatusPageFlag, check_time_zones};
pub(crate) use reading::{Reading, desks, editor, read};
