//! Converts the service discoveries of Prometheus that Probity has too: files, HTTP, SRV records,
//! and the Services and Ingresses of Kubernetes.

use probity_input::Node;
use probity_proto::units::format_duration;
use serde::Serialize;

use super::relabel::{Filter, Label};
use crate::import::nodes::{self, Refusal, given, mapping, required, text, text_of};
use crate::import::report::Report;
use crate::import::secrets::has_secret;

/// The source under `targets` of a Probe.
#[derive(Serialize)]
pub(super) enum Source {
    #[serde(rename = "fileSD")]
    File {
        files: Vec<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        refresh: Option<String>,
    },
    #[serde(rename = "httpSD")]
    Http {
        url: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        refresh: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        auth: Option<Auth>,
    },
    #[serde(rename = "dnsSRV")]
    Srv { names: Vec<String>, refresh: String },
    #[serde(rename = "kubernetes")]
    Kubernetes {
        role: String,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        namespaces: Vec<String>,
        #[serde(skip_serializing_if = "String::is_empty")]
        selector: String,
    },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Auth {
    Bearer(SecretRef),
    Basic { username: String, password: SecretRef },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SecretRef {
    secret_ref: String,
}

impl Source {
    /// Reads one entry of the list under `key`, such as `file_sd_configs`.
    pub(super) fn read(
        key: &str,
        node: &Node,
        probe: &str,
        report: &mut Report,
    ) -> Result<Source, Refusal> {
        let refresh_us = nodes::duration(node, "refresh_interval")?;
        let refresh = refresh_us.map(|us| format_duration(us.clamp(5_000_000, 86_400_000_000)));
        match key {
            "file_sd_configs" => files(node, report),
            "http_sd_configs" => http(node, refresh, probe, report),
            "dns_sd_configs" => {
                if !["", "SRV"].contains(&text_of(node, "type")?.to_uppercase().as_str()) {
                    return Err(Refusal::at(node, "Probity discovers only records of type SRV"));
                }
                report.note_other_keys(node, &["names", "type", "refresh_interval"]);
                let names = owned(nodes::texts(node, "names")?);
                Ok(Source::Srv { names, refresh: refresh.unwrap_or_else(|| "30s".to_owned()) })
            }
            "kubernetes_sd_configs" => kubernetes(node, report),
            _ => Err(Refusal::at(node, "Probity does not have this discovery (use httpSD)")),
        }
    }

    /// How the names of the labels begin that this source gives.
    pub(super) fn label_prefix(&self) -> &'static str {
        if self.is_a_list() { "" } else { "__meta_" }
    }

    /// Whether people write the addresses. The other sources give a host, and mostly a port.
    pub(super) fn is_a_list(&self) -> bool {
        matches!(self, Source::File { .. } | Source::Http { .. })
    }

    /// Makes the source return only the targets that a `keep` rule keeps. Without that, the probe
    /// would contact hosts that the job never contacted.
    pub(super) fn narrow(&mut self, filter: &Filter) -> Result<(), Refusal> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '|';
        if let Source::Kubernetes { role, namespaces, selector } = self
            && let Some((Label::Template(template), pattern)) = &filter.keeps
            && let Some(name) = template.strip_prefix("$(target.labels.__meta_kubernetes_")
            && !pattern.is_empty()
            && pattern.chars().all(is_plain)
        {
            let name = name.trim_end_matches(')');
            if name == "namespace" && namespaces.is_empty() {
                *namespaces = owned(pattern.split('|').collect());
                return Ok(());
            }
            // An underscore can stand for any other character of the label's real name.
            if let Some(label) = name.strip_prefix(&format!("{role}_label_"))
                && !label.contains('_')
            {
                selector.push_str(if selector.is_empty() { "" } else { "," });
                selector.push_str(&format!("{label} in ({})", pattern.replace('|', ",")));
                return Ok(());
            }
        }
        let message = "Probity cannot filter discovered targets with this rule: make the source \
            return only the wanted targets, and remove the rule";
        Err(Refusal { place: filter.place, message: message.to_owned() })
    }
}

fn owned(texts: Vec<&str>) -> Vec<String> {
    texts.into_iter().map(str::to_owned).collect()
}

/// Prometheus notices a changed file at once, so Probity's short default replaces the interval.
fn files(node: &Node, report: &mut Report) -> Result<Source, Refusal> {
    report.note_other_keys(node, &["files", "refresh_interval"]);
    let paths = nodes::texts(node, "files")?;
    let message = format!(
        "copy {} into targetsDir on every coordinator, and keep other files from matching there",
        paths.join(", ")
    );
    report.note(node.place(), message);
    let names = paths.iter().filter_map(|path| path.rsplit(['/', '\\']).next());
    Ok(Source::File { files: owned(names.collect()), refresh: None })
}

fn http(
    node: &Node,
    refresh: Option<String>,
    probe: &str,
    report: &mut Report,
) -> Result<Source, Refusal> {
    let url = text(required(node, "url")?)?;
    if has_secret(url) {
        return Err(Refusal::at(node, "its URL has a password or a token"));
    }
    let mut known = vec!["url", "refresh_interval"];
    let mut secret = |what: &str| {
        // The name of a probe can be too long for an ending.
        let short = probe.get(..50).unwrap_or(probe).trim_end_matches('-');
        let name = format!("{short}-discovery");
        let message =
            format!("put the {what} into the file {name} in the coordinators' secretsDir");
        report.note(node.place(), message);
        SecretRef { secret_ref: name }
    };
    let mut auth = None;
    if let Some(basic) = mapping(node, "basic_auth")? {
        let username = text(required(basic, "username")?)?.to_owned();
        auth = Some(Auth::Basic { username, password: secret("password") });
        known.push("basic_auth");
    } else if let Some(header) = mapping(node, "authorization")?
        && ["", "Bearer"].contains(&text_of(header, "type")?)
    {
        auth = Some(Auth::Bearer(secret("token")));
        known.push("authorization");
    }
    report.note_other_keys(node, &known);
    Ok(Source::Http { url: url.to_owned(), refresh, auth })
}

fn kubernetes(node: &Node, report: &mut Report) -> Result<Source, Refusal> {
    let role = text(required(node, "role")?)?.to_lowercase();
    if !["service", "ingress"].contains(&role.as_str()) {
        let message = format!("Probity discovers the roles service and ingress, not {role:?}");
        return Err(Refusal::at(node, message));
    }
    let refuse = |key: &str, instead: &str| {
        Err(Refusal::at(node, format!("cannot keep {key}: remove it, and {instead}")))
    };
    if given(node, "api_server").or(given(node, "kubeconfig_file")).is_some() {
        return refuse("another API server", "add apiServer and token to the Probe");
    }
    report.note_other_keys(node, &["role", "namespaces", "selectors"]);
    let mut namespaces = Vec::new();
    if let Some(all) = mapping(node, "namespaces")? {
        if nodes::flag(all, "own_namespace")? == Some(true) {
            return refuse("own_namespace", "name the namespace");
        }
        namespaces = owned(nodes::texts(all, "names")?);
    }
    let mut selectors = Vec::new();
    for selector in nodes::list(node, "selectors")? {
        if given(selector, "field").is_some() {
            return refuse("a selector of fields", "select by label");
        }
        selectors.extend(given(selector, "label").map(text).transpose()?);
    }
    Ok(Source::Kubernetes { role, namespaces, selector: selectors.join(",") })
}
