//! Handles silences, acknowledgements, annotations, receivers and maintenance windows.

mod alerts;
pub(crate) mod annotate;
mod diagnosis;
mod maintenance_start;
mod receiver_forms;
mod receiver_test;
