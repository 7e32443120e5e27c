//! What a cluster needs when its hosts are pods, which come and go without a person.
//!
//! A pod proves its identity with the token of its service account, and the leader removes a prober
//! whose pod is gone. Only these steps and game days on pods need Kubernetes' API server: probes,
//! alerts and the renewal of certificates go on while it is down.

pub(crate) mod accounts;
pub(crate) mod api_server;
pub mod authority;
pub mod config;
pub(crate) mod departures;
mod events;
pub(crate) mod evictions;
pub(crate) mod faults;
pub(crate) mod labels;
mod lists;
pub(crate) mod lost_state;
mod present_labels;
pub(crate) mod ready;
pub(crate) mod services;
pub(crate) mod team_secrets;
pub(crate) mod warnings;
pub(crate) mod zones;
