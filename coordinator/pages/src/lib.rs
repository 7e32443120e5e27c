//! The web pages: pure functions that turn answers of the read API into HTML.
//!
//! Most pages begin with a banner that answers the page's main question in one sentence. Colour is
//! never the only signal: a shape, a height or a word always gives the same information.
//!
//! All texts come from people, probers and targets, so the templates escape them. The pages use
//! neither `style` attributes nor inline scripts, and their content security policy forbids both
//! ([`CONTENT_POLICY`]). The pages load one JavaScript file, but show all their content even
//! without JavaScript.

mod alerting;
mod fleet;
mod gameday;
mod health;
mod incident;
mod monthly;
mod overview;
mod probe;
pub mod public;
mod slo;
#[cfg(test)]
mod tests;
mod ui;
mod uptime;

pub use alerting::maintenance_form::new_maintenance;
pub use alerting::page::{Alerting, alerting};
pub use alerting::receiver_form::{new_mail, new_receiver};
pub use fleet::invitation_form::new_invitation;
pub use fleet::page::{Fleet, fleet};
pub use fleet::zones::{confined_advice, zones, zones_sentence};
pub use gameday::columns as gameday_columns;
pub use gameday::demo;
pub use gameday::drills::drills;
pub use gameday::exploration_words;
pub use gameday::list::gamedays;
pub use gameday::page::{gameday, gameday_report};
pub use gameday::start::plan_notes;
pub use gameday::words as gameday_words;
pub use health::downtime::Downtime;
pub use health::status_badge::parse_status;
pub use incident::list::incidents;
pub use incident::page::{Affected, Incident, Link, incident};
pub use monthly::monthly_report;
pub use overview::digest::{Digest, digest};
pub use overview::groups::{FEW_PROBES, Group};
pub use overview::page::overview;
pub use overview::probe_table::{PROBES_PER_PAGE, ProbeRow, ProbeTable};
pub use overview::triage::Overview;
pub use probe::editor::{ProbeEditor, ProbeSource, edit_probe, new_probe};
pub use probe::job_form::new_job;
pub use probe::page::{ProbePage, RANGES, TargetUptime, probe, shown_targets};
pub use probe::recording::recording;
pub use probe::trial::trial_result;
pub use slo::list::slos;
pub use slo::page::{SloPage, slo, slo_report};
pub use ui::charts::start_of_data;
pub use ui::controls::{Namespaces, Permissions};
pub use ui::fields::Choices;
pub use ui::login::{Login, login};
pub use ui::search::{Grouping, Search};
pub use ui::shell::{Site, Tone, message, unknown_address};
pub use ui::surroundings;
pub use ui::table::contains_words;
pub use ui::times::Zone;

/// The style sheet of all pages.
pub const STYLE: &str = concat!(
    include_str!("ui/styles/style.css"),
    include_str!("ui/styles/charts.css"),
    include_str!("ui/styles/site.css"),
    include_str!("ui/styles/dashboard.css"),
    include_str!("ui/styles/drills.css"),
    include_str!("ui/styles/print.css")
);
/// The script of all pages. It adds live updates, keyboard shortcuts, and the sending of forms.
pub const SCRIPT: &str = concat!(
    include_str!("ui/scripts/live.js"),
    include_str!("ui/scripts/charts.js"),
    include_str!("ui/scripts/forms.js"),
    include_str!("ui/scripts/recording.js")
);
/// The `Content-Security-Policy` header. It allows only [`STYLE`] and [`SCRIPT`], from the server
/// itself.
pub const CONTENT_POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; \
                                  connect-src 'self'; img-src data:; form-action 'self'; \
                                  base-uri 'none'; frame-ancestors 'none'";
