//! Converts a module of a `blackbox.yml` to a Probe, and notes the options that it cannot convert.

mod http;

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::secret_refs::is_credential_name;
use probity_proto::{ResourceKind, units};
use serde_json::{Map, Value, json};

use crate::blackbox::{
    Dns, Expect, Grpc, Ip, Module, Prober, QueryResponse, Secret, Section, Tcp, Tls, Websocket,
    grpc_address, http_url,
};

/// Reads the `ca_file` at a path. The caller supplies it, because this crate opens no file.
pub type ReadCa = fn(&str) -> std::io::Result<String>;

/// Converts the name of a module to a unique resource name: lower case, with hyphens.
pub fn resource_name(module: &str, taken: &mut BTreeSet<String>) -> String {
    let plain: String = module
        .to_lowercase()
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
        .take(50)
        .collect();
    let plain = plain.trim_matches('-');
    let plain = if plain.is_empty() { "module" } else { plain };
    let name = (1..)
        .map(|n| if n == 1 { plain.to_owned() } else { format!("{plain}-{n}") })
        .find(|name| !taken.contains(name))
        .unwrap_or_default();
    taken.insert(name.clone());
    name
}

/// The conversion of one module.
#[derive(Debug)]
pub struct Import {
    name: String,
    /// What is left out, or behaves differently.
    pub notes: Vec<String>,
    read_ca: ReadCa,
}

impl Import {
    /// Begins the Probe with this name.
    pub fn new(name: String, read_ca: ReadCa) -> Import {
        Import { name, notes: Vec::new(), read_ca }
    }

    fn note(&mut self, text: impl Into<String>) {
        self.notes.push(text.into());
    }

    /// Returns `None` if no Probe can stand for the module.
    pub fn probe(&mut self, module: &Module, targets: &[&str], interval_us: u64) -> Option<Value> {
        if let Some(problem) = module.problems.first() {
            self.note(format!("not converted: {problem}"));
            return None;
        }
        let mut spec = Map::new();
        spec.insert("interval".to_owned(), units::format_duration(interval_us).into());
        let own_us = if module.timeout_us == 0 { 10_000_000 } else { module.timeout_us };
        if module.timeout_us > interval_us {
            let [own, cut] = [own_us, interval_us].map(units::format_duration);
            self.note(format!("timeout {own} became {cut}, the interval: use --interval {own}"));
        }
        spec.insert("timeout".to_owned(), units::format_duration(own_us.min(interval_us)).into());
        let (key, options, ip, source) = match &module.prober {
            Prober::Http(http) => ("http", self.http(http), http.ip, ""),
            Prober::Tcp(tcp) => ("tcp", self.tcp(tcp)?, tcp.ip, tcp.source_address.as_str()),
            Prober::Websocket(socket) => ("websocket", self.websocket(socket)?, socket.ip, ""),
            Prober::Unix(_) => {
                self.note("not converted: a Probe cannot use a Unix socket");
                return None;
            }
            Prober::Dns(dns) => ("dns", self.dns(dns), dns.ip, dns.source_address.as_str()),
            Prober::Icmp(icmp) => {
                let payload_bytes = icmp.payload_bytes.clamp(16, 9_000);
                if ![0, payload_bytes].contains(&icmp.payload_bytes) {
                    self.note(format!(
                        "payload_size {} became {payload_bytes}",
                        icmp.payload_bytes
                    ));
                }
                let options = json!({
                    "ttl": icmp.ttl,
                    "payloadSize": payload_bytes,
                    "dontFragment": icmp.dont_fragment,
                });
                ("icmp", options, icmp.ip, icmp.source_address.as_str())
            }
            Prober::Grpc(grpc) => ("grpc", self.grpc(grpc), grpc.ip, ""),
        };
        spec.insert("family".to_owned(), family(ip, !source.is_empty()).into());
        if !source.is_empty() {
            spec.insert("source".to_owned(), json!({"address": source}));
        }
        if targets.is_empty() {
            self.note(
                "no target was given (--target): replace target.invalid by the targets in \
                prometheus.yml",
            );
        }
        let addresses = addresses(&module.prober, targets);
        spec.insert("targets".to_owned(), json!({"static": addresses}));
        spec.insert(key.to_owned(), options);
        Some(json!({
            "apiVersion": ResourceKind::Probe.api_version(),
            "kind": ResourceKind::Probe.name(),
            "metadata": {"name": self.name, "labels": {"imported-from": "blackbox"}},
            "spec": spec,
        }))
    }

