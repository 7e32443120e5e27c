//! The web pages: pure functions that turn answers of the read API into HTML.
//!
//! Most pages begin with a banner that answers the page's main question in one sentence. Colour is
//! never the only signal: a shape, a height or a word always gives the same information.
//!
//! All texts come from people, probers and targets, so the templates escape them. The pages use
//! neither `style` attributes nor inline scripts, and their content security policy forbids both
//! ([`CONTENT_POLICY`]). The pages load one JavaScript file, but show all their content even
//! without JavaScript.

#![allow(deprecated)]

mod alerting;
mod attention;
mod blocks;
mod charts;
mod controls;
mod coverage;
pub mod demo;
mod digest;
mod downtime;
pub mod exploration_words;
mod failing;
mod failures;
mod fields;
mod findings;
mod fleet;
mod gameday;
pub mod gameday_columns;
mod gameday_start;
pub mod gameday_words;
mod groups;
mod incident;
mod invitation_form;
mod job_form;
mod lists;
mod login;
mod maintenance_form;
mod marks;
mod missing_receivers;
mod outages;
mod overview;
mod own_health;
mod probe;
mod probe_editor;
mod probe_state;
mod probe_table;
pub mod public;
mod receiver_form;
mod recent;
mod recording;
mod run_chart;
mod runs;
mod search;
mod shell;
mod slo;
pub mod surroundings;
#[cfg(test)]
mod tests;
mod times;
mod trial;
mod uptime_report;
mod urgent;
mod why;
mod words;

pub use alerting::{Alerting, alerting};
pub use charts::start_of_data;
pub use controls::{Namespaces, Permissions};
pub use digest::{Digest, digest};
pub use downtime::Downtime;
pub use fields::Choices;
pub use findings::Overview;
pub use fleet::{Fleet, fleet};
pub use gameday::{gameday, gameday_report};
pub use gameday_start::plan_notes;
pub use groups::{FEW_PROBES, Group};
pub use incident::{Affected, Incident, Link, incident};
pub use invitation_form::new_invitation;
pub use job_form::new_job;
pub use lists::table::contains_words;
pub use lists::{confined_advice, drills, gamedays, incidents, slos, zones, zones_sentence};
pub use login::{Login, login};
pub use maintenance_form::new_maintenance;
pub use overview::overview;
pub use probe::{ProbePage, RANGES, TargetUptime, probe, shown_targets};
pub use probe_editor::{ProbeEditor, ProbeSource, edit_probe, new_probe};
pub use probe_state::parse_status;
pub use probe_table::{PROBES_PER_PAGE, ProbeRow, ProbeTable};
pub use receiver_form::{new_mail, new_receiver};
pub use recording::recording;
pub use search::{Grouping, Search};
pub use shell::{Site, Tone, message, unknown_address};
pub use slo::{SloPage, slo, slo_report};
pub use times::Zone;
pub use trial::trial_result;
pub use uptime_report::uptime_report;

/// The style sheet of all pages.
pub const STYLE: &str = concat!(
    include_str!("style.css"),
    include_str!("charts.css"),
    include_str!("site.css"),
    include_str!("dashboard.css"),
    include_str!("drills.css"),
    include_str!("print.css")
);
/// The script of all pages. It adds live updates, keyboard shortcuts, and the sending of forms.
pub const SCRIPT: &str = concat!(
    include_str!("live.js"),
    include_str!("charts.js"),
    include_str!("forms.js"),
    include_str!("recording.js")
);
/// The `Content-Security-Policy` header. It allows only [`STYLE`] and [`SCRIPT`], from the server
/// itself.
pub const CONTENT_POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; \
                                  connect-src 'self'; img-src data:; form-action 'self'; \
                                  base-uri 'none'; frame-ancestors 'none'";
