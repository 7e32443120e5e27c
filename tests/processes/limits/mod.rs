//! Servers under load, and at their limits.

mod back_pressure;
mod connections;
mod large_messages;
mod memory_limit;
mod proxy;
mod reads;
mod watches;
