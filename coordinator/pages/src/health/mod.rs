//! The words and marks for statuses, outages and alerts, which several subjects show.

pub(crate) mod alert_handling;
pub(crate) mod downtime;
pub(crate) mod outage_cells;
pub(crate) mod outage_words;
pub(crate) mod status_badge;
