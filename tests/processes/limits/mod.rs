//! Servers under load, and at their limits.

mod back_pressure;
mod connections;
pub(crate) mod large_messages;
mod memory_limit;
mod proxy;
mod reads;
mod watches;
