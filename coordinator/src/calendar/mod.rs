//! Turns cron patterns and local times into timestamps. The core cannot do that, because time zones
//! are files of a host.

pub(crate) mod cron;
pub(crate) mod job_cron;
pub mod maintenance;
pub mod receivers;
pub mod route_hours;
pub mod slos;
