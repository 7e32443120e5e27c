//! The fields that several forms share.

use std::collections::BTreeSet;

use maud::{Html, html};
use probity_proto::names::Name;

use super::controls::Permissions;

/// The names that the fields of a form suggest.
#[derive(Debug, Clone, Default)]
pub struct Choices {
    /// The namespace that the address asks for. Can be empty.
    pub namespace: String,
    /// Namespaces in which the viewer may change probes.
    pub namespaces: BTreeSet<String>,
    /// Names of probes in them.
    pub probes: BTreeSet<String>,
}

impl Choices {
    fn usual_namespace(&self) -> &str {
        self.namespaces.get("default").or(self.namespaces.first()).map_or("default", String::as_str)
    }

    /// The namespace with which a form begins.
    pub fn chosen_namespace(&self) -> &str {
        if self.namespace.is_empty() { self.usual_namespace() } else { &self.namespace }
    }

    /// The query that keeps the asked namespace in a link to another form.
    pub(crate) fn query(&self) -> String {
        let is_valid = Name::check(&self.namespace).is_ok();
        if is_valid { format!("?namespace={}", self.namespace) } else { String::new() }
    }
}

/// The field for a namespace. It is hidden if there is no choice.
pub(crate) fn namespace_field(choices: &Choices) -> Html {
    let namespaces = &choices.namespaces;
    let usual = choices.usual_namespace();
    let value = choices.chosen_namespace();
    html! {
        label hidden[namespaces.len() < 2 && value == usual] {
            "Namespace"
            input name="namespace" required list="namespaces" autocapitalize="off" value=(value);
        }
        datalist #namespaces { @for name in namespaces { option value=(name) {} } }
    }
}

/// A field for one line that is not prose, and must be filled in.
pub(crate) fn required_field(label: &str, name: &str, value: &str, help: &str) -> Html {
    html! {
        label {
            (label)
            input name=(name) required value=(value) autocapitalize="off" spellcheck="false";
            @if !help.is_empty() { small { (help) } }
        }
    }
}

/// A choice of durations. None of them is "for ever".
pub(crate) fn duration_field(label: &str, usual: &str) -> Html {
    const DURATIONS: [(&str, &str); 9] = [
        ("15m", "15 minutes"),
        ("30m", "30 minutes"),
        ("1h", "1 hour"),
        ("2h", "2 hours"),
        ("4h", "4 hours"),
        ("8h", "8 hours"),
        ("1d", "1 day"),
        ("7d", "7 days"),
        ("30d", "30 days"),
    ];
    html! {
        label {
            (label)
            select name="for" {
                @for (value, words) in DURATIONS {
                    option value=(value) selected[value == usual] { (words) }
                }
            }
        }
    }
}

/// The place where the script writes the answer to a form whose `data-result` is `id`. The place
/// `result` also gets the answer to a form of the previous page.
pub(crate) fn result_area(id: &str) -> Html {
    html! { div.result id=(id) role="status" data-keep {} }
}

/// Stands in place of a form that the viewer may not use.
pub(crate) fn missing_right(may: &Permissions) -> Html {
    html! {
        p {
            @if may.edit == may.publish { "This needs the role operator in the namespace." } @else {
                "An OpenID login may do this only if the coordinators have the setting "
                code { "openid.login.changeResources" } "."
            }
        }
    }
}
