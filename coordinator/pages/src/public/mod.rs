//! The public status page: can I use the service?
//!
//! Users read it, so it has no names of probes, hosts or people, and no percentages. Its model
//! contains only what may be published, and also is the JSON of the page.

mod editor;
mod model;
mod page;

pub use editor::{NewsEditor, news_editor};
pub use model::{Day, News, PlannedWork, PublicStatus, Service, ServiceState};
pub use page::{status_feed, status_page};
