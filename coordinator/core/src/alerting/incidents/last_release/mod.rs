//! The rules of the last release, which apply until the cluster has the next command version.

pub(in crate::alerting) mod onsets;
