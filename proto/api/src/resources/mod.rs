//! The requests that change something, and their responses.

pub(crate) mod applies;
pub(crate) mod changes;
pub(crate) mod forms;
