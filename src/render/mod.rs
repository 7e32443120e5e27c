//! Formats results as tables, reports, JUnit and Markdown, and prints them.

pub(crate) mod alert_cells;
pub(crate) mod audit_change;
pub(crate) mod cells;
pub(crate) mod drill_report;
pub(crate) mod gameday;
pub(crate) mod junit;
pub(crate) mod look_lines;
pub(crate) mod maintenance_cells;
pub(crate) mod output;
pub(crate) mod packet_cells;
pub(crate) mod path_lines;
pub(crate) mod review_report;
pub(crate) mod screen;
pub(crate) mod slo_words;
pub(crate) mod tables;
