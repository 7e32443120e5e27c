//! Tests of the replicated state and its rules, through the public interface of the core.

mod access;
mod acknowledgements;
mod admission;
mod alert_texts;
mod bounds;
mod budget;
mod commands;
mod common;
mod desired;
mod discovery;
mod encoding;
mod fleet;
mod gameday;
mod history;
mod holds;
mod maintenance;
mod names;
mod probe_alerts;
mod reach;
mod recorded_logs;
mod replicated;
mod rows;
mod sickness;
mod undelivered;
mod upgrade;
mod with_session;
