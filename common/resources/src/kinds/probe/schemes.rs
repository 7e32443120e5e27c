//! Writes out what the schemes of a probe's targets stand for, before its fields are read.
//!
//! `target: tcp://db:5432` becomes `target: db:5432` and `tcp: {}`. A probe that names another
//! kind, or that builds its address itself, keeps its targets as they are written.

use probity_input::{Node, Place, Value, tree};
use probity_proto::probe_kind::ProbeKind;
use serde_json::json;

use crate::errors::ValidationErrors;
use crate::made_nodes::{node_at, value_at, with_value};
use crate::read::At;
use crate::target_url::{self, TargetUrl};

/// A `spec` without short forms.
pub(super) struct Expanded {
    pub(super) spec: Node,
    /// Whether the targets are `trace://`, for which no field exists.
    pub(super) only_traces: bool,
}

/// `kind` is the kind that the probe names. Returns `None` after an error.
pub(super) fn expand(
    at: &At<'_>,
    kind: Option<ProbeKind>,
    errors: &mut ValidationErrors,
) -> Option<Expanded> {
    let path = match value_at(at.node, "targets").map(|targets| &*targets.value) {
        None => "target",
        Some(Value::Mapping(_)) => "targets.static",
        Some(Value::Sequence(_) | Value::Scalar(..)) => "targets",
    };
    let items = match value_at(at.node, path) {
        Some(one) if path == "target" && one.text().is_some() => std::slice::from_ref(one),
        Some(list) if path != "target" => list.items().unwrap_or_default(),
        Some(_) | None => &[],
    };
    let mut expanded = Expanded { spec: at.node.clone(), only_traces: false };
    if !has_short_form(at.node, kind, items) {
        return Some(expanded);
    }
    let result = parse_all(items, kind).and_then(|urls| {
        expanded.only_traces = urls.iter().flatten().any(|url| url.scheme == "trace");
        rewrite(at.node, path, items, &urls)
    });
    let report = |(place, message)| errors.add(&at.locate(path).0, place, message, "");
    expanded.spec = result.map_err(report).ok()?;
    Some(expanded)
}

fn address(item: &Node) -> &str {
    item.get("address").unwrap_or(item).text().unwrap_or_default()
}

fn has_short_form(spec: &Node, kind: Option<ProbeKind>, items: &[Node]) -> bool {
    let Some(kind) = kind else { return items.iter().any(|item| address(item).contains("://")) };
    let builds_address = ["url", "address", "host", "name"].iter().any(|key| {
        let written = value_at(spec, &format!("{kind}.{key}")).and_then(Node::text);
        written.is_some_and(|text| !text.starts_with("$(target.address)"))
    });
    !builds_address && items.iter().any(|item| target_url::kind_of(address(item)) == Some(kind))
}

/// Returns `None` for each target that stays as it is.
fn parse_all(
    items: &[Node],
    kind: Option<ProbeKind>,
) -> Result<Vec<Option<TargetUrl>>, (Place, String)> {
    let parse = |text: &str| {
        let is_fragment = text.split_once('#').is_some_and(|(_, end)| !end.contains(['=', '.']));
        if kind.is_some() && (kind != target_url::kind_of(text) || is_fragment) {
            return Ok(None);
        }
        if !text.contains("://") {
            return Err(format!("{text:?} has no scheme: expected for example https:// or tcp://"));
        }
        TargetUrl::parse(text).map(Some)
    };
    items.iter().map(|item| parse(address(item)).map_err(|why| (item.place(), why))).collect()
}

fn rewrite(
    spec: &Node,
    path: &str,
    items: &[Node],
    urls: &[Option<TargetUrl>],
) -> Result<Node, (Place, String)> {
    let mut parsed = items.iter().zip(urls).filter_map(|(item, url)| Some((item, url.as_ref()?)));
    let Some((first_item, first)) = parsed.next() else { return Ok(spec.clone()) };
    let place = first_item.place();
    if let Some((item, _)) =
        parsed.find(|(_, u)| u.kind != first.kind || u.options != first.options)
    {
        let message = format!(
            "{:?} differs from {:?} in its kind or options: put it into a probe of its own",
            address(item),
            address(first_item)
        );
        return Err((item.place(), message));
    }
    let mut options = first.options.clone();
    let mut label = None;
    if let Some((key, value)) = &first.part {
        if urls.iter().flatten().any(|url| url.part != first.part) {
            let name = label.insert(format!("labels.{}_{key}", first.kind));
            options.push((key.to_string(), format!("$(target.{name})")));
        } else if !value.is_empty() {
            options.push((key.to_string(), value.clone()));
        } else if first.kind == ProbeKind::Dns && value_at(spec, "dns.server").is_none() {
            options.push((key.to_string(), "system".to_owned()));
        }
    }
    let targets = if path == "target" {
        node_at(&json!(first.address), place)
    } else {
        let long = items.iter().zip(urls).map(|(item, url)| match url {
            Some(url) => long_target(item, url, label.as_deref()),
            None => item.clone(),
        });
        let mut long: Vec<Node> = long.collect();
        // A single mapping stays one, so that its values keep their paths.
        match value_at(spec, path).map(|list| &*list.value) {
            Some(Value::Mapping(_)) => long.remove(0),
            Some(_) | None => Node::new(Value::Sequence(long), place),
        }
    };
    let mut spec = with_value(spec, path, targets);
    // The parser knows a single HTTP URL without a kind, and stores it in another way.
    if value_at(&spec, first.kind.key()).is_none()
        && (path, first.kind) != ("target", ProbeKind::Http)
    {
        spec = with_value(&spec, first.kind.key(), node_at(&json!({}), place));
    }
    let add = |spec, option| with_option(spec, first.kind, option, place);
    options.iter().try_fold(spec, add).map_err(|message| (place, message))
}

/// A target of a list. Its key stays what the author wrote.
fn long_target(item: &Node, url: &TargetUrl, label: Option<&str>) -> Node {
    if address(item) == url.address {
        return item.clone();
    }
    let text = |text: &str| node_at(&json!(text), item.place());
    let mut long =
        if item.text().is_some() { node_at(&json!({}), item.place()) } else { item.clone() };
    if value_at(item, "key").is_none() {
        long = with_value(&long, "key", text(address(item)));
    }
    if let Some((label, (_, value))) = label.zip(url.part.as_ref()) {
        long = with_value(&long, label, text(value));
    }
    with_value(&long, "address", text(&url.address))
}

fn with_option(
    spec: Node,
    kind: ProbeKind,
    (key, value): &(String, String),
    place: Place,
) -> Result<Node, String> {
    let path = format!("{kind}.{key}");
    if value_at(&spec, &path).is_some() {
        let twice = format!("the target sets {path}, which is given already: keep one of them");
        return if value == "{}" { Ok(spec) } else { Err(twice) };
    }
    // These are text even if they look like a list or a mapping: `{"id": 7}`, `[0-9]+`.
    let is_text = kind.facts().has_send_and_expect && matches!(key.as_str(), "send" | "expect");
    if is_text || !value.starts_with(['[', '{']) {
        return Ok(with_value(&spec, &path, node_at(&json!(value), place)));
    }
    let documents = tree::parse(value, &mut tree::Remaining::default())
        .map_err(|broken| format!("the option {key} is invalid YAML: {}", broken.message))?;
    let json = documents.first().map(Node::json).unwrap_or_default();
    Ok(with_value(&spec, &path, node_at(&json, place)))
}
