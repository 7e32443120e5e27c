//! Reads `blackbox.yml`, the configuration of prometheus/blackbox_exporter (see its
//! CONFIGURATION.md).
//!
//! All options are known by name. An option that is unknown or not supported is rejected with its
//! position, never ignored. This module only checks the form and fills in defaults. The prober
//! applies the options to a run.

mod http;
mod net;
mod regexp;
mod values;

use std::collections::BTreeMap;
use std::sync::Arc;

use probity_input::{Node, tree};
use serde_json::Value;

use super::mistakes::Mistakes;
use super::read::{At, Fields};
use super::{Problem, SourceFile};

pub use http::{Authorization, HeaderMatch, Http, OAuth2};
pub use net::{Dns, Grpc, Icmp, QueryResponse, Section, Tcp};
pub use regexp::from_go;
pub use values::{Ip, Secret, Tls};

/// Limit for the modules of one file.
const MODULES_MAX: usize = 10_000;
/// Keys whose values are secret, wherever they appear.
const SECRET_KEYS: [&str; 8] = [
    "password",
    "bearer_token",
    "credentials",
    "client_secret",
    "key",
    "secrets",
    "proxy_connect_header",
    "proxy_url",
];

/// A valid `blackbox.yml`.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// The modules, by name.
    pub modules: BTreeMap<String, Module>,
}

/// One entry under `modules` in `blackbox.yml`. It describes how to probe a target.
#[derive(Debug, Clone)]
pub struct Module {
    /// Time limit of a run. 0: the time limit of the scrape.
    pub timeout_us: u64,
    /// The type of probe, with its options.
    pub prober: Prober,
    /// The module's configuration as written, with its secrets hidden so that it can be displayed.
    pub shown: Arc<Value>,
}

/// The type of probe that a module runs, with its options.
#[derive(Debug, Clone)]
pub enum Prober {
    /// `http`
    Http(Box<Http>),
    /// `tcp`
    Tcp(Box<Tcp>),
    /// `dns`
    Dns(Box<Dns>),
    /// `icmp`
    Icmp(Icmp),
    /// `grpc`
    Grpc(Grpc),
}

impl Prober {
    /// The name of this probe type, as written after `prober:` in `blackbox.yml`.
    pub fn label(&self) -> &'static str {
        match self {
            Prober::Http(_) => "http",
            Prober::Tcp(_) => "tcp",
            Prober::Dns(_) => "dns",
            Prober::Icmp(_) => "icmp",
            Prober::Grpc(_) => "grpc",
        }
    }
}

/// Parses a file. The error contains all problems.
pub fn parse(file: &SourceFile) -> Result<Config, Vec<Problem>> {
    let mut mistakes = Mistakes::default();
    mistakes.null_is_empty = true;
    mistakes.begin(&file.name);
    let config = match tree::parse(&file.text, &mut tree::Remaining::default()) {
        Ok(documents) => config(&documents, &mut mistakes),
        Err(broken) => {
            mistakes.broken(broken);
            Config::default()
        }
    };
    if mistakes.is_empty() { Ok(config) } else { Err(mistakes.into_problems()) }
}

fn config(documents: &[Node], mistakes: &mut Mistakes) -> Config {
    let mut config = Config::default();
    if let [_, second, ..] = documents {
        let place = (second.line, second.column);
        mistakes.add("", place, "unexpected second YAML document", "keep only one document");
    }
    let Some(top) = documents.first() else { return config };
    if let Some(mut fields) = (At { path: String::new(), node: top }).fields(mistakes) {
        let modules = fields
            .get("modules")
            .map(|_| fields.checked_children("modules", mistakes))
            .unwrap_or_default();
        if modules.len() > MODULES_MAX {
            mistakes.add(
                "modules",
                top.place_of("modules"),
                format!("{} modules", modules.len()),
                format!("expected at most {MODULES_MAX}"),
            );
        }
        for (name, at) in modules.into_iter().take(MODULES_MAX) {
            if let Some(module) =
                at.fields(mistakes).and_then(|f| module(f, hidden(&at.node.json()), mistakes))
            {
                config.modules.insert(name, module);
            }
        }
        fields.finish(mistakes);
    }
    config
}

fn module(mut f: Fields<'_>, shown: Value, mistakes: &mut Mistakes) -> Option<Module> {
    let words =
        [("http", "http"), ("tcp", "tcp"), ("dns", "dns"), ("icmp", "icmp"), ("grpc", "grpc")];
    let word = match f.has("prober") {
        true => f.choice("prober", &words, mistakes),
        false => {
            f.required("prober", mistakes);
            None
        }
    };
    let timeout_us = f.duration("timeout", mistakes).unwrap_or(0);
    // As in blackbox_exporter, all sections are validated, including those that `prober:` does not
    // select.
    let http = section(&mut f, "http", word, mistakes, http::http);
    let tcp = section(&mut f, "tcp", word, mistakes, net::tcp);
    let dns = section(&mut f, "dns", word, mistakes, net::dns);
    let icmp = section(&mut f, "icmp", word, mistakes, net::icmp);
    let grpc = section(&mut f, "grpc", word, mistakes, net::grpc);
    if word == Some("dns") && dns.is_none() {
        mistakes.add(&f.path_of("dns.query_name"), f.place(), "is missing", "");
    }
    f.finish(mistakes);
    let prober = match word? {
        "http" => Prober::Http(Box::new(http.unwrap_or_default())),
        "tcp" => Prober::Tcp(Box::new(tcp.unwrap_or_default())),
        "dns" => Prober::Dns(Box::new(dns?)),
        "icmp" => Prober::Icmp(icmp.unwrap_or_default()),
        _ => Prober::Grpc(grpc.unwrap_or_default()),
    };
    Some(Module { timeout_us, prober, shown: Arc::new(shown) })
}

fn section<T>(
    f: &mut Fields<'_>,
    key: &'static str,
    used: Option<&str>,
    mistakes: &mut Mistakes,
    read: fn(&mut Fields<'_>, bool, &mut Mistakes) -> T,
) -> Option<T> {
    let mut fields = f.get(key)?.fields(mistakes)?;
    let section = read(&mut fields, used == Some(key), mistakes);
    fields.finish(mistakes);
    Some(section)
}

/// Returns a copy in which secret values are hidden.
fn hidden(value: &Value) -> Value {
    match value {
        Value::Object(map) => map
            .iter()
            .map(|(key, value)| {
                let secret = SECRET_KEYS.contains(&key.as_str())
                    || key.eq_ignore_ascii_case("authorization");
                (key.clone(), if secret { Value::from("<secret>") } else { hidden(value) })
            })
            .collect::<serde_json::Map<_, _>>()
            .into(),
        Value::Array(items) => items.iter().map(hidden).collect(),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests;
