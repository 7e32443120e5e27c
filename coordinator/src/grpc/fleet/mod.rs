//! Handles the members of the cluster, and the probers that join it.

mod auto_members;
mod form_cluster;
mod invitations;
mod members;
pub(crate) mod own_host;
pub(crate) mod own_zone;
mod repair;
pub(crate) mod roll_call;
mod stop;
