//! `up` as the server of a team, and the way from there to a cluster.

mod backups;
mod clusters;
mod files;
mod login;
mod status;
mod up;
