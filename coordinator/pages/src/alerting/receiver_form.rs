//! The pages that add a receiver: from the URL of a chat, or for a mail server.

use maud::html;

use crate::ui::fields::{Choices, missing_right, namespace_field, required_field, result_area};
use crate::ui::shell::{Head, Section, Site, Tone, document};

const ROUTE: &str = "The receiver gets a route for all alerts of its namespace.";

/// Builds the page for a chat. `formats` has the name and the title of each service.
pub fn new_receiver(site: &Site, choices: &Choices, formats: &[(&str, &str)]) -> String {
    let sentence = "New receiver".to_owned();
    let mut head = Head::new(Section::Alerting, Tone::Fine, "new receiver", sentence);
    head.is_still = true;
    head.more = html! {
        (ROUTE) " " a href={ "/alerting/email" (choices.query()) } { "Use e-mail instead" } "."
    };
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

/// Builds the page for e-mail.
pub fn new_mail(site: &Site, choices: &Choices) -> String {
    let sentence = "New e-mail receiver".to_owned();
    let mut head = Head::new(Section::Alerting, Tone::Fine, "new e-mail receiver", sentence);
    head.is_still = true;
    head.more = html! {
        (ROUTE) " " a href={ "/alerting/receiver" (choices.query()) } { "Use a chat instead" } "."
    };
    if site.may.edit.is_empty() {
        return document(site, &head, &missing_right(&site.may));
    }
    let main = html! {
        form #mail .fields data-post="/api/v1/mail-additions" data-result="refused"
            action="/alerting" method="post" autocomplete="off" {
            (required_field("Recipients", "to", "", "Addresses, with commas between them"))
            (required_field("Sender", "from", "", "Such as probity@example.com"))
            (required_field("Mail server", "server", "", "Such as smtp.example.com:587"))
            label {
                "Encryption"
                select name="tls" {
                    option value="starttls" { "STARTTLS, usually on port 587" }
                    option value="implicit" { "TLS, usually on port 465" }
                    option value="none" { "None, for a server on Probity's host" }
                }
            }
            label {
                "User name"
                input name="username" autocapitalize="off" spellcheck="false";
                small { "Empty: no login" }
            }
            label {
                "Password"
                input name="password" type="password" autocomplete="new-password";
                small { "It is a secret: no page shows it again." }
            }
            (namespace_field(choices))
            button.btn.main { "Add and test" }
        }
        (result_area("refused"))
    };
    document(site, &head, &main)
}
