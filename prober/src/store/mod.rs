//! The prober's data directory: its format number, the database file, and the recordings of
//! journeys. `probity_session` decides what the database holds.

mod data_format;
pub(crate) mod disk;
pub(crate) mod recordings;
pub(crate) mod store_file;
