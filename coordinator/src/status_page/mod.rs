//! Reads the content of the public status page. The owner of the host chooses the services in
//! `coordinator.yaml`, so no resource can make itself public. `web/public.rs` serves the page.

mod config;
mod days;
mod reading;

pub(crate) use config::{StatusPageConfig, StatusPageFile};
pub(crate) use reading::{editor, read};
