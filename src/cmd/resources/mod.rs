//! The commands that list, describe, change and import resources.

pub(crate) mod change;
pub(crate) mod change_args;
pub(crate) mod delete;
pub(crate) mod describe;
pub(crate) mod edit;
pub(crate) mod get;
mod grants;
pub(crate) mod import;
mod source_files;
pub(crate) mod targets;
mod watch;