    /// Returns a reference to a new secret, and notes how to create the secret.
    fn secret(&mut self, what: &str, secret: &Secret) -> Value {
        let name = format!("{}-{what}", self.name);
        let from = match secret {
            Secret::Given(_) => "the value of the module".to_owned(),
            Secret::File(path) => format!("the content of {path}"),
        };
        self.note(format!(
            "secret {name}: put {from} into a file of that name in the probers' secretsDir"
        ));
        json!({"secretRef": name})
    }

    fn tls(&mut self, tls: &Tls) -> Value {
        let mut found = Map::new();
        if tls.insecure_skip_verify {
            found.insert("skipVerify".to_owned(), true.into());
        }
        for (key, value) in [
            ("serverName", tls.server_name.as_str()),
            ("minVersion", tls.min_version),
            ("maxVersion", tls.max_version),
        ] {
            if !value.is_empty() {
                found.insert(key.to_owned(), value.into());
            }
        }
        if let (Some(cert), Some(key)) = (&tls.cert, &tls.key) {
            found.insert("clientCertificate".to_owned(), self.secret("client-certificate", cert));
            found.insert("clientKey".to_owned(), self.secret("client-key", key));
        }
        match &tls.ca {
            Some(Secret::Given(pem)) => drop(found.insert("ca".to_owned(), pem.as_str().into())),
            Some(Secret::File(path)) => match (self.read_ca)(path) {
                Ok(pem) => drop(found.insert("ca".to_owned(), pem.into())),
                Err(e) => self.note(format!(
                    "not converted: tls_config.ca_file {path:?} cannot be read: {}",
                    e.kind()
                )),
            },
            None => {}
        }
        Value::Object(found)
    }

    fn dns(&mut self, dns: &Dns) -> Value {
        let transport = match (dns.dns_over_tls, dns.tcp) {
            (true, _) => "tls",
            (_, true) => "tcp",
            _ => "udp",
        };
        // blackbox_exporter does not use EDNS.
        let mut found = json!({
            "name": dns.query_name,
            "type": dns.query_type,
            "transport": transport,
            "class": dns.query_class.to_string(),
            "edns": "none",
        });
        if dns.dns_over_tls {
            found["tls"] = self.tls(&dns.tls_config);
        }
        if !dns.recursion_desired {
            found["recursion"] = false.into();
        }
        if [&dns.answer, &dns.authority, &dns.additional]
            .iter()
            .any(|s| format!("{s:?}") != format!("{:?}", Section::default()))
        {
            self.note(
                "not converted: validate_*_rrs, which match whole records \
                (dns.expect.answer.matches only matches their data)",
            );
        }
        // blackbox_exporter accepts an answer without records.
        found["expect"] = json!({"answer": {"minCount": 0}});
        if !dns.valid_rcodes.is_empty() {
            found["expect"]["rcodes"] = json!(dns.valid_rcodes);
        }
        found
    }

    fn grpc(&mut self, grpc: &Grpc) -> Value {
        let mut found = json!({"service": grpc.service});
        if grpc.tls {
            found["tls"] = self.tls(&grpc.tls_config);
        }
        let mut metadata = Map::new();
        for (name, value) in &grpc.metadata {
            if is_credential_name(name) {
                self.note(format!("not converted: metadata {name:?}, which may be a secret"));
            } else {
                metadata.insert(name.clone(), value.as_str().into());
            }
        }
        if !metadata.is_empty() {
            found["metadata"] = metadata.into();
        }
        found
    }

