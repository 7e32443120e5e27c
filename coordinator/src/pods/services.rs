//! Reads the Services that may lead to the pods that a scenario names as peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;
use probity_scenario::{FleetHost, Service, ServicePort};
use serde::Deserialize;

use super::lists::{self, Collection, ListError};

const SERVICES: Collection = Collection { group: "api/v1", plural: "services" };
const SLICES: Collection =
    Collection { group: "apis/discovery.k8s.io/v1", plural: "endpointslices" };
/// The label by which a slice of endpoints names its Service.
const OWNER_LABEL: &str = "kubernetes.io/service-name";

#[derive(Deserialize)]
struct Metadata {
    namespace: String,
    name: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Port {
    name: Option<String>,
    port: Option<u16>,
}

#[derive(Deserialize)]
struct ListedService {
    metadata: Metadata,
    spec: ServiceSpec,
}

#[derive(Deserialize)]
struct ServiceSpec {
    #[serde(default, rename = "clusterIPs")]
    addresses: Vec<String>,
    #[serde(default)]
    ports: Vec<Port>,
}

#[derive(Deserialize)]
struct Slice {
    metadata: Metadata,
    ports: Option<Vec<Port>>,
    endpoints: Option<Vec<Endpoint>>,
}

#[derive(Deserialize)]
struct Endpoint {
    addresses: Vec<String>,
    #[serde(default)]
    conditions: BTreeMap<String, Option<bool>>,
}

/// The Services of the namespaces in which such peers run. Asks nothing if there are none.
pub(crate) async fn of_peers(
    scenario: &Resource,
    fleet: &[FleetHost],
) -> Result<Vec<Service>, ListError> {
    let Some(Spec::Scenario(spec)) = &scenario.spec else { return Ok(Vec::new()) };
    let groups = probity_scenario::pod_peers(spec);
    let mut namespaces = BTreeSet::new();
    for pod in fleet.iter().flat_map(|host| host.pods.iter()) {
        if groups.iter().any(|group| group.matches(pod)) {
            namespaces.insert(pod.namespace.clone());
        }
    }
    let mut found = Vec::new();
    for namespace in namespaces {
        let server = lists::connect()?;
        let services: Vec<ListedService> = lists::list(&server, SERVICES, &namespace, "").await?;
        let slices: Vec<Slice> = lists::list(&server, SLICES, &namespace, "").await?;
        found.extend(services.into_iter().map(|service| join(service, &slices)));
    }
    Ok(found)
}

/// A slice has the numbers of the pods' ports, under the names of the Service's ports.
fn join(listed: ListedService, slices: &[Slice]) -> Service {
    let ListedService { metadata: Metadata { namespace, name, .. }, mut spec } = listed;
    // A headless Service has the address `None`.
    spec.addresses.retain(|address| address.parse::<IpAddr>().is_ok());
    let mut service = Service { namespace, name, addresses: spec.addresses, ..Service::default() };
    let name_of = |port: &Port| port.name.clone().unwrap_or_default();
    for slice in slices.iter().filter(|s| s.metadata.labels.get(OWNER_LABEL) == Some(&service.name))
    {
        for target in slice.ports.iter().flatten() {
            let own = spec.ports.iter().find(|own| name_of(own) == name_of(target));
            if let (Some(own), Some(target)) = (own.and_then(|own| own.port), target.port) {
                service.ports.insert(ServicePort { own, target });
            }
        }
        let all = slice.endpoints.iter().flatten();
        let ready = all.filter(|endpoint| endpoint.conditions.get("ready") != Some(&Some(false)));
        service.endpoints.extend(ready.flat_map(|endpoint| endpoint.addresses.clone()));
    }
    service
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn service_has_the_ports_and_the_ready_endpoints_of_its_slices() {
        let listed = json!({
            "metadata": {"namespace": "shop", "name": "api"},
            "spec": {"clusterIPs": ["10.96.0.9"], "ports": [{"port": 80, "targetPort": "http"}]},
        });
        let slice = |owner: &str, address: &str, ready: bool| {
            json!({
                "metadata": {"namespace": "shop", "name": "x", "labels": {OWNER_LABEL: owner}},
                "ports": [{"name": "", "port": 8080}],
                "endpoints": [{"addresses": [address], "conditions": {"ready": ready}}],
            })
        };
        let slices = json!([
            slice("api", "10.1.0.1", true),
            slice("api", "10.1.0.2", false),
            slice("web", "10.1.0.3", true),
            {"metadata": {"namespace": "shop", "name": "y"}, "ports": null, "endpoints": null},
        ]);
        let slices: Vec<Slice> = from_value(slices).expect("slices");

        let service = join(from_value(listed).expect("a Service"), &slices);

        assert_eq!(Vec::from_iter(service.ports), [ServicePort { own: 80, target: 8080 }]);
        assert_eq!(Vec::from_iter(service.endpoints), ["10.1.0.1"]);
    }
}
