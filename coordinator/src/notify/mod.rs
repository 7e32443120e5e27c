//! Sends notifications and heartbeats. The core decides what each receiver should get. This module
//! queues it, puts it into the receiver's format, and delivers it by HTTP or by mail.

pub(crate) mod alertmanager_silences;
mod budget;
mod deliveries;
pub(crate) mod drill_notices;
pub(crate) mod endpoints;
mod failure;
pub(crate) mod fitness;
pub(crate) mod heartbeat;
pub(crate) mod http_endpoint;
mod kept_firing;
pub(crate) mod late_sends;
pub(crate) mod links;
pub(crate) mod mail_token;
pub(crate) mod no_quorum;
mod notification_trace;
mod notifications;
pub(crate) mod notifier;
pub(crate) mod obstacles;
pub(crate) mod page_file;
mod private_file;
mod queue;
pub(crate) mod reachability;
mod reached;
pub(crate) mod receiver_checks;
mod receiver_clocks;
pub(crate) mod receiver_events;
pub(crate) mod receiver_secrets;
pub(crate) mod receivers;
mod refresh_token;
pub(crate) mod relay;
mod retries;
mod signature;
mod slow_receivers;
mod smtp;
mod smtp_stream;
pub(crate) mod urgent;
