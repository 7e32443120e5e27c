//! Finds who gets an alert. Sending, the warnings of `apply`, drills and game days all ask
//! `who.rs`, so a forecast cannot differ from what happens.

pub(crate) mod rank;
pub mod routes;
pub mod urgent;
pub(super) mod who;

pub(crate) use who::of_episode;