    /// Returns the `expect` and the `send` of each step, unless the dialogue is binary.
    fn texts<'q>(&mut self, steps: &'q [QueryResponse]) -> Option<Vec<(&'q str, &'q str)>> {
        let texts = |step: &'q QueryResponse| {
            let expect = match &step.expect {
                Some(Expect::Line(pattern)) => pattern.as_str(),
                Some(Expect::Bytes(_)) => return None,
                None => "",
            };
            Some((expect, str::from_utf8(&step.send).ok()?))
        };
        let all: Option<Vec<_>> = steps.iter().map(texts).collect();
        if all.is_none() {
            self.note("not converted: query_response with expect_bytes or binary data");
        }
        all
    }

    fn tcp(&mut self, tcp: &Tcp) -> Option<Value> {
        let texts = self.texts(&tcp.query_response)?;
        let mut found = json!({});
        if tcp.tls || tcp.query_response.iter().any(|q| q.starttls) {
            found["tls"] = self.tls(&tcp.tls_config);
        }
        if tcp.query_response.iter().any(|q| !q.labels.is_empty()) {
            self.note("not converted: labels of probe_expect_info");
        }
        let line = |(step, (expect, send)): (&QueryResponse, (&str, &str))| {
            let fields = [("expect", expect), ("send", send)].into_iter();
            let fields = fields.filter(|(_, text)| !text.is_empty());
            let fields = fields.map(|(key, text)| (key.to_owned(), text.into()));
            fields.chain(step.starttls.then(|| ("startTls".to_owned(), true.into()))).collect()
        };
        let mut lines: Vec<Map<_, _>> = tcp.query_response.iter().zip(texts).map(line).collect();
        lines.retain(|line| !line.is_empty());
        if !lines.is_empty() {
            found["lines"] = lines.into();
        }
        Some(found)
    }

    fn websocket(&mut self, socket: &Websocket) -> Option<Value> {
        let texts = self.texts(&socket.query_response)?;
        if texts.iter().any(|(expect, _)| !expect.is_empty()) {
            self.note("expect skips messages that do not match, and send gets no capture groups");
        }
        let mut found = json!({});
        self.http_headers(&BTreeMap::new(), &socket.headers, &mut found);
        if socket.authorization.is_some() {
            self.note("not converted: the credentials in http_config (use secretHeaders)");
        }
        if socket.tls != Tls::default() {
            found["tls"] = self.tls(&socket.tls);
        }
        let steps =
            texts.into_iter().flat_map(|(expect, send)| [("expect", expect), ("send", send)]);
        let steps = steps.filter(|(_, text)| !text.is_empty());
        found["dialogue"] = steps.map(|(key, text)| json!({key: text})).collect();
        Some(found)
    }
}

/// The targets of a probe. Without any, it gets a placeholder.
fn addresses(prober: &Prober, targets: &[&str]) -> Vec<Value> {
    let given = targets.iter().copied().map(Some).chain(targets.is_empty().then_some(None));
    given.map(|target| json!({"address": address(prober, target)})).collect()
}

pub(super) fn address(prober: &Prober, target: Option<&str>) -> String {
    let host = target.unwrap_or("target.invalid");
    match prober {
        Prober::Http(http) => http_url(host, http.enable_http3),
        Prober::Grpc(grpc) => grpc_address(host, grpc.tls),
        Prober::Tcp(_) => target.unwrap_or("target.invalid:443").to_owned(),
        Prober::Websocket(_) => target.unwrap_or("wss://target.invalid").to_owned(),
        Prober::Dns(_) | Prober::Icmp(_) | Prober::Unix(_) => host.to_owned(),
    }
}

/// The value of the probe option `family`. With a source address it is `any`, because that address
/// already determines the IP version.
fn family(ip: Ip, has_source: bool) -> &'static str {
    match (has_source, ip.v4, ip.fallback) {
        (true, ..) => "any",
        (_, true, true) => "prefer4",
        (_, true, false) => "4",
        (_, false, true) => "prefer6",
        (_, false, false) => "6",
    }
}

#[cfg(test)]
mod tests;
