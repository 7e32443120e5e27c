//! The pages that add and edit a probe.
//!
//! A new probe needs only an address: a prober looks at it, and proposes the definition. That is
//! the same document as in a file, so each option works here, and a probe can move into a file.

use maud::{Markup, html};
use probity_api::{Metadata, ResourceOrigin};

use crate::fields::{Choices, missing_right, namespace_field, result_area};
use crate::shell::{Head, Section, Site, Tone, document, probe_path};
use crate::words::text;

/// What the editor of a stored probe shows.
#[derive(Debug, Clone, Default)]
pub struct ProbeEditor {
    /// The name and the origin of the probe.
    pub metadata: Metadata,
    /// Its whole document.
    pub definition: String,
    /// Identifies this version, so that saving cannot overwrite a later one.
    pub version: i64,
}

/// Says where a probe comes from, and so where to change it.
pub(crate) fn origin_sentence(origin: ResourceOrigin) -> &'static str {
    match origin {
        ResourceOrigin::Files => "This probe comes from a file. Edit or delete it there.",
        ResourceOrigin::Kubernetes => "This probe comes from Kubernetes. Edit or delete it there.",
        ResourceOrigin::Browser => "This probe was made in the browser.",
    }
}

/// Builds the page that adds a probe.
pub fn new_probe(site: &Site, choices: &Choices) -> String {
    let sentence = "What should Probity watch?".to_owned();
    let mut head = Head::new(Section::Probes, Tone::Fine, "add a probe", sentence);
    head.is_still = true;
    head.more = html! { "Probity looks at it a few times, and proposes a probe." };
    if site.may.edit.is_empty() {
        return document(site, &head, &missing_right(&site.may));
    }
    let main = html! {
        form #look .fields data-post="/api/v1/looks" data-result="seen" method="post" {
            label {
                "Address"
                input name="target" required inputmode="url" autocapitalize="off" spellcheck="false"
                    placeholder="https://shop.example.com";
                small { "Or for example tcp://db.example.com:5432" }
            }
            (namespace_field(choices))
            button.btn { "Look at it" }
        }
        (result_area("seen"))
        section #proposal .first hidden { (editor_form(&ProbeEditor::default())) }
    };
    document(site, &head, &main)
}

/// Builds the page that edits and deletes a probe.
pub fn edit_probe(site: &Site, editor: &ProbeEditor) -> String {
    let Metadata { namespace, name, .. } = &editor.metadata;
    let mut head = Head::new(
        Section::Probes,
        Tone::Fine,
        &format!("edit {name}"),
        format!("Edit {}.", text(name)),
    );
    head.is_still = true;
    head.more = html! { a href=(probe_path(namespace, name)) { "Back to the probe" } };
    let origin = editor.metadata.origin();
    let main = html! {
        @if origin != ResourceOrigin::Browser { p { (origin_sentence(origin)) } }
        @else if !site.may.edit.contains(namespace) { (missing_right(&site.may)) }
        @else {
            (editor_form(editor))
            section {
                form #delete data-post="/api/v1/probe-deletions" data-result="kept" method="post"
                    data-ask={ "Delete " (name) "? You will no longer hear when it fails." } {
                    (identity(editor))
                    button.btn.bad-t { "Delete this probe" }
                }
                (result_area("kept"))
            }
        }
    };
    document(site, &head, &main)
}

fn identity(editor: &ProbeEditor) -> Markup {
    html! {
        input type="hidden" name="namespace" value=(editor.metadata.namespace);
        input type="hidden" name="name" value=(editor.metadata.name);
        input type="number" hidden name="version" value=(editor.version);
    }
}

fn editor_form(editor: &ProbeEditor) -> Markup {
    html! {
        form #editor .fields data-post="/api/v1/probe-edits" data-result="tried" method="post" {
            (identity(editor))
            label {
                "Definition"
                textarea #definition name="definition" rows="18" required autocapitalize="off"
                    autocorrect="off" autocomplete="off" spellcheck="false" { (editor.definition) }
            }
            p {
                button #save .btn.main { "Save" } " "
                button #try .btn data-post="/api/v1/probe-trials" data-only="namespace definition" {
                    "Try it"
                }
            }
        }
        (result_area("tried"))
    }
}
