//! Converts the probes of a steady-state hypothesis. Each HTTP probe becomes a Probe, and its
//! tolerance becomes the Probe's `expect`.

use probity_input::{Node, Value as Written, scalar};
use probity_proto::API_VERSION;
use probity_proto::units::format_duration;
use serde_json::{Value, json};

use super::reader::{Reader, Refusal, check_document, given, provider, required, text};
use crate::kinds::probe::selects_one_value;

/// A fault lasts for at least this many intervals, so that a failing probe has time to go down.
pub(super) const RUNS_MIN: u64 = 4;
/// The interval, unless the time-out is longer. Also the time-out of a probe that has none.
const INTERVAL_US: u64 = 5_000_000;
/// As many as the HTTP client of Chaos Toolkit follows.
const REDIRECTS: u32 = 30;
const PROVIDER_KEYS: &[&str] = &[
    "type",
    "url",
    "method",
    "headers",
    "arguments",
    "timeout",
    "verify_tls",
    "max_retries",
    "secrets",
];

pub(super) struct Probe {
    pub(super) name: String,
    pub(super) interval_us: u64,
    pub(super) document: Value,
}

pub(super) fn probes<'e>(
    root: &'e Node,
    scenario: &str,
    reader: &mut Reader<'e>,
) -> Result<Vec<Probe>, Refusal> {
    let Some(hypothesis) = given(root, "steady-state-hypothesis") else { return Ok(Vec::new()) };
    reader.check_keys(hypothesis, &["title", "description", "probes"]);
    let mut probes = Vec::new();
    for activity in reader.activities(hypothesis, "probes")? {
        let name = format!("{scenario}-{}", reader.unique_name(&activity));
        probes.extend(reader.convert("probe", &activity, |r| probe(name, activity.node, r)));
    }
    Ok(probes)
}

fn probe(name: String, activity: &Node, reader: &mut Reader<'_>) -> Result<Probe, Refusal> {
    let provider = provider(activity, "http")?;
    reader.check_keys(activity, &["type", "name", "description", "provider", "tolerance"]);
    reader.check_keys(provider, PROVIDER_KEYS);
    let mut timeout_us = INTERVAL_US;
    if let Some(node) = given(provider, "timeout") {
        // A pair has one limit for connecting and one for reading.
        let parts = node.items().map_err(|why| Refusal::at(node, why))?;
        timeout_us = parts.iter().map(|part| reader.seconds(part)).sum::<Result<_, _>>()?;
    }
    let interval_us = timeout_us.max(INTERVAL_US);
    let [interval, timeout] = [interval_us, timeout_us].map(format_duration);
    let mut spec = json!({
        "target": url(provider, reader)?,
        "interval": interval,
        "timeout": timeout,
        "http": request(provider, reader)?,
    });
    spec["http"]["expect"] = tolerance(required(activity, "tolerance")?, reader)?;
    if let Some(retries) = given(provider, "max_retries") {
        spec["retries"] = whole_number(retries, reader)?.into();
    }
    let metadata = json!({"name": name});
    let document =
        json!({"apiVersion": API_VERSION, "kind": "Probe", "metadata": metadata, "spec": spec});
    check_document(activity, &document)?;
    reader.note(format!("{name} runs every {interval} once applied, with a time-out of {timeout}"));
    Ok(Probe { name, interval_us, document })
}

fn pairs(of: &Node, key: &str, reader: &mut Reader<'_>) -> Result<Vec<(String, String)>, Refusal> {
    let Some(node) = given(of, key) else { return Ok(Vec::new()) };
    let Written::Mapping(entries) = &*node.value else {
        return Err(Refusal::at(node, format!("{key}: expected a mapping, not {}", node.what())));
    };
    let entries = entries.iter().filter(|(.., value)| !value.is_null());
    entries.map(|(name, _, value)| Ok((name.clone(), reader.filled(value)?))).collect()
}

fn url(provider: &Node, reader: &mut Reader<'_>) -> Result<String, Refusal> {
    let node = required(provider, "url")?;
    let text = reader.filled(node)?;
    let mut url = url::Url::parse(&text).map_err(|e| Refusal::at(node, format!("url: {e}")))?;
    let query = pairs(provider, "arguments", reader)?;
    if query.is_empty() {
        return Ok(text);
    }
    url.query_pairs_mut().extend_pairs(query);
    Ok(url.into())
}

