//! Gathers the content of the public status page, which `web/public.rs` serves.
//!
//! The page shows only the services that the host's owner lists in `coordinator.yaml`. So an
//! operator cannot make a probe public just by applying a resource.

mod config;
mod days;
mod reading;

pub(crate) use config::{StatusPageConfig, StatusPageFile};
pub(crate) use reading::{editor, read};
