//! Distinguishes resource files from the files of other tools, without validating them.
//!
//! Other tools also have kinds such as `Probe` and `Route`, but name their own API group.

use probity_input::{Node, Value, tree};
use probity_proto::{API_VERSION, OPENSLO_VERSION, ResourceKind};

use crate::read::suggest;

/// Whether a text has a document with the API version of a resource, valid or not.
pub fn has_resources(text: &str) -> bool {
    fn is_resource(document: &Node) -> bool {
        let version = document.get("apiVersion").and_then(Node::text);
        matches!(version, Some(API_VERSION | OPENSLO_VERSION))
            || listed(document).is_some_and(|items| items.iter().any(is_resource))
    }
    match tree::parse(text, &mut tree::Remaining::default()) {
        Ok(documents) => documents.iter().any(is_resource),
        Err(_) => text.contains(API_VERSION) || text.contains(OPENSLO_VERSION),
    }
}

/// Returns the items of a document that is a list of resources: a YAML list, Kubernetes' `List`,
/// or the output of `probity get -o json`.
pub(crate) fn listed(document: &Node) -> Option<&[Node]> {
    let kind = document.get("kind").and_then(Node::text);
    let is_list = kind.is_none_or(|kind| kind.ends_with("List"));
    let items = document.get("items").filter(|_| is_list);
    match &*items.unwrap_or(document).value {
        Value::Sequence(items) => Some(items),
        Value::Scalar(..) | Value::Mapping(_) => items.filter(|i| i.is_null()).map(|_| &[][..]),
    }
}

/// Like [`has_resources`], but also true if `apiVersion` is missing or mistyped.
pub fn resembles_resources(text: &str) -> bool {
    fn is_resource(document: &Node) -> bool {
        let field = |key: &str| document.get(key).and_then(Node::text).unwrap_or_default();
        is_own_type(field("apiVersion"), field("kind"))
            || listed(document).is_some_and(|items| items.iter().any(is_resource))
    }
    if let Ok(documents) = tree::parse(text, &mut tree::Remaining::default()) {
        return documents.iter().any(is_resource);
    }
    let field = |key: &str| {
        let value = text.lines().find_map(|line| line.strip_prefix(key));
        value.unwrap_or_default().trim()
    };
    is_own_type(field("apiVersion:"), field("kind:"))
}

/// Whether a text is a configuration of Gatus.
pub fn has_gatus_endpoints(text: &str) -> bool {
    let documents = tree::parse(text, &mut tree::Remaining::default()).unwrap_or_default();
    documents.iter().any(is_of_gatus)
}

/// Whether a document is a configuration of Gatus.
pub(crate) fn is_of_gatus(document: &Node) -> bool {
    let has_item_with = |list: &str, key: &str| {
        let items = document.get(list).and_then(|list| list.items().ok()).unwrap_or_default();
        items.iter().any(|item| item.get(key).is_some())
    };
    document.get("kind").is_none()
        && (has_item_with("endpoints", "conditions")
            || has_item_with("external-endpoints", "token"))
}

fn is_own_type(version: &str, kind: &str) -> bool {
    match version.split_once('/') {
        Some((group, _)) => suggest(group, &["probity", "openslo"]).is_some(),
        // The Service of Kubernetes has no group.
        None => kind != "Service" && ResourceKind::from_name(kind).is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_resources_differ_from_files_of_other_tools() {
        for (text, is_own) in [
            ("kind: Probe", true),
            ("kind: Probe\nspec: {", true),
            ("apiVersion: v1\nkind: Probe", true),
            ("apiVersion: probty/v1\nkind: probe", true),
            ("- {apiversion: v1, kind: Receiver}", true),
            ("scrape_configs: []", false),
            ("apiVersion: 1\ndatasources: []", false),
            ("apiVersion: v1\nkind: Service", false),
            ("apiVersion: n9/v1alpha\nkind: SLO", false),
            ("apiVersion: monitoring.coreos.com/v1\nkind: Probe", false),
            ("apiVersion: monitoring.coreos.com/v1\nkind: Probe\nspec: {", false),
        ] {
            assert_eq!(resembles_resources(text), is_own, "{text}");
        }
    }
}
