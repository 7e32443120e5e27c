//! The page that adds a push check, and shows the line for its cron job.

use maud::html;

use crate::ui::fields::{Choices, missing_right, namespace_field, required_field, result_area};
use crate::ui::shell::{Head, Section, Site, Tone, document};

/// Builds the page.
pub fn new_job(site: &Site, choices: &Choices) -> String {
    let sentence = "New cron job".to_owned();
    let mut head = Head::new(Section::Overview, Tone::Fine, "new cron job", sentence);
    head.is_still = true;
    head.more = html! { "The job reports to Probity, which alerts if it fails or is late." };
    if site.may.edit.is_empty() {
        return document(site, &head, &missing_right(&site.may));
    }
    let main = html! {
        form #job .fields data-post="/api/v1/push-additions" data-result="command" method="post"
            autocomplete="off" {
            (required_field("Name", "name", "", "Such as nightly-backup"))
            (required_field("Schedule", "schedule", "",
                "As in the crontab, such as 0 2 * * *, or an interval such as 1h"))
            (required_field("Time zone", "timeZone", site.zone.name(), "That of the job's host"))
            (required_field("Grace time", "grace", "5m", "How late the job may finish"))
            (namespace_field(choices))
            button.btn.main { "Add and show the line" }
        }
        (result_area("command"))
    };
    document(site, &head, &main)
}
