//! The cluster itself: its members and their states, and the credentials that it accepts.

pub mod access;
pub(crate) mod clocks;
pub mod expiry;
pub mod invitations;
pub mod members;
pub mod secret_uses;
pub mod silent_members;
pub mod state_differences;
pub mod tokens;
