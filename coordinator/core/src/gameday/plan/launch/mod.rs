//! Decides whether and when a game day starts: schedules, and approval by a second person.
//!
//! Both keep their state in one record for each scenario, so a new leader neither repeats nor
//! forgets anything. The engine knows nothing of them.

mod approval;
mod obstacles;
mod records;
mod schedule;
mod skip_ticket;

pub(crate) use approval::{decide, expire_requests, next_deadline, start_or_request};
pub use records::describe;
pub(crate) use records::on_resources_changed;
pub(crate) use schedule::{advance_schedule, on_dates_moved};
