//! The commands for certificates, tokens and contexts.

pub(crate) mod authority;
pub(crate) mod ca;
pub(crate) mod ca_args;
pub(crate) mod ca_issue;
pub(crate) mod ca_revoke;
pub(crate) mod context;
pub(crate) mod token;
pub(crate) mod token_args;
