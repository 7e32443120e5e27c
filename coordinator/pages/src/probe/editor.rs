//! The pages that add and edit a probe.
//!
//! A new probe needs only an address: a prober looks at it, and proposes the definition. That is
//! the same document as in a file, so each option works here, and a probe can move into a file.
//! A short form above the document shows and changes its usual settings.

use maud::{Html, html};
use probity_api::{Metadata, ProbeSettings};

use crate::ui::fields::{Choices, missing_right, namespace_field, result_area};
use crate::ui::shell::{Head, Section, Site, Tone, document, probe_path};
use crate::ui::words::text;

/// What the editor of a stored probe shows.
#[derive(Debug, Clone, Default)]
pub struct ProbeEditor {
    /// The name of the probe.
    pub metadata: Metadata,
    /// Where it is changed.
    pub source: ProbeSource,
    /// The values of the short form.
    pub settings: ProbeSettings,
    /// Its whole document.
    pub definition: String,
    /// Identifies this version, so that saving cannot overwrite a later one.
    pub version: i64,
}

/// Where a probe comes from, and so where people change it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ProbeSource {
    /// A file that only its owner changes.
    #[default]
    File,
    /// A file that `add` has written, and that `up` follows.
    AddedFile,
    /// The files of `up` no longer have it.
    LostFile,
    /// An object of Kubernetes.
    Kubernetes,
    /// A form.
    Browser,
}

impl ProbeSource {
    pub(crate) fn sentence(self) -> &'static str {
        match self {
            ProbeSource::File => "This probe comes from a file. Edit or delete it there.",
            ProbeSource::AddedFile => {
                "Probity wrote this probe into a file. Editing or deleting it changes that file."
            }
            ProbeSource::LostFile => {
                "The files that Probity reads no longer have this probe. It runs until deleted."
            }
            ProbeSource::Kubernetes => "This probe comes from Kubernetes. Edit or delete it there.",
            ProbeSource::Browser => "This probe was made in the browser.",
        }
    }

    pub(crate) fn is_editable(self) -> bool {
        matches!(self, ProbeSource::AddedFile | ProbeSource::Browser)
    }
}

/// Builds the page that adds a probe.
pub fn new_probe(site: &Site, choices: &Choices) -> String {
    let sentence = "New probe".to_owned();
    let mut head = Head::new(Section::Overview, Tone::Fine, "new probe", sentence);
    head.is_still = true;
    head.more = html! {
        "Probity looks at the address a few times, and proposes a probe. "
        a href={ "/probes/new-job" (choices.query()) } { "Monitor a cron job instead" } "."
    };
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
            button.btn { "Detect" }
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
        Section::Overview,
        Tone::Fine,
        &format!("edit {name}"),
        format!("Settings of {}", text(editor.metadata.shown_name())),
    );
    head.is_still = true;
    head.more = html! {
        @if editor.source == ProbeSource::AddedFile { (editor.source.sentence()) " " }
        a href=(probe_path(namespace, name)) { "Back to the probe" }
    };
    let main = html! {
        @if !editor.source.is_editable() { p { (editor.source.sentence()) } }
        @else if !site.may.edit.contains(namespace) { (missing_right(&site.may)) }
        @else {
            (editor_form(editor))
            section { (delete_form(&editor.metadata, editor.version)) (result_area("result")) }
        }
    };
    document(site, &head, &main)
}

pub(crate) fn delete_form(probe: &Metadata, version: i64) -> Html {
    html! {
        form #delete data-post="/api/v1/probe-deletions" data-result="result" method="post"
            data-ask={ "Delete " (probe.name) "? Its failures will no longer alert." } {
            (identity(probe, version))
            button.btn { "Delete this probe" }
        }
    }
}

fn identity(probe: &Metadata, version: i64) -> Html {
    html! {
        input type="hidden" name="namespace" value=(probe.namespace);
        input type="hidden" name="name" value=(probe.name);
        input type="number" hidden name="version" value=(version);
    }
}

