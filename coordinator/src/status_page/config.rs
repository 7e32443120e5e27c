//! `statusPage` in `coordinator.yaml`: which services are public, and by which names.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::Arc;

use jiff::tz::TimeZone;
use probity_core::{State, resource_key};
use probity_proto::ResourceKind;
use probity_proto::names::Name;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{PublicService, StatusPageSpec};
use probity_resources::{
    Parsed, STATUS_PAGE_ORIGINS_MAX, STATUS_PAGE_PROBES_MAX, logo_url, web_color, web_origin,
};
use probity_rpc::config::{ListenAddress, WebUrl, listen_address};
use probity_rpc::config_object;

const ZONE_HINT: &str = "expected a name such as Europe/Berlin";

/// The settings of the status page.
#[derive(Debug, Clone)]
pub struct StatusPageConfig {
    pub(crate) listen: SocketAddr,
    pub(crate) source: Arc<Source>,
}

/// Where the content of a page is defined.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    Resource { namespace: String, name: String },
    Configuration(Page),
}

/// What the page shows. Its services name their probes as `NAMESPACE/NAME`.
#[derive(Debug, Clone)]
pub(crate) struct Page(pub(super) StatusPageSpec);

config_object! {
    /// `statusPage` in `coordinator.yaml`.
    pub(crate) struct StatusPageFile {
        /// Address of the page.
        /// It serves plain HTTP without a login, for a proxy or a CDN.
        listen: ListenAddress,
        /// StatusPage to serve, as `NAMESPACE/NAME`.
        /// It replaces all other keys except `listen`.
        resource: Option<String>,
        /// Title of the page, such as the name of your site or product.
        title: Option<String>,
        /// URL to which the title links.
        home_url: Option<WebUrl>,
        /// Image beside the title: an `https://` URL, or a `data:image/` URL of up to 32 KiB.
        logo: Option<String>,
        /// Colour of the band at the top, such as `'#0a66c2'`.
        color: Option<String>,
        /// Time zone of the page.
        time_zone: String = "UTC",
        /// Public names of zones, as `ZONE: NAME`.
        /// The page does not name other zones.
        regions: BTreeMap<String, String> = "{}",
        /// Shows the uptime of each service in the last 90 days, as a percentage.
        show_uptime: bool = "false",
        /// Sites that may show the page in a frame, such as `https://shop.example.com`, or `*`.
        frame_origins: Vec<String> = "[]",
        /// Sites whose scripts may read the page and its JSON (CORS), or `*`.
        cors_origins: Vec<String> = "[]",
        /// Services on the page, in this order.
        services: Vec<ServiceConfig> = "[]",
    }
}

config_object! {
    struct ServiceConfig {
        /// Name by which users know the service.
        name: String,
        /// Probes that must be up, as `NAMESPACE/NAME`.
        probes: Vec<String>,
        /// The key of one target of these probes, if the service consists of only that target.
        target: Option<String>,
        /// Heading above the service. Services with the same section are grouped.
        section: Option<String>,
        /// Headline of the page while only this service is down.
        when_down: Option<String>,
    }
}

/// The namespace and the name of each probe of a service of a [`Page`].
pub(super) fn probes(service: &PublicService) -> impl Iterator<Item = (&str, &str)> {
    service.probes.iter().filter_map(|probe| probe.split_once('/'))
}

impl Page {
    /// The name of the first service that has this probe. No probe stands for the whole page, but
    /// only in a namespace that has all its probes.
    pub(super) fn service_of(&self, namespace: &str, probe: &str) -> Option<&str> {
        if probe.is_empty() && self.0.services.iter().flat_map(probes).all(|p| p.0 == namespace) {
            return Some(&self.0.title);
        }
        let has_it = |service: &&PublicService| probes(service).any(|p| p == (namespace, probe));
        let first =
            self.0.services.iter().filter(has_it).min_by_key(|one| !one.target.is_empty())?;
        // News belong to a probe, and must not stand under the name of its wrong target.
        Some(if first.target.is_empty() { &first.name } else { &self.0.title })
    }
}

