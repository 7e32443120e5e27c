//! The page on which a person writes the news of an incident for the status page.
//!
//! It does not update itself, because an update could move a field while the person writes.

use maud::{Html, html};

use super::model::News;
use crate::ui::shell::{Head, Section, Site, Tone, document};
use crate::ui::times::moment;
use crate::ui::words::text;

/// The data for the web form in which a person writes public news about an incident. The news
/// appears on the status page.
#[derive(Debug, Clone, Default)]
pub struct NewsEditor {
    /// The namespace of the incident.
    pub namespace: String,
    /// The number that identifies the incident for which a person is writing a public update.
    pub incident: u64,
    /// Whether the incident is over.
    pub is_resolved: bool,
    /// The name of the affected service, as the status page shows it.
    pub service: String,
    /// The news items that are already published, newest first.
    pub news: Vec<News>,
}

/// Builds the editor, with a draft that suits the state of the incident.
pub fn news_editor(site: &Site, editor: &NewsEditor) -> String {
    let service = text(&editor.service);
    let sentence = format!("Write an update for the users of {service}.");
    let mut head = Head::new(Section::Incidents, Tone::Fine, "news for users", sentence);
    head.is_still = true;
    head.more = html! {
        "Everybody can read this on the status page. Say what works, what does not, and when the "
        "next news comes. "
        a href={ "/incidents/" (editor.namespace) "/" (editor.incident) } { "Back to the incident" }
    };
    let (headline, more) = match (editor.is_resolved, editor.news.is_empty()) {
        (true, _) => (format!("{service} is operational again."), String::new()),
        (false, true) => {
            ("We are looking into it.".to_owned(), format!("There is a problem with {service}."))
        }
        (false, false) => (String::new(), String::new()),
    };
    let draft = News { headline, text: more, ..News::default() };
    let main = html! {
        @if site.may.publish.contains(&editor.namespace) {
            section #draft .first {
                h2 { "New" }
                (form(&editor.namespace, editor.incident, &draft, &html! {}))
            }
            @for news in &editor.news {
                section.published {
                    h2 { "Published at " (moment(news.at, site.now())) }
                    (form(&editor.namespace, editor.incident, news, &html! {}))
                }
            }
        } @else {
            p { "This needs the role operator in namespace " (text(&editor.namespace)) "." }
        }
    };
    document(site, &head, &main)
}

/// The form of one news item. `more` has further fields.
pub(super) fn form(namespace: &str, incident: u64, news: &News, more: &Html) -> Html {
    html! {
        form.fields data-post="/api/v1/news" method="post" {
            input type="hidden" name="namespace" value=(namespace);
            input type="number" hidden name="incident" value=(incident);
            input type="number" hidden name="number" value=(news.number);
            label { "Headline" input name="headline" required value=(news.headline); }
            label { "Text" textarea name="text" rows="3" { (news.text) } }
            (more)
            p {
                @if news.number == 0 {
                    button.btn.main { "Publish" }
                } @else {
                    button.btn { "Correct" } " "
                    button.btn name="headline" value="" formnovalidate { "Withdraw" }
                    @if news.is_current && news.until.is_some() {
                        " " button.btn name="for" value="0s" { "It is over" }
                    }
                }
            }
        }
    }
}
