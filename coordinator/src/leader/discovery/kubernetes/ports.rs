//! Decides which ports of a Service are targets, and how a prober reaches each.
//!
//! The name of a headless Service resolves to its pods, so a prober must connect to `targetPort`.
//! If that is a name, the Service's EndpointSlices have its number. Without pods they do not, so
//! the target keeps its last port: a new key would end its alert during the outage.

use std::collections::BTreeMap;

use probity_proto::probe_kind::PortProtocol;
use probity_proto::v1::{Discovery, ProbeSpec, Target};
use probity_resources::discovery::{ADDRESS, Found, target_of};
use serde_json::Value;

/// The choice of ports for one probe.
#[derive(Default)]
pub(super) struct Ports {
    protocol: Option<&'static str>,
    wanted: Vec<String>,
    /// The numbers of named target ports, by namespace, Service and name of the Service's port.
    named: BTreeMap<[String; 3], Option<u64>>,
    discovery: Discovery,
    /// The current targets with their ports, by host.
    known: BTreeMap<String, Vec<(u64, Target)>>,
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

    /// Notes the current targets of the probe, for [`Ports::recall`].
    pub(super) fn remember(&mut self, spec: &ProbeSpec, targets: &[Target]) {
        self.discovery = spec.discovery.as_deref().cloned().unwrap_or_default();
        for target in targets {
            if let Some((host, port)) = target.address.rsplit_once(':')
                && let Ok(port) = port.parse::<u64>()
            {
                self.known.entry(host.to_owned()).or_default().push((port, target.clone()));
            }
        }
    }

    /// Takes the port of a headless Service with which these labels give a current target.
    pub(super) fn recall(
        &mut self,
        service: &Value,
        host: &str,
        labels: [&Found; 2],
    ) -> Option<u64> {
        if service["spec"]["clusterIP"] != "None" || !self.known.contains_key(host) {
            return None;
        }
        let mut taken = Vec::new();
        for port in service["spec"]["ports"].as_array()? {
            if self.selects(service, port) {
                taken.extend(self.of_pods(service, port));
            }
        }
        let mut labels: Found = labels.into_iter().flat_map(Found::clone).collect();
        let known = self.known.get_mut(host)?;
        let place = known.iter().position(|(port, target)| {
            labels.insert(ADDRESS.to_owned(), target.address.clone());
            !taken.contains(port)
                && target_of(&self.discovery, &labels).is_ok_and(|new| new == *target)
        })?;
        Some(known.remove(place).0)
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
