//! The commands that form a cluster, show its health, and back it up.

pub(crate) mod backup;
pub(crate) mod backup_args;
mod cluster_create;
mod cluster_grow;
pub(crate) mod invite;
pub(crate) mod join;
mod member_host;
pub(crate) mod members;
pub(crate) mod members_args;
pub(crate) mod restore;
pub(crate) mod status;
pub(crate) mod top;
