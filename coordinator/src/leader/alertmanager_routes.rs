//! Reads the configuration that an Alertmanager shows in its status, and finds the receivers of an
//! alert in it. `amtool config routes test` does the same, and neither sends an alert.

use std::collections::{BTreeMap, BTreeSet};

use probity_coordinator_node::tasks::run_blocking;
use probity_error::Error;
use probity_input::Node;
use probity_input::tree::{self, Remaining};
use probity_proto::v1::OnwardRoute;
use probity_server::panics;

use crate::notify::http_endpoint::HttpEndpoint;

type Labels = BTreeMap<String, String>;

/// The `group_wait` of a configuration that sets none.
const DEFAULT_WAIT: &str = "30s";
/// Limits the memory for one compiled pattern.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// The configuration of one Alertmanager.
pub(super) struct Routes(Node);

/// What a route sets, or inherits from its parent.
#[derive(Clone, Copy)]
struct Choice<'a> {
    receiver: &'a str,
    wait: &'a str,
}

/// Fetches the configuration, and looks at it on a thread that may block.
pub(super) async fn read<T: Send + 'static>(
    replica: &HttpEndpoint,
    look: impl FnOnce(&Routes) -> Result<T, String> + Send + 'static,
) -> Result<T, Error> {
    let status = replica.get("status").await.map_err(|failure| failure.text)?;
    let text = status["config"]["original"].as_str().ok_or("its status has no configuration")?;
    let text = text.to_owned();
    let parse = move || panics::contain_call("receiver", || look(&Routes::parse(&text)?));
    let contained = run_blocking(parse).await.map_err(Error::from_source)?;
    Ok(contained.map_err(Error::from_source)??)
}

impl Routes {
    fn parse(text: &str) -> Result<Routes, String> {
        let documents = tree::parse(text, &mut Remaining::with_aliases_max(0));
        let document = documents.ok().and_then(|mut all| all.pop());
        document.map(Routes).ok_or_else(|| "its configuration is not valid YAML".to_owned())
    }

    /// The receivers without an integration, such as `pagerduty_configs`.
    pub(super) fn dead_ends(&self) -> BTreeSet<String> {
        let notifies = |receiver: &Node| {
            let mut keys = entries(receiver).map(|(key, _)| key);
            keys.any(|key| key.ends_with("_configs") && !items(receiver, key).is_empty())
        };
        let idle = items(&self.0, "receivers").iter().filter(|receiver| !notifies(receiver));
        idle.filter_map(|receiver| text(receiver, "name")).map(str::to_owned).collect()
    }

    /// Where an alert with these labels goes.
    pub(super) fn route(&self, labels: &Labels) -> Result<OnwardRoute, String> {
        let root = self.0.get("route").ok_or("its configuration has no route")?;
        let chosen = choose(root, Choice { receiver: "", wait: DEFAULT_WAIT }, labels)?;
        let dead_ends = self.dead_ends();
        let notifying = chosen.iter().filter(|choice| !dead_ends.contains(choice.receiver));
        let waits = notifying.map(|choice| probity_proto::units::parse_duration(choice.wait));
        let waits_us: Vec<u64> = waits.collect::<Result<_, _>>()?;
        let names: BTreeSet<&str> = chosen.iter().map(|choice| choice.receiver).collect();
        Ok(OnwardRoute {
            receivers: Vec::from_iter(names).join(", "),
            is_dead_end: waits_us.is_empty(),
            wait_us: waits_us.into_iter().max().unwrap_or(0),
            error: String::new(),
        })
    }
}

fn text<'a>(node: &'a Node, key: &str) -> Option<&'a str> {
    node.get(key)?.text()
}

fn items<'a>(node: &'a Node, key: &str) -> &'a [Node] {
    node.get(key).and_then(|list| list.items().ok()).unwrap_or_default()
}

fn entries(node: &Node) -> impl Iterator<Item = (&str, &Node)> {
    node.sorted_entries().into_iter()
}

/// The deepest routes that match, at or below a route that does. The parser limits the depth.
fn choose<'a>(
    route: &'a Node,
    parent: Choice<'a>,
    labels: &Labels,
) -> Result<Vec<Choice<'a>>, String> {
    let own = Choice {
        receiver: text(route, "receiver").unwrap_or(parent.receiver),
        wait: text(route, "group_wait").unwrap_or(parent.wait),
    };
    let mut chosen = Vec::new();
    for child in items(route, "routes") {
        if matches(child, labels)? {
            chosen.extend(choose(child, own, labels)?);
            if text(child, "continue") != Some("true") {
                break;
            }
        }
    }
    if chosen.is_empty() {
        chosen.push(own);
    }
    Ok(chosen)
}

fn matches(route: &Node, labels: &Labels) -> Result<bool, String> {
    let mut matchers = Vec::new();
    for (key, operator) in [("match", "="), ("match_re", "=~")] {
        for (name, value) in route.get(key).into_iter().flat_map(entries) {
            matchers.push((name.to_owned(), operator, value.text().unwrap_or("").to_owned()));
        }
    }
    for matcher in items(route, "matchers").iter().filter_map(Node::text) {
        matchers.push(split(matcher).ok_or_else(|| format!("cannot read the matcher {matcher}"))?);
    }
    for (name, operator, wanted) in matchers {
        let value = labels.get(&name).map_or("", String::as_str);
        let fits =
            if operator.ends_with('~') { is_match(&wanted, value)? } else { wanted == value };
        if fits == operator.starts_with('!') {
            return Ok(false);
        }
    }
    Ok(true)
}

fn is_match(pattern: &str, value: &str) -> Result<bool, String> {
    let whole =
        regex::RegexBuilder::new(&format!("^(?:{pattern})$")).size_limit(PATTERN_BYTES_MAX).build();
    Ok(whole.map_err(|_| format!("cannot read the pattern {pattern}"))?.is_match(value))
}

/// Splits a matcher as Alertmanager prints it: the value always has quotes, and the name may.
fn split(matcher: &str) -> Option<(String, &'static str, String)> {
    let mut quoted = serde_json::Deserializer::from_str(matcher).into_iter::<String>();
    let (name, end) = if matcher.starts_with('"') {
        (quoted.next()?.ok()?, quoted.byte_offset())
    } else {
        let end = matcher.find(['=', '!'])?;
        (matcher[..end].to_owned(), end)
    };
    let operator = ["=~", "!~", "!=", "="].into_iter().find(|op| matcher[end..].starts_with(op))?;
    Some((name, operator, serde_json::from_str(&matcher[end + operator.len()..]).ok()?))
}
