//! The steps that commands of several groups share, such as reading and sending resource files.

pub(crate) mod apply;
pub(crate) mod files;
pub(crate) mod own_runner;
pub(crate) mod parameters;
pub(crate) mod why;
