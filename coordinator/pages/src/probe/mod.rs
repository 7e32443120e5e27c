//! The page of a probe, and the forms that add and edit one.

mod buttons;
pub(crate) mod editor;
mod figures;
pub(crate) mod job;
pub(crate) mod job_form;
pub(crate) mod page;
mod past;
mod paths;
pub(crate) mod problem_summary;
pub(crate) mod recording;
mod run_chart;
pub(crate) mod run_details;
mod targets;
pub(crate) mod trial;
pub(crate) mod why;
