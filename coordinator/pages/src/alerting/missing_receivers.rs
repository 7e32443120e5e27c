//! One notice with a button, in place of the warnings about each probe and SLO of a namespace that
//! has no route.

use std::collections::BTreeSet;

use maud::{Html, html};

use crate::ui::shell::Site;
use crate::ui::words::names;

/// Renders the notice, and removes the warnings that it replaces from `remarks`.
pub(crate) fn notice(site: &Site, remarks: &mut Vec<&str>) -> Html {
    let mut namespaces = BTreeSet::new();
    for problem in &site.status.problems {
        if let Some(namespace) = &problem.unrouted {
            namespaces.insert(namespace.as_str());
            remarks.retain(|remark| *remark != problem.message);
        }
    }
    let own = namespaces.iter().find(|namespace| site.may.edit.contains(namespace));
    let path = own.map(|namespace| match *namespace {
        "default" => "/alerting/receiver".to_owned(),
        other => format!("/alerting/receiver?namespace={other}"),
    });
    html! {
        // Live updates match elements by position, so the element always exists.
        div #no-receiver hidden[namespaces.is_empty()] {
            @if !namespaces.is_empty() {
                p {
                    b { "Alerts reach nobody" }
                    @if namespaces.iter().any(|namespace| *namespace != "default") {
                        " in " (names(namespaces.iter().copied()))
                    }
                    ", because no route leads to a receiver."
                }
                @if let Some(path) = path { a.btn.main href=(path) { "Add a receiver" } }
            }
        }
    }
}
