//! The page that invites a prober, and shows the command for its host.

use maud::html;

use crate::ui::fields::result_area;
use crate::ui::shell::{Head, Section, Site, Tone, document};

/// Builds the page.
pub fn new_invitation(site: &Site) -> String {
    let sentence = "New prober".to_owned();
    let mut head = Head::new(Section::Fleet, Tone::Fine, "new prober", sentence);
    head.is_still = true;
    head.more = html! { "You get one command for its host, which works once." };
    if !site.may.invite {
        let refusal = html! { p { "This needs a token or a certificate with the role admin." } };
        return document(site, &head, &refusal);
    }
    let main = html! {
        form #invitation .fields data-post="/api/v1/invitations" data-result="command"
            method="post" {
            label {
                "Zone"
                input name="zone" required autocapitalize="off" spellcheck="false"
                    placeholder="singapore";
                small { "Probers in the same location form a zone, and share one vote." }
            }
            button.btn.main { "Show the command" }
        }
        (result_area("command"))
    };
    document(site, &head, &main)
}
