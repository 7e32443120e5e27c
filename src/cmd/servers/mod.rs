//! The commands that run one server until a signal stops it.

pub(crate) mod blackbox;
pub(crate) mod blackbox_args;
mod blackbox_log;
pub(crate) mod operator;
pub(crate) mod operator_args;
pub(crate) mod runner;
pub(crate) mod runner_args;
pub(crate) mod server;
pub(crate) mod server_args;
mod service_account;
#[cfg(debug_assertions)]
mod test_panic;
