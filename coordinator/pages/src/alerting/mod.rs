//! The page about alerting, and the forms for receivers and maintenance windows.

pub(crate) mod maintenance_form;
pub(crate) mod missing_receivers;
pub(crate) mod page;
pub(crate) mod receiver_form;
mod routes;
