//! `up` as the server of a team, and the way from there to a cluster.

mod advice;
mod backups;
mod clusters;
mod complete_backups;
mod containers;
mod credentials;
mod editing;
mod files;
mod first_hour;
mod full_disk;
mod grants;
mod joining;
mod login;
mod one_command;
mod other_users;
mod own_network;
mod panics;
mod proxies;
mod renames;
mod revocation;
mod second_try;
mod secret_routes;
mod status;
mod up;
