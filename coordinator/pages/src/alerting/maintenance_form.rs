//! The page that starts a maintenance.

use maud::html;

use crate::ui::fields::{Choices, duration_field, missing_right, namespace_field, result_area};
use crate::ui::shell::{Head, Section, Site, Tone, document};

const OPTIONS: [(&str, &str); 3] = [
    ("dependents", "Also mute the probes that depend on it"),
    ("excludeBudget", "Spend no error budget"),
    ("pauseProbing", "Pause the probes"),
];

/// Builds the page. `selector` is the first value of its main field.
pub fn new_maintenance(site: &Site, choices: &Choices, selector: &str) -> String {
    let sentence = "New maintenance window".to_owned();
    let mut head = Head::new(Section::Alerting, Tone::Fine, "new maintenance window", sentence);
    head.is_still = true;
    head.more = html! {
        "A maintenance window mutes notifications. Alerts that still fire at its end are sent."
    };
    if site.may.edit.is_empty() {
        return document(site, &head, &missing_right(&site.may));
    }
    let main = html! {
        form #start .fields data-post="/api/v1/maintenance-starts" data-result="refused"
            action="/alerting" method="post" {
            label {
                "Probe or SLO"
                input name="selector" required list="probes" autocapitalize="off" value=(selector);
                small { "Or several, PROBE/TARGET, a label such as team=payments, or * for all" }
            }
            datalist #probes { @for name in &choices.probes { option value=(name) {} } }
            (namespace_field(choices))
            label {
                "Start"
                input name="start" type="datetime-local" max="9999-12-31T00:00";
                small { "In your time zone. Empty: now" }
            }
            (duration_field("Duration", "30m"))
            label { "Reason" input name="reason"; }
            @for (name, words) in OPTIONS {
                label.check { input type="checkbox" name=(name); (words) }
            }
            button.btn.main { "Schedule" }
        }
        (result_area("refused"))
    };
    document(site, &head, &main)
}
