//! The page on which a person writes news for the status page that belongs to no incident.

use std::collections::BTreeSet;

use maud::{Html, html};

use super::editor::form;
use super::model::News;
use crate::ui::fields::duration_field;
use crate::ui::shell::{Head, Section, Site, Tone, document};
use crate::ui::times::moment;
use crate::ui::words::text;

/// What the operators of one namespace can write about, and what they have written.
#[derive(Debug, Clone, Default)]
pub struct NewsDesk {
    /// The namespace.
    pub namespace: String,
    /// Its probes on the status page.
    pub subjects: Vec<NewsSubject>,
    /// The items without an incident, newest first.
    pub news: Vec<News>,
}

/// What a news item can be about.
#[derive(Debug, Clone, Default)]
pub struct NewsSubject {
    /// The public name.
    pub service: String,
    /// A probe of the service. Empty: all services.
    pub probe: String,
}

/// Builds the editor, with the desks that the viewer may use.
pub fn news_desks(site: &Site, desks: &[NewsDesk]) -> String {
    let own: Vec<_> =
        desks.iter().filter(|desk| site.may.publish.contains(&desk.namespace)).collect();
    let sentence = "Write news for your users.".to_owned();
    let mut head = Head::new(Section::Incidents, Tone::Fine, "news for users", sentence);
    head.is_still = true;
    head.more = html! {
        "Everybody can read this on the status page. News about an outage belongs on the page of "
        a href="/incidents" { "its incident" } "."
    };
    let main = html! {
        @if own.is_empty() { p { "No status page shows probes of which you are an operator." } }
        @for desk in &own {
            section.draft.first {
                h2 { "New" @if own.len() > 1 { small { (text(&desk.namespace)) } } }
                (form(&desk.namespace, 0, &News::default(), &subject_and_end(desk)))
            }
            @for news in &desk.news {
                section.published {
                    h2 {
                        (text(&news.service)) ", " (moment(news.at, site.now()))
                        @if let Some(until) = news.until.filter(|_| news.is_current) {
                            small { "at the top until " (moment(until, site.now())) }
                        }
                    }
                    (form(&desk.namespace, 0, news, &html! {}))
                }
            }
        }
    };
    document(site, &head, &main)
}

fn subject_and_end(desk: &NewsDesk) -> Html {
    let mut seen = BTreeSet::new();
    html! {
        label {
            "About"
            select name="probe" {
                @for NewsSubject { service, probe } in &desk.subjects {
                    @if probe.is_empty() { option value="" { "All services" } }
                    @else if seen.insert(service) { option value=(probe) { (text(service)) } }
                }
            }
        }
        (duration_field("At the top of the page for", "1d"))
    }
}
