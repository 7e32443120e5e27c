//! Reads `blackbox.yml`, the configuration of prometheus/blackbox_exporter (see its
//! CONFIGURATION.md).
//!
//! All options are known by name, and none is ignored. An error that blackbox_exporter refuses
//! makes the file invalid. Any other problem makes only its module fail: see [`Module::problems`].
//! The prober applies the options to a run.

mod client;
mod http;
mod net;
mod regexp;
mod report;
mod target;
mod values;

use std::collections::BTreeMap;
use std::sync::Arc;

use probity_input::{Node, tree};
use serde_json::Value;

use super::read::{At, Fields};
use super::{Problem, SourceFile};
use report::Report;

pub use client::{Authorization, HeaderValue, OAuth2, Proxy, ProxySource, ProxyUrl, proxy_url};
pub use http::{Body, Expression, HeaderMatch, Http, Websocket};
pub use net::{Dns, Expect, Grpc, Icmp, QueryResponse, Section, Tcp};
pub use regexp::from_go;
pub use target::{grpc_address, host_and_port, http_url};
pub use values::{Ip, Secret, Tls, duration};

/// Limit for the modules of one file.
const MODULES_MAX: usize = 10_000;
/// Keys whose values are secret, wherever they appear.
const SECRET_KEYS: [&str; 9] = [
    "password",
    "bearer_token",
    "credentials",
    "client_secret",
    "client_certificate_key",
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
    /// Its place in the file, without a message.
    pub place: Problem,
    /// Why this module cannot run. With any problem, each of its probes fails.
    pub problems: Vec<Problem>,
}

/// The type of probe that a module runs, with its options.
#[derive(Debug, Clone)]
pub enum Prober {
    /// `http`
    Http(Box<Http>),
    /// `tcp`
    Tcp(Box<Tcp>),
    /// `unix`, which has the dialogue and the TLS options of `tcp`
    Unix(Box<Tcp>),
    /// `websocket`
    Websocket(Box<Websocket>),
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
            Prober::Unix(_) => "unix",
            Prober::Websocket(_) => "websocket",
            Prober::Dns(_) => "dns",
            Prober::Icmp(_) => "icmp",
            Prober::Grpc(_) => "grpc",
        }
    }
}

/// Parses a file. The error contains all problems.
pub fn parse(file: &SourceFile) -> Result<Config, Vec<Problem>> {
    let mut report = Report::new(&file.name);
    let mut config = Config::default();
    match tree::parse(&file.text, &mut tree::Remaining::default().with_any_bytes()) {
        // blackbox_exporter reads only the first document.
        Ok(documents) => config.modules = modules(documents.first(), &mut report),
        Err(broken) => report.file.broken(broken),
    }
    if report.file.is_empty() { Ok(config) } else { Err(report.file.into_problems()) }
}

fn modules(top: Option<&Node>, r: &mut Report) -> BTreeMap<String, Module> {
    let top = top.and_then(|node| At { path: String::new(), node }.fields(&mut r.file));
    let Some(mut top) = top else { return BTreeMap::new() };
    top.get("modules");
    let entries = top.checked_children("modules", &mut r.file);
    if entries.len() > MODULES_MAX {
        r.file.add(
            "modules",
            top.node().place_of("modules"),
            format!("{} modules", entries.len()),
            format!("expected at most {MODULES_MAX}"),
        );
    }
    let mut modules = BTreeMap::new();
    for (name, at) in entries.into_iter().take(MODULES_MAX).filter(|(_, at)| !at.node.is_null()) {
        if let Some(module) = at.fields(&mut r.file).and_then(|f| module(f, r)) {
            modules.insert(name, module);
        }
    }
    top.finish(&mut r.file);
    modules
}

/// Reads the section of one type of probe.
type ReadSection = fn(&mut Fields<'_>, &mut Report) -> Prober;

const SECTIONS: [(&str, ReadSection); 7] = [
    ("http", |f, r| Prober::Http(Box::new(http::http(f, r)))),
    ("tcp", |f, r| Prober::Tcp(Box::new(net::tcp(f, r)))),
    ("dns", |f, r| Prober::Dns(Box::new(net::dns(f, r)))),
    ("icmp", |f, r| Prober::Icmp(net::icmp(f, r))),
    ("grpc", |f, r| Prober::Grpc(net::grpc(f, r))),
    ("unix", |f, r| Prober::Unix(Box::new(net::unix(f, r)))),
    ("websocket", |f, r| Prober::Websocket(Box::new(http::websocket(f, r)))),
];

fn module(mut f: Fields<'_>, r: &mut Report) -> Option<Module> {
    let word = if f.has("prober") {
        f.choice("prober", &SECTIONS.map(|(word, _)| (word, word)), &mut r.file)
    } else {
        f.required("prober", &mut r.file);
        None
    };
    let timeout_us = f.get("timeout").and_then(|at| at.parsed(&mut r.file, values::duration));
    let shown = Arc::new(hidden(&f.node().json()));
    let empty = Node::new(probity_input::Value::Mapping(Vec::new()), f.place());
    let place = r.place_of(&At { path: f.path.clone(), node: f.node() });
    let mut selected = None;
    // As in blackbox_exporter, all sections are validated, including those that `prober:` does not
    // select.
    for (key, read) in SECTIONS {
        let is_selected = word == Some(key);
        let default = is_selected.then(|| At { path: f.path_of(key), node: &empty });
        let section = f.get(key).or(default).and_then(|at| at.fields(&mut r.file));
        let Some(mut section) = section else { continue };
        let prober = read(&mut section, r);
        section.finish(&mut r.file);
        let problems = r.take_module_problems();
        if is_selected {
            selected = Some((prober, problems));
        }
    }
    f.finish(&mut r.file);
    let (prober, problems) = selected?;
    Some(Module { timeout_us: timeout_us.unwrap_or(0), prober, shown, place, problems })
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
