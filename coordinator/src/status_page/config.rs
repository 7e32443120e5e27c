//! `statusPage` in `coordinator.yaml`: which services are public, and by which names.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use jiff::tz::TimeZone;
use probity_proto::names::Name;
use probity_rpc::config::{ListenAddress, WebUrl};
use probity_rpc::config_object;

/// Maximum number of probes in all services together. The limit exists because rendering the page
/// reads 90 days of history for each probe.
const PROBES_MAX: usize = 100;

/// The settings of the status page.
#[derive(Debug, Clone)]
pub struct StatusPageConfig {
    pub(crate) listen: SocketAddr,
    pub(super) title: String,
    pub(super) home_url: String,
    pub(crate) zone: TimeZone,
    pub(super) regions: BTreeMap<String, String>,
    pub(super) services: Vec<ServiceConfig>,
}

config_object! {
    /// `statusPage` in `coordinator.yaml`.
    pub(crate) struct StatusPageFile {
        /// Address of the page.
        /// It serves plain HTTP without a login, for a proxy or a CDN.
        listen: ListenAddress,
        /// Title of the page, such as the name of your site or product.
        title: String,
        /// URL to which the title links.
        home_url: Option<WebUrl>,
        /// Time zone of the page.
        time_zone: String = "UTC",
        /// Public names of zones, as `ZONE: NAME`.
        /// The page does not name other zones.
        regions: BTreeMap<String, String> = "{}",
        /// Services on the page, in this order.
        services: Vec<ServiceConfig>,
    }
}

config_object! {
    pub(super) struct ServiceConfig {
        /// Name by which users know the service.
        pub(super) name: String,
        /// Probes that must be up, as `NAMESPACE/NAME`.
        probes: Vec<String>,
        /// Headline of the page while only this service is down.
        pub(super) when_down: Option<String>,
    }
}

impl ServiceConfig {
    /// The namespace and the name of each probe.
    pub(super) fn probes(&self) -> impl Iterator<Item = (&str, &str)> {
        self.probes.iter().filter_map(|probe| probe.split_once('/'))
    }
}

impl StatusPageConfig {
    /// The name of the first service that has this probe.
    pub(crate) fn service_of(&self, namespace: &str, probe: &str) -> Option<&str> {
        let has_it = |service: &&ServiceConfig| service.probes().any(|p| p == (namespace, probe));
        self.services.iter().find(has_it).map(|service| service.name.as_str())
    }
}

impl StatusPageFile {
    /// Validates the file. Every mistake is added to `problems`.
    pub(crate) fn checked(self, problems: &mut Vec<String>) -> StatusPageConfig {
        let StatusPageFile { listen, title, home_url, time_zone, regions, services } = self;
        let zone = TimeZone::get(&time_zone).unwrap_or_else(|_| {
            problems.push(format!(
                "statusPage.timeZone: unknown zone {time_zone:?}: expected a name such as \
                 Europe/Berlin"
            ));
            TimeZone::UTC
        });
        let probes: Vec<&String> = services.iter().flat_map(|service| &service.probes).collect();
        let has_empty = services.iter().any(|service| service.probes.is_empty());
        if has_empty || !(1..=PROBES_MAX).contains(&probes.len()) {
            problems.push(format!(
                "statusPage.services: expected a probe for each service, and 1 to {PROBES_MAX} \
                 probes in all"
            ));
        }
        for probe in probes {
            let (namespace, name) = probe.split_once('/').unwrap_or_default();
            if Name::parse(namespace).is_err() || Name::parse(name).is_err() {
                problems.push(format!(
                    "statusPage.services: invalid probe {probe:?}: expected NAMESPACE/NAME"
                ));
            }
        }
        let home_url = home_url.map(|url| url.0).unwrap_or_default();
        StatusPageConfig { listen: listen.0, title, home_url, zone, regions, services }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_mistakes_are_reported() {
        let text = "{listen: '127.0.0.1:1', title: Shop, timeZone: Mars, services: [{name: A, \
                    probes: [web, shop/web]}, {name: B, probes: []}]}";
        let mut problems = Vec::new();
        probity_rpc::yaml::parse::<StatusPageFile>(text).expect("valid").checked(&mut problems);
        assert_eq!(problems.len(), 3, "{problems:?}");
        for (problem, part) in problems.iter().zip(["\"Mars\"", "each service", "\"web\""]) {
            assert!(problem.contains(part), "{problem}");
        }
    }
}
