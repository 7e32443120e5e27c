//! Runs commands and Playwright journeys for a prober, which asks through a Unix socket.
//!
//! The owner of the host lists in `runner.yaml` what may run. The server checks each order against
//! that file (`admit`), queues it, and hands it to a cell together with the prober's connection.
//! A cell is an isolated process that carries out one run at a time, and answers the prober itself.

mod admit;
mod arguments;
mod cell;
mod client;
mod config;
mod docs;
mod folder;
mod helper;
mod hindrance;
mod install;
mod job;
mod journey;
mod messages;
mod offers;
mod output;
mod own;
mod pool;
mod process;
mod queue;
mod separation;
mod server;
#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "portable.rs")]
mod system;
mod text;
mod tools;
mod wire;

pub use cell::run_if_helper;
pub use client::{Client, Running};
pub use config::RunnerConfig;
pub use docs::{EXAMPLE, docs};
pub use install::install;
pub use job::GRACE;
pub use messages::*;
pub use own::OwnRunner;
pub use server::Runner;