/// The value of `up --status-page`: a StatusPage, and its public address.
#[derive(Debug, Clone)]
pub struct StatusPageFlag {
    /// As `NAMESPACE/NAME`.
    resource: String,
    listen: SocketAddr,
}

impl FromStr for StatusPageFlag {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<StatusPageFlag, &'static str> {
        const EXPECTED: &str = "expected [NAMESPACE/]NAME=IP:PORT, such as public=0.0.0.0:7610";
        let (name, address) = text.split_once('=').ok_or(EXPECTED)?;
        let resource = if name.contains('/') { name.to_owned() } else { format!("default/{name}") };
        split_name(&resource).ok_or(EXPECTED)?;
        let listen = listen_address(address).filter(|address| address.port() != 0);
        Ok(StatusPageFlag { resource, listen: listen.ok_or(EXPECTED)? })
    }
}

impl StatusPageFlag {
    /// The value of `statusPage` that means the same.
    pub(crate) fn setting(&self) -> serde_json::Value {
        serde_json::json!({"listen": self.listen.to_string(), "resource": self.resource})
    }
}

impl StatusPageConfig {
    /// The address at which a browser on this host finds the page.
    pub fn url(&self) -> String {
        match self.listen.ip().is_unspecified() {
            true => format!("http://localhost:{}", self.listen.port()),
            false => format!("http://{}", self.listen),
        }
    }

    /// The settings without the address, which belongs to one host.
    pub(crate) fn content(&self) -> &dyn std::fmt::Debug {
        &self.source
    }

    /// The key of the StatusPage that is served, unless the configuration describes the page.
    pub(crate) fn served_key(&self) -> Option<probity_core::Key> {
        let Source::Resource { namespace, name } = &*self.source else { return None };
        Some(resource_key(ResourceKind::StatusPage.name(), namespace, name))
    }
}

impl Source {
    /// Returns what the page shows, or `None` if its resource does not exist.
    pub(super) fn page(&self, state: &State) -> Option<Page> {
        let (namespace, name) = match self {
            Source::Configuration(page) => return Some(page.clone()),
            Source::Resource { namespace, name } => (namespace, name),
        };
        let key = resource_key(ResourceKind::StatusPage.name(), namespace, name);
        let Some(Spec::StatusPage(mut spec)) = state.resources.get(&key)?.spec.clone() else {
            return None;
        };
        for probe in spec.services.iter_mut().flat_map(|service| &mut service.probes) {
            *probe = format!("{namespace}/{probe}");
        }
        Some(Page(spec))
    }
}

/// Splits `NAMESPACE/NAME`, if both are valid names.
fn split_name(text: &str) -> Option<(&str, &str)> {
    let is_valid = |name: &str| Name::parse(name).is_ok();
    text.split_once('/').filter(|(namespace, name)| is_valid(namespace) && is_valid(name))
}

impl StatusPageFile {
    /// Validates the file. Every mistake is added to `problems`.
    pub(crate) fn checked(self, problems: &mut Vec<String>) -> StatusPageConfig {
        let service = |ServiceConfig { name, probes, target, section, when_down }| PublicService {
            name,
            probes,
            target: target.unwrap_or_default(),
            section: section.unwrap_or_default(),
            when_down: when_down.unwrap_or_default(),
        };
        let has_title = self.title.is_some();
        let looks = [
            ("logo", self.logo.as_deref().map(logo_url)),
            ("color", self.color.as_deref().map(web_color)),
        ];
        let [logo, color] = looks.map(|(key, read)| match read.transpose() {
            Ok(value) => value.unwrap_or_default(),
            Err(why) => {
                problems.push(format!("statusPage.{key}: {why}"));
                String::new()
            }
        });
        let spec = StatusPageSpec {
            logo,
            color,
            title: self.title.unwrap_or_default(),
            home_url: self.home_url.map(|url| url.0).unwrap_or_default(),
            time_zone: self.time_zone,
            regions: self.regions,
            services: self.services.into_iter().map(service).collect(),
            show_uptime: self.show_uptime,
            frame_origins: checked_origins("frameOrigins", &self.frame_origins, problems),
            cors_origins: checked_origins("corsOrigins", &self.cors_origins, problems),
        };
        let source = match self.resource {
            Some(resource) => checked_resource(&resource, &spec, problems),
            None if !has_title => {
                problems.push("statusPage: expected resource, or title and services".to_owned());
                Source::Configuration(Page(spec))
            }
            None => checked_services(spec, problems),
        };
        StatusPageConfig { listen: self.listen.0, source: Arc::new(source) }
    }
}

