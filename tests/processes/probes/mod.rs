//! Probes, their targets, and the reports of probers and jobs.

mod blackbox;
mod discovery;
mod files;
mod kinds;
mod one_shot;
mod planted_credentials;
mod push;
mod spool;
mod traces;
mod zones;