fn editor_form(editor: &ProbeEditor) -> Html {
    html! {
        form #editor .fields data-post="/api/v1/probe-edits" data-result="tried" method="post" {
            (identity(&editor.metadata, editor.version))
            (settings(editor))
            (access(&editor.settings))
            details #yaml {
                summary { "All settings, as YAML" }
                textarea #definition name="definition" rows="18" aria-label="Definition"
                    autocapitalize="off" autocorrect="off" autocomplete="off" spellcheck="false" {
                    (editor.definition)
                }
            }
            p {
                button #save .btn.main { "Save" } " "
                button #try .btn data-post="/api/v1/probe-trials" data-only="namespace definition" {
                    "Test"
                }
            }
        }
        (result_area("tried"))
    }
}

/// The fields for a protected target. The script sends them beside the YAML, and no page gets their
/// values back. Each is shown together with the setting that `data-with` names.
fn access(settings: &ProbeSettings) -> Html {
    let lacks_requests = settings.headers.is_none();
    let lacks_tls = settings.any_certificate.is_none();
    html! {
        details #credentials data-with="headers" hidden[lacks_requests] {
            summary { "Credentials" }
            div.fields {
                label {
                    "Token or password"
                    input data-access="secret" type="password" autocomplete="new-password";
                    small {
                        "It becomes a secret for this address and these certificate settings, so "
                        "enter it again if you change them. Empty: no change"
                    }
                }
                label {
                    "User name"
                    input data-access="username" autocapitalize="off" autocomplete="off";
                    small { "Only for a password" }
                }
                label {
                    "Header of the token"
                    input data-access="header" autocapitalize="off" autocomplete="off";
                    small { "Such as X-Api-Key. Empty: a bearer token" }
                }
            }
        }
        details #authority data-with="anyCertificate" hidden[lacks_tls] {
            summary { "Private certificate authority" }
            label {
                "Certificate of the authority"
                textarea data-access="ca" rows="4" autocomplete="off" spellcheck="false"
                    placeholder="-----BEGIN CERTIFICATE-----" {}
                small { "In PEM. Empty: no change" }
            }
        }
    }
}

/// These fields have no `name`, so they are not saved: the script has them written into the YAML.
fn settings(editor: &ProbeEditor) -> Html {
    let ProbeSettings {
        name,
        display_name,
        target,
        interval,
        check_from,
        method,
        headers,
        status_codes,
        text,
        down_for,
        any_certificate,
        slo,
    } = &editor.settings;
    let field = |key: &str, label: &str, value: &Option<String>, help: &str| {
        html! {
            label hidden[value.is_none()] {
                (label)
                input data-setting=(key) value=[value] autocapitalize="off" autocomplete="off"
                    spellcheck="false";
                @if !help.is_empty() { small { (help) } }
            }
        }
    };
    html! {
        div #settings .fields data-post="/api/v1/probe-drafts" {
            @if editor.version == 0 {
                (field("name", "Name", name, "It cannot change later: the history belongs to it."))
            } @else { (field("target", "Address", target, "")) }
            (field("displayName", "Display name", display_name, "Empty: the name of the probe"))
            (field("interval", "Interval", interval, "Such as 30s or 5m"))
            (field("checkFrom", "Zones", check_from,
                "“all” zones, some such as “office, frankfurt”, or “1 prober”. Empty: the default"))
            (field("method", "Method", method, "Empty: GET, or POST with a body"))
            label hidden[headers.is_none()] {
                "Headers"
                textarea data-setting="headers" rows="3" autocapitalize="off" autocomplete="off"
                    spellcheck="false" { (headers.as_deref().unwrap_or_default()) }
                small { "One “Name: value” per line. Put a token under Credentials" }
            }
            (field("statusCodes", "Status codes", status_codes, "Such as 200, 3xx. Empty: 2xx"))
            (field("text", "Required text", text, "Empty: no text is required"))
            (field("downFor", "Alert delay", down_for, "Downtime before an alert. Empty: no alert"))
            (field("slo", "SLO", slo, "Good runs in 30 days, such as 99.9%. Empty: none"))
            label.check hidden[any_certificate.is_none()] {
                input type="checkbox" data-setting="anyCertificate" autocomplete="off"
                    checked[*any_certificate == Some(true)];
                "Accept any certificate, even a self-signed or expired one"
            }
        }
    }
}