fn checked_origins(key: &str, texts: &[String], problems: &mut Vec<String>) -> Vec<String> {
    if texts.len() > STATUS_PAGE_ORIGINS_MAX {
        problems
            .push(format!("statusPage.{key}: expected at most {STATUS_PAGE_ORIGINS_MAX} origins"));
    }
    let mut origins = Vec::new();
    for text in texts {
        match web_origin(text) {
            Ok(origin) => origins.push(origin),
            Err(why) => problems.push(format!("statusPage.{key}: {why}")),
        }
    }
    origins
}

fn checked_resource(resource: &str, others: &StatusPageSpec, problems: &mut Vec<String>) -> Source {
    if *others != (StatusPageSpec { time_zone: "UTC".to_owned(), ..StatusPageSpec::default() }) {
        problems.push(format!(
            "statusPage: with resource, only listen can be set: move the other keys into the \
             StatusPage {resource:?}"
        ));
    }
    let (namespace, name) = split_name(resource).unwrap_or_else(|| {
        problems.push(format!(
            "statusPage.resource: invalid name {resource:?}: expected NAMESPACE/NAME"
        ));
        ("", "")
    });
    Source::Resource { namespace: namespace.to_owned(), name: name.to_owned() }
}

fn checked_services(spec: StatusPageSpec, problems: &mut Vec<String>) -> Source {
    if TimeZone::get(&spec.time_zone).is_err() {
        problems
            .push(format!("statusPage.timeZone: unknown zone {:?}: {ZONE_HINT}", spec.time_zone));
    }
    let probes: Vec<&String> = spec.services.iter().flat_map(|service| &service.probes).collect();
    let has_empty = spec.services.iter().any(|service| service.probes.is_empty());
    if has_empty || !(1..=STATUS_PAGE_PROBES_MAX).contains(&probes.len()) {
        problems.push(format!(
            "statusPage.services: expected a probe for each service, and 1 to \
             {STATUS_PAGE_PROBES_MAX} probes in all"
        ));
    }
    for probe in probes.into_iter().filter(|probe| split_name(probe).is_none()) {
        problems
            .push(format!("statusPage.services: invalid probe {probe:?}: expected NAMESPACE/NAME"));
    }
    Source::Configuration(Page(spec))
}

/// Adds a problem to `parsed` for each StatusPage whose time zone this host does not know.
pub fn check_time_zones(parsed: &mut Parsed) {
    for resource in &parsed.resources {
        if let Some(Spec::StatusPage(page)) = &resource.resource.spec
            && TimeZone::get(&page.time_zone).is_err()
        {
            let message = format!("unknown time zone {:?}", page.time_zone);
            parsed.problems.push(resource.problem("spec.timeZone", message, ZONE_HINT));
        }
    }
}

#[cfg(test)]
mod tests {
    use probity_core::admission;
    use probity_resources::SourceFile;

    use super::*;

    fn checked(keys: &str) -> (StatusPageConfig, Vec<String>) {
        let (text, mut problems) = (format!("{{listen: '127.0.0.1:1', {keys}}}"), Vec::new());
        let file = probity_rpc::yaml::parse::<StatusPageFile>(&text).expect("valid");
        (file.checked(&mut problems), problems)
    }

