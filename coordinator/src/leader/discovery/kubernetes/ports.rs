//! Decides which ports of a Service are targets, and how a prober reaches each.
//!
//! The name of a headless Service resolves to its pods, so a prober must connect to `targetPort`.
//! If that is a name, the Service's EndpointSlices have its number.

use std::collections::BTreeMap;

use probity_proto::probe_kind::PortProtocol;
use probity_proto::v1::ProbeSpec;
use serde_json::Value;

/// The choice of ports for one probe.
#[derive(Default)]
pub(super) struct Ports {
    protocol: Option<&'static str>,
    wanted: Vec<String>,
    /// The numbers of named target ports, by namespace, Service and name of the Service's port.
    named: BTreeMap<[String; 3], Option<u64>>,
}

impl Ports {
    pub(super) fn new(spec: &ProbeSpec, wanted: &[String]) -> Ports {
        Ports { protocol: protocol(spec), wanted: wanted.to_vec(), ..Ports::default() }
    }

    /// Whether both the probe and the Service's annotation select a port.
    pub(super) fn selects(&self, service: &Value, port: &Value) -> bool {
        let number = port["port"].to_string();
        let is_it = |word: &str| word.trim() == number || port["name"] == word.trim();
        self.protocol.is_none_or(|wanted| port["protocol"].as_str().unwrap_or("TCP") == wanted)
            && (self.wanted.is_empty() || self.wanted.iter().any(|word| is_it(word)))
            && annotation(service, "probity.dev/port").is_none_or(|all| all.split(',').any(is_it))
    }

    /// The port of a headless Service's pods, if it is known. Remembers a name to look up.
    pub(super) fn of_pods(&mut self, service: &Value, port: &Value) -> Option<u64> {
        if service["spec"]["clusterIP"] != "None" {
            return None;
        }
        if !port["targetPort"].is_string() {
            return port["targetPort"].as_u64();
        }
        *self.named.entry(key(service, &service["metadata"]["name"], port)).or_default()
    }

    pub(super) fn needs_slices(&self) -> bool {
        !self.named.is_empty()
    }

    /// Takes the numbers of the remembered names from an EndpointSlice.
    pub(super) fn add_slice(&mut self, slice: &Value) {
        let service = &slice["metadata"]["labels"]["kubernetes.io/service-name"];
        for port in slice["ports"].as_array().into_iter().flatten() {
            if let Some(number) = self.named.get_mut(&key(slice, service, port)) {
                // Pods can differ during a rollout. The choice must not depend on their order.
                *number = port["port"].as_u64().max(*number);
            }
        }
    }
}

fn key(object: &Value, service: &Value, port: &Value) -> [String; 3] {
    [&object["metadata"]["namespace"], service, &port["name"]]
        .map(|part| part.as_str().unwrap_or_default().to_owned())
}

/// The protocol that a probe speaks to its targets, if it connects to their ports.
fn protocol(spec: &ProbeSpec) -> Option<&'static str> {
    match spec.kind.as_ref()?.kind.as_ref()?.description().port_protocol()? {
        PortProtocol::Tcp => Some("TCP"),
        PortProtocol::Udp => Some("UDP"),
    }
}

fn annotation<'v>(service: &'v Value, name: &str) -> Option<&'v str> {
    service["metadata"]["annotations"][name].as_str()
}

/// The scheme of a port's URL. Like [`path`], it cannot lead a probe to another host.
pub(super) fn scheme(service: &Value, port: &Value) -> &'static str {
    let is_secure = match annotation(service, "probity.dev/scheme").or(port["appProtocol"].as_str())
    {
        Some(scheme) => scheme.eq_ignore_ascii_case("https"),
        None => port["name"] == "https" || port["port"] == 443,
    };
    if is_secure { "https" } else { "http" }
}

/// The path of a Service's URL, which always begins with a slash.
pub(super) fn path(service: &Value) -> String {
    let path = annotation(service, "probity.dev/path").unwrap_or_default();
    format!("/{}", path.trim_start_matches('/'))
}