fn request(provider: &Node, reader: &mut Reader<'_>) -> Result<Value, Refusal> {
    let mut http = json!({"followRedirects": REDIRECTS});
    if let Some(node) = given(provider, "method") {
        let method = text(node)?.to_uppercase();
        if method != "GET" && (method != "HEAD" || given(provider, "arguments").is_some()) {
            let message = format!("cannot keep {method}: a Probe would repeat it all day");
            return Err(Refusal::at(node, message));
        }
        http["method"] = method.into();
    }
    for (name, value) in pairs(provider, "headers", reader)? {
        http["headers"][name] = value.into();
    }
    if let Some(node) = given(provider, "verify_tls")
        && !scalar::boolean(text(node)?).map_err(|why| Refusal::at(node, why))?
    {
        http["tls"] = json!({"skipVerify": true});
    }
    Ok(http)
}

fn whole_number(node: &Node, reader: &mut Reader<'_>) -> Result<u64, Refusal> {
    let text = reader.filled(node)?;
    scalar::whole_number(text.strip_suffix(".0").unwrap_or(&text))
        .ok_or_else(|| Refusal::at(node, format!("expected a whole number: {text:?}")))
}

fn whole_numbers(node: &Node, reader: &mut Reader<'_>) -> Result<Vec<u64>, Refusal> {
    let items = node.items().map_err(|why| Refusal::at(node, why))?;
    items.iter().map(|item| whole_number(item, reader)).collect()
}

fn tolerance(node: &Node, reader: &mut Reader<'_>) -> Result<Value, Refusal> {
    let Written::Mapping(_) = &*node.value else {
        // For HTTP, a list of two is not a range either.
        return Ok(json!({"status": whole_numbers(node, reader)?}));
    };
    let target = given(node, "target").map(text).transpose()?.unwrap_or("the whole answer");
    let body = match (text(required(node, "type")?)?, target) {
        ("range", "status") => {
            reader.check_keys(node, &["type", "target", "range"]);
            let [from, to] = whole_numbers(required(node, "range")?, reader)?[..] else {
                return Err(Refusal::at(node, "range: expected two statuses"));
            };
            return Ok(json!({"status": [format!("{from}-{to}")]}));
        }
        ("regex", "body") => {
            reader.check_keys(node, &["type", "target", "pattern"]);
            vec![json!({"matches": reader.filled(required(node, "pattern")?)?})]
        }
        ("jsonpath", "body") => json_path(node, reader)?,
        (kind, target) => {
            let message = format!(
                "cannot keep a tolerance of type {kind} on {target}: only statuses, and regex or \
                 jsonpath with the target body"
            );
            return Err(Refusal::at(node, message));
        }
    };
    // A tolerance on the body accepts any status.
    Ok(json!({"status": ["200-599"], "body": body}))
}

fn json_path(node: &Node, reader: &mut Reader<'_>) -> Result<Vec<Value>, Refusal> {
    reader.check_keys(node, &["type", "target", "path", "expect", "count"]);
    let path = reader.filled(required(node, "path")?)?;
    let Some(expect) = node.get("expect") else {
        return Ok(vec![match given(node, "count") {
            Some(count) => count_values(&path, json!(whole_number(count, reader)?)),
            None => json!({"jsonPath": path, "exists": true}),
        }]);
    };
    let one = match &*expect.value {
        Written::Sequence(items) if items.len() == 1 => &items[0],
        Written::Sequence(_) | Written::Scalar(..) | Written::Mapping(_) => expect,
    };
    if one.text().is_none() || reader.filled(one)? != text(one)? {
        return Err(Refusal::at(expect, "cannot keep expect: only one fixed value works here"));
    }
    Ok(vec![count_values(&path, json!(1)), json!({"jsonPath": path, "equals": one.json()})])
}

/// The assertion that a path selects `count` values.
fn count_values(path: &str, count: Value) -> Value {
    if count == 1 && selects_one_value(path) {
        return json!({"jsonPath": path, "exists": true});
    }
    json!({"jsonPath": path, "count": count})
}
