//! The page that adds a receiver from the URL of a chat.

use maud::html;

use crate::fields::{Choices, missing_right, namespace_field, result_area};
use crate::shell::{Head, Section, Site, Tone, document};

/// Builds the page. `formats` has the name and the title of each service.
pub fn new_receiver(site: &Site, choices: &Choices, formats: &[(&str, &str)]) -> String {
    let sentence = "New receiver".to_owned();
    let mut head = Head::new(Section::Alerting, Tone::Fine, "new receiver", sentence);
    head.is_still = true;
    head.more = html! { "The receiver gets a route for all alerts of its namespace." };
    if site.may.edit.is_empty() {
        return document(site, &head, &missing_right(&site.may));
    }
    let main = html! {
        form #receiver .fields data-post="/api/v1/receiver-additions" data-result="refused"
            action="/alerting" method="post" autocomplete="off" {
            label {
                "URL of the chat or webhook"
                input name="url" required inputmode="url" autocapitalize="off" spellcheck="false"
                    placeholder="https://hooks.slack.com/services/…";
                small { "It is a secret: no page shows it again." }
            }
            label {
                "Service"
                select name="format" {
                    option value="" { "Detect from the URL" }
                    @for (name, title) in formats {
                        option value=(name) { (title.trim_start_matches("the ")) }
                    }
                }
                small { "Choose one for a server of your own." }
            }
            label {
                "Name"
                input name="name" autocapitalize="off" spellcheck="false";
                small { "Empty: the name of the service" }
            }
            (namespace_field(choices))
            button.btn.main { "Add and test" }
        }
        (result_area("refused"))
    };
    document(site, &head, &main)
}
