//! The public status page: can I use the service?
//!
//! The users of a service read this page, so it has no names of probes, hosts or people.
//! Its data model contains only publishable fields, and is also served as JSON.

mod badges;
mod desks;
mod editor;
mod feed;
mod form;
mod incidents;
mod model;
mod news_text;
mod page;
mod preview;

pub use badges::badges;
pub use desks::{NewsDesk, NewsSubject, news_desks};
pub use editor::{NewsEditor, news_editor};
pub use feed::status_feed;
pub use form::{ChosenProbe, StatusPageForm, status_page_form};
pub use model::{Day, News, PlannedWork, PublicStatus, Service, ServiceOutage, ServiceState};
pub use page::{status_page, unknown_public_address};
pub use preview::{Publication, StatusPageEntry, preview, status_pages};
