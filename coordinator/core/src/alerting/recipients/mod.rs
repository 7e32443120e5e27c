//! Finds who gets an alert. Sending, the warnings of `apply`, drills and game days all ask
//! `who.rs`, so a forecast cannot differ from what happens.

pub mod matchable;
pub mod onward;
pub mod reach;
pub mod routes;
pub(crate) mod unnotified;
pub mod urgent;
mod who;

pub(crate) use who::of_episode;
