//! The list of StatusPages, and the preview of one. Both need a login, so they can show a page that
//! is not public, and say how to publish it.

use maud::{Html, html};
use probity_api::Metadata;

use super::model::PublicStatus;
use super::page::{answer, content};
use crate::ui::fields::result_area;
use crate::ui::marks::with_commands;
use crate::ui::shell::{Head, Section, Site, Tone, document, status_page_path};
use crate::ui::table::{Columns, contains_words, filter};
use crate::ui::times::{Now, Zone};
use crate::ui::words::text;

const COLUMNS: Columns = Columns("of-status-pages", &["Title", "Name", "Visibility"]);
/// The address that the advice proposes.
const ADDRESS: &str = "0.0.0.0:7610";

/// Whether a StatusPage is public, or what it lacks for that.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Publication {
    /// Everybody can read it.
    Public {
        /// Its address, as seen from the coordinator's host.
        url: String,
    },
    /// The settings name another page, and only one can be public.
    OtherIsPublic,
    /// This is `up`, which has no public page.
    NeedsFlag,
    /// This is a coordinator without `statusPage`.
    NeedsSetting,
}

impl Publication {
    /// The end of a sentence about the page `name`.
    pub fn describe(&self, namespace: &str, name: &str) -> String {
        let advice = match self {
            Publication::Public { url } => return format!("is public at {url}"),
            Publication::OtherIsPublic => format!(
                "another page is; to publish this one instead, name {namespace}/{name} in the \
                 setting `statusPage` or in `--status-page`"
            ),
            Publication::NeedsFlag => format!(
                "to publish it, restart `up` with `--status-page {namespace}/{name}={ADDRESS}`"
            ),
            Publication::NeedsSetting => format!(
                "to publish it, restart each coordinator with the setting \
                 `statusPage: {{listen: {ADDRESS}, resource: {namespace}/{name}}}`"
            ),
        };
        format!("is not public: {advice}")
    }
}

/// A StatusPage, without its content.
#[derive(Debug, Clone)]
pub struct StatusPageEntry {
    /// Its name and its origin.
    pub metadata: Metadata,
    /// Its title.
    pub title: String,
    /// Whether it is public.
    pub publication: Publication,
}

/// Builds the list of the pages that contain `words`.
pub fn status_pages(site: &Site, all: &[StatusPageEntry], words: &str) -> String {
    let sentence = if all.is_empty() { "There is no status page yet." } else { "Status pages" };
    let mut head = Head::new(Section::StatusPages, Tone::Fine, "status pages", sentence.to_owned());
    head.more = html! {
        "A status page shows your users whether your services work."
        @if all.is_empty() && site.has_status_page {
            " A public address is set. It shows the page that the settings name or describe."
        }
    };
    if !site.may.edit.is_empty() {
        head.actions = html! {
            p.act { a.btn.main[all.is_empty()] href="/status-pages/new" { "Add status page" } }
        };
    }
    let matches = |StatusPageEntry { metadata, title, .. }: &&StatusPageEntry| {
        contains_words(&[&metadata.namespace, &metadata.name, title], words)
    };
    let found = Vec::from_iter(all.iter().filter(matches));
    let main = html! {
        (result_area("result"))
        @if all.len() > 1 { (filter("status pages", words, found.len())) }
        @if !found.is_empty() { section.first { (COLUMNS.table(&found, |page| row(page))) } }
    };
    document(site, &head, &main)
}

fn row(StatusPageEntry { metadata, title, publication }: &StatusPageEntry) -> Html {
    let is_public = matches!(publication, Publication::Public { .. });
    html! {
        tr {
            td { a href=(status_page_path(metadata)) data-row { (text(title)) } }
            td { (text(&metadata.name)) " " small { (text(&metadata.namespace)) } }
            td { @if is_public { "Public" } @else { "Not public" } }
        }
    }
}

/// Builds the preview of a page. `zone` is the time zone of that page.
pub fn preview(site: &Site, page: &StatusPageEntry, status: &PublicStatus, zone: &Zone) -> String {
    let StatusPageEntry { metadata, title, publication } = page;
    let mut head = Head::new(Section::StatusPages, Tone::Fine, title, text(title));
    // Reading 90 days of each probe is too slow for live updates.
    head.is_still = true;
    let state = publication.describe(&metadata.namespace, &metadata.name);
    head.more = html! {
        "This is a preview. The page "
        @if let Publication::Public { url } = publication {
            "is public at " a href=(url) { (url) }
        } @else {
            (with_commands(&state))
        }
        "."
    };
    if metadata.from_browser && site.may.edit.contains(&metadata.namespace) {
        head.actions =
            html! { p.act { a.btn href={ (status_page_path(metadata)) "/edit" } { "Edit" } } };
    }
    let main = html! {
        (result_area("result"))
        article #preview {
            h2 { (answer(status).1) }
            (content(status, Now { at: status.as_of, zone }))
            p.note { "Times in " (zone.name()) "." }
        }
    };
    document(site, &head, &main)
}
