//! Buttons that change something, for the viewers who may use them.
//!
//! If a form has `data-post`, the page's script sends it as JSON to that address. If the form also
//! has `data-ask`, the viewer must first confirm that question. The server checks the roles again.

use std::collections::BTreeSet;

use maud::{Html, html};
use probity_api::{GameDay, GameDayPhase, Incident, Object};

use super::words::text;

/// The namespaces in which a viewer has a role. `None` means all namespaces. The default is the
/// empty set.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Namespaces(pub Option<BTreeSet<String>>);

impl Default for Namespaces {
    fn default() -> Namespaces {
        Namespaces(Some(BTreeSet::new()))
    }
}

impl Namespaces {
    /// Whether this set includes `namespace`.
    pub fn contains(&self, namespace: &str) -> bool {
        self.0.as_ref().is_none_or(|all| all.contains(namespace))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.as_ref().is_some_and(BTreeSet::is_empty)
    }
}

/// What a viewer may change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Permissions {
    /// The namespaces in which the viewer may acknowledge and silence alerts, and post updates on
    /// the public status page.
    pub publish: Namespaces,
    /// Where the viewer may add, try, edit, pause and delete probes, and start a maintenance.
    pub edit: Namespaces,
    /// Where the viewer may write notes.
    pub annotate: Namespaces,
    /// The namespaces in which the viewer may abort a game day. If there is at least one, the
    /// viewer may also halt all faults of the cluster.
    pub end_faults: Namespaces,
    /// Where the viewer may start drills.
    pub drill: Namespaces,
    /// Where the viewer may start game days.
    pub start_faults: Namespaces,
    /// Whether the viewer may invite probers.
    pub invite: bool,
    /// Whether the viewer can only read because a server without a login does not trust its user.
    pub needs_admin_link: bool,
    /// The group of the host whose members such a server trusts.
    pub trusted_group: Option<&'static str>,
}

/// A button that sends the name of an object to `path`. Its id keeps a live update from turning it
/// into the button of another object.
pub(crate) fn object_button(path: &str, namespace: &str, name: &str, words: &str) -> Html {
    html! {
        form id={ (path) "/" (namespace) "/" (name) } data-post=(path) data-result="result"
            method="post" {
            input type="hidden" name="namespace" value=(namespace);
            input type="hidden" name="name" value=(name);
            button.btn { (words) }
        }
    }
}

/// Like [`object_button`], for a deletion. The viewer must first confirm the `question`.
pub(crate) fn removal_button(path: &str, namespace: &str, name: &str, question: &str) -> Html {
    html! {
        form id={ (path) "/" (namespace) "/" (name) } data-post=(path) data-result="result"
            data-ask=(question) method="post" {
            input type="hidden" name="namespace" value=(namespace);
            input type="hidden" name="name" value=(name);
            button.btn { "Delete" }
        }
    }
}

/// The link to the form for a new probe.
pub(crate) fn add_probe_link(may: &Permissions) -> Html {
    html! { @if !may.edit.is_empty() { a.btn href="/probes/new" { "Add probe" } } }
}

/// Two buttons for a running game day. One aborts the game day, and the other halts all faults.
pub(crate) fn end_faults_buttons(may: &Permissions, day: &Object<GameDay>) -> Html {
    const HALT: &str = "End all faults of the cluster, and forbid new ones until \
                        `probity halt lift`?";
    if day.status.phase == GameDayPhase::Ended {
        return html! {};
    }
    let (namespace, name) = (&day.metadata.namespace, &day.metadata.name);
    html! {
        @if may.end_faults.contains(namespace) {
            form #abort data-post="/api/v1/aborts" method="post" {
                input type="hidden" name="namespace" value=(namespace);
                input type="hidden" name="name" value=(name);
                button.btn.one { "Abort this game day" }
            }
        }
        @if !may.end_faults.is_empty() {
            form #halt data-post="/api/v1/halts" data-ask=(HALT) method="post" {
                input type="hidden" name="reason" value={ "during game day " (text(name)) };
                button.btn { "Halt all faults" }
            }
        }
    }
}

/// The form that silences an incident, as far as it lies in one namespace of the viewer. It is also
/// useful after the incident, if its alerts are flapping.
pub(crate) fn silence_form(may: &Permissions, incident: &Incident) -> Html {
    let mut namespaces = incident.alerts.iter().map(|alert| &alert.metadata.namespace);
    html! {
        @if let Some(namespace) = namespaces.find(|namespace| may.publish.contains(namespace)) {
            form #silence .line data-post="/api/v1/silences" method="post" {
                input type="hidden" name="namespace" value=(namespace);
                input type="number" hidden name="incident" value=(incident.number);
                input name="reason" required placeholder="Why silence this incident?"
                    aria-label="Reason of a silence";
                button.btn name="for" value="1h" { "Silence for 1\u{a0}h" }
                button.btn name="for" value="8h" { "for 8\u{a0}h" }
            }
        }
    }
}

/// The form that adds a note to the timeline of an incident.
pub(crate) fn note_form(may: &Permissions, incident: &Object<Incident>) -> Html {
    let Object { metadata, status, .. } = incident;
    html! {
        @if may.annotate.contains(&metadata.namespace) {
            form #note .line data-post="/api/v1/annotations" method="post" {
                input type="hidden" name="namespace" value=(metadata.namespace);
                input type="hidden" name="for" value={ "Incident/" (status.number) };
                input name="text" required placeholder="What did you try?" aria-label="Note";
                button.btn { "Add" }
            }
        }
    }
}
