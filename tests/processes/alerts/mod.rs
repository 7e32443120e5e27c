//! Alerts and their notifications: who is told what, and when.

mod acknowledgements;
mod annotations;
mod any_member;
mod contained_panics;
mod heartbeat;
mod incident_commands;
mod incidents;
mod lost_pages;
mod maintenance;
mod messages;
mod own_faults;
mod probe_alerts;
mod reach;
mod receivers;
mod waiting;
mod warnings;
