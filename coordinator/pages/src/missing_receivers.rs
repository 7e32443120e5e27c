//! Folds the warnings about a namespace without any route into one notice with a button.
//!
//! The cluster's status has one such warning for each probe and SLO, and only as text.

use std::collections::BTreeSet;

use maud::{Markup, html};

use crate::shell::Site;
use crate::words::names;

const SILENT: &str = "cannot notify anybody";

fn namespace_in(remark: &str) -> Option<&str> {
    let (_, reason) = remark.split_once(SILENT)?;
    let (namespace, rest) = reason.strip_prefix(": namespace ")?.split_once(' ')?;
    rest.starts_with("has no Route").then_some(namespace)
}

/// Removes these warnings from `remarks`, and returns their namespaces.
pub(crate) fn take<'a>(remarks: &mut Vec<&'a str>) -> BTreeSet<&'a str> {
    let namespaces = BTreeSet::from_iter(remarks.iter().copied().filter_map(namespace_in));
    remarks.retain(|remark| namespace_in(remark).is_none());
    // Without any of its lines, the count of additional ones would have nothing to refer to.
    let mut left = remarks.iter().filter(|remark| remark.contains(SILENT));
    if !namespaces.is_empty() && left.all(|remark| remark.ends_with(SILENT)) {
        remarks.retain(|remark| !remark.ends_with(SILENT));
    }
    namespaces
}

pub(crate) fn notice(site: &Site, namespaces: &BTreeSet<&str>) -> Markup {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_warnings_about_a_missing_route_are_folded() {
        let web = "alert down of probe web cannot notify anybody: namespace shop has no Route; x";
        let other = "alert down of probe db cannot notify anybody: receiver gone does not exist";
        let more = "9 more problems of routes and alerts that cannot notify anybody";
        for (mut remarks, left) in [
            (vec![web, web, more, "a disk is full"], vec!["a disk is full"]),
            (vec![web, other, more], vec![other, more]),
        ] {
            assert_eq!(take(&mut remarks), ["shop"].into());
            assert_eq!(remarks, left);
        }
    }
}
