//! The form that makes a StatusPage from chosen probes, and edits or deletes it.

use std::collections::BTreeSet;

use maud::{Html, html};
use probity_api::Metadata;

use crate::ui::fields::{missing_right, required_field, result_area};
use crate::ui::shell::{Head, Section, Site, Tone, document};
use crate::ui::words::text;

/// What the form shows.
#[derive(Debug, Clone, Default)]
pub struct StatusPageForm {
    /// The name and the origin of the page. The name of a new page can be empty.
    pub metadata: Metadata,
    /// Identifies this version, so that saving cannot overwrite a later one. 0: a new page.
    pub version: i64,
    /// Whether the settings publish a new page with this name.
    pub is_awaited: bool,
    /// The title.
    pub title: String,
    /// Whether the page shows the uptime of its services.
    pub shows_uptime: bool,
    /// The probes to choose from. Those on the page come first.
    pub probes: Vec<ChosenProbe>,
    /// Whether the namespace has additional probes.
    pub has_more: bool,
}

/// A probe in the form.
#[derive(Debug, Clone, Default)]
pub struct ChosenProbe {
    /// Its name.
    pub probe: String,
    /// The public name of its service.
    pub service: String,
    /// Whether it is on the page.
    pub is_shown: bool,
}

/// Builds the page. `namespaces` are those to which a new page can belong.
pub fn status_page_form(
    site: &Site,
    form: &StatusPageForm,
    namespaces: &BTreeSet<String>,
) -> String {
    let Metadata { namespace, from_browser, .. } = &form.metadata;
    let title = match form.version {
        0 => "New status page".to_owned(),
        _ => format!("Settings of {}", text(&form.title)),
    };
    let mut head = Head::new(Section::StatusPages, Tone::Fine, &title, title.clone());
    head.is_still = true;
    head.more = html! {
        "Users see only the title, the public names, and whether each service works."
        @if namespaces.len() > 1 {
            " This page belongs to namespace " (text(namespace)) ". Others:"
            @for other in namespaces.iter().filter(|other| *other != namespace) {
                " " a href={ "?namespace=" (other) } { (text(other)) }
            }
        }
    };
    let main = html! {
        @if !from_browser {
            p { "This page comes from a file or from Kubernetes. Edit or delete it there." }
        } @else if !site.may.edit.contains(namespace) {
            (missing_right(&site.may))
        } @else if form.probes.is_empty() {
            p.act { a.btn.main href="/probes/new" { "Add a probe first" } }
        } @else {
            (fields(form))
            (result_area("refused"))
            @if form.version != 0 { section { (delete_form(form)) (result_area("result")) } }
        }
    };
    document(site, &head, &main)
}

fn identity(form: &StatusPageForm) -> Html {
    html! {
        input type="hidden" name="namespace" value=(form.metadata.namespace);
        input type="number" hidden name="version" value=(form.version);
        @if form.version != 0 { input type="hidden" name="name" value=(form.metadata.name); }
    }
}

fn fields(form: &StatusPageForm) -> Html {
    let help = match form.is_awaited {
        true => "With this name, the page is public as soon as you save it.",
        false => "Such as public. Only the page that the server's settings name is public.",
    };
    html! {
        form #status-page .fields data-post="/api/v1/statuspage-edits" data-result="refused"
            method="post" {
            (identity(form))
            label { "Title" input name="title" required value=(form.title); }
            @if form.version == 0 { (required_field("Name", "name", &form.metadata.name, help)) }
            fieldset data-list="probes" {
                legend { "Probes and their public names" }
                @for ChosenProbe { probe, service, is_shown } in &form.probes {
                    div {
                        label.check {
                            input type="checkbox" data-key="probe" value=(probe) checked[*is_shown];
                            (text(probe))
                        }
                        input data-key="service" value=(service)
                            aria-label={ "Public name of " (probe) };
                    }
                }
                small {
                    "Probes with the same public name form one service."
                    @if form.has_more { " For the probes that are not listed, use a file." }
                }
            }
            label.check {
                input type="checkbox" name="showUptime" checked[form.shows_uptime];
                "Show the uptime of each service"
            }
            button #save .btn.main { "Save" }
        }
    }
}

fn delete_form(form: &StatusPageForm) -> Html {
    html! {
        form #delete data-post="/api/v1/statuspage-deletions" data-result="result" method="post"
            data-ask={ "Delete " (form.metadata.name) "? Users can no longer read it." } {
            (identity(form))
            button.btn { "Delete this status page" }
        }
    }
}
