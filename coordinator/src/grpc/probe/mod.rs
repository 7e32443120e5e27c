//! Handles the forms, trials and recordings of probes.

mod forms;
mod recordings;
mod trials;