    fn parsed(spec: &str) -> Parsed {
        let text = format!(
            "{{apiVersion: probity/v1, kind: StatusPage, metadata: {{name: public}}, spec: \
             {{title: Shop, {spec}}}}}"
        );
        let mut parsed = probity_resources::parse(&[SourceFile { name: "a".into(), text }], "shop");
        check_time_zones(&mut parsed);
        parsed
    }

    #[test]
    fn all_mistakes_are_reported() {
        let services = "title: Shop, timeZone: Mars, services: [{name: A, probes: [web, \
                        shop/web]}, {name: B, probes: []}]";
        for (keys, parts) in [
            (services, &["\"Mars\"", "each service", "\"web\""][..]),
            ("resource: public, title: Shop", &["only listen", "NAMESPACE/NAME"]),
            ("showUptime: true", &["expected resource, or title"]),
            ("resource: shop/public", &[]),
            ("logo: logo.png, color: red", &["invalid logo", "invalid colour", "or title"]),
            ("corsOrigins: [shop.example]", &["corsOrigins: invalid origin", "or title"]),
        ] {
            let (_, problems) = checked(keys);
            assert_eq!(problems.len(), parts.len(), "{problems:?}");
            for (problem, part) in problems.iter().zip(parts) {
                assert!(problem.contains(part), "{problem}");
            }
        }
    }

    #[test]
    fn flag_names_one_page_and_one_address() {
        let resource = |text: &str| text.parse().ok().map(|flag: StatusPageFlag| flag.resource);

        assert_eq!(resource("public=0.0.0.0:1").as_deref(), Some("default/public"));
        assert_eq!(resource("shop/a=[::1]:1").as_deref(), Some("shop/a"));
        for text in ["public", "=0.0.0.0:1", "*=0.0.0.0:1", "a/b/c=0.0.0.0:1", "a=0.0.0.0:0"] {
            assert_eq!(resource(text), None, "{text}");
        }
    }

    #[test]
    fn mistakes_in_a_resource_are_reported() {
        let service = "{name: A, probes: [web]}";
        for (spec, part) in [
            (format!("timeZone: Mars, services: [{service}]"), "unknown time zone \"Mars\""),
            (format!("services: [{service}, {service}]"), "two services are named \"A\""),
            (format!("homeUrl: 'javascript:a()', services: [{service}]"), "invalid URL"),
            (format!("frameOrigins: ['https://a/b'], services: [{service}]"), "invalid origin"),
            (format!("frameOrigins: ['https://a;b'], services: [{service}]"), "invalid origin"),
            (format!("corsOrigins: ['https://*.a'], services: [{service}]"), "invalid origin"),
            (format!("logo: 'https://a;b/c', services: [{service}]"), "invalid logo"),
            (format!("logo: 'data:text/html,a', services: [{service}]"), "invalid logo"),
            (format!("color: '#12;', services: [{service}]"), "invalid colour"),
            ("services: [{name: A, probes: [other/web]}]".to_owned(), "other/web"),
        ] {
            let problems = parsed(&spec).problems;
            assert!(problems.len() == 1 && problems[0].to_string().contains(part), "{problems:?}");
        }
    }

    #[test]
    fn only_the_named_resource_is_served_and_its_probes_must_exist() {
        let page = parsed("services: [{name: A, probes: [web]}]").resources.remove(0).resource;
        let mut state = State::default();

        let problems = admission::problems(&state, std::slice::from_ref(&page), &[]);
        state.resources.put(page);

        assert_eq!(problems[0].path, "spec.services[0].probes[0]");
        assert_eq!(problems[0].message, "no Probe \"web\" is defined");
        let served = checked("resource: shop/public").0.source.page(&state).expect("a page");
        assert_eq!(served.service_of("shop", "web"), Some("A"));
        assert_eq!(served.service_of("shop", ""), Some("Shop"));
        assert_eq!(served.service_of("other", ""), None);
        assert!(checked("resource: other/public").0.source.page(&state).is_none());
    }
}
