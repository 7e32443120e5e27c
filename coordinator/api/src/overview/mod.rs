//! The overview of all probes, and the totals over all checks.

mod cluster_status;
mod mesh_table;
pub(crate) mod probe_list;
pub(crate) mod response;
pub(crate) mod survey;
pub(crate) mod totals;
pub(crate) mod wall;
pub(crate) mod zone_table;
