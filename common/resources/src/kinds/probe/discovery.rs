//! Defines `targets:` of a probe: a static list, or a source from which the leader discovers
//! targets.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::discovery::Source;
use probity_proto::v1::receiver_auth::Auth;
use probity_proto::v1::*;
use probity_proto::{lower, names};

use super::net::{SERVERS_MAX, is_plain, resolver_server};
use super::{placement, tls};
use crate::credentials::{auth, secret};
use crate::define::*;
use crate::inventory::{TARGETS_MAX, is_label_name};
use crate::urls::{http_url, service_url};

/// Limit for the names, files, namespaces or labels in one list.
const LIST_MAX: usize = 100;

const SOURCES: [&str; 6] = ["static", "httpSD", "fileSD", "dnsSRV", "kubernetes", "probers"];

/// A source of targets, and the microseconds between two reads of it.
type Refreshed = (Source, u64);

fields! {
    struct TargetsFields {
        /// A fixed list of targets.
        r#static: Vec<Target> = fixed(0),
        /// Discovers targets over HTTP. The response has the format of Prometheus' http_sd:
        /// [{targets: [host:port], labels: {}}], in JSON or YAML.
        http_sd as "httpSD": Option<Refreshed> = object(http_sd),
        /// Discovers targets in files on every coordinator's host, in the format of Prometheus'
        /// file_sd.
        file_sd as "fileSD": Option<Refreshed> = object(file_sd),
        /// Discovers targets in DNS. Each SRV record (RFC 2782) is a target, as host:port.
        dns_srv as "dnsSRV": Option<Refreshed> = object(dns_srv),
        /// Discovers targets in Kubernetes. Needs a build with the cargo feature kubernetes.
        kubernetes: Option<Refreshed> = object(kubernetes),
        /// Makes the probe a mesh of the selected probers; {} selects all. Each of their zones
        /// pings each other zone, and each such link is a target with a key such as ams-to-lon.
        probers: Option<Selector> = placement::selector(),
        /// Template of the key that identifies a discovered target. It may contain labels that
        /// begin with __.
        key: String = string(key_template, "$(target.labels.store)").or("$(target.address)"),
        /// Labels that discovered targets keep. Other fields can refer only to these.
        labels: Option<Vec<String>> = list_of(0..=LIST_MAX, "entries", parsed(label_name, "zone"))
            .by_default("all without a leading __"),
        /// Maximum number of discovered targets. If more are found, the discovery fails and the
        /// previous targets stay.
        max: u32 = int(1..=TARGETS_MAX as u32).or("1000"),
    }
    rules [
        Rule::any_of(&SOURCES, "the source of the targets is missing"),
        Rule::at_most_one("sources of targets", &SOURCES),
        Rule::excludes("static", &["key", "labels", "max"])
            .hint("key, labels and max are for discovered targets"),
        Rule::excludes("probers", &["key", "labels", "max"])
            .hint("a link has a fixed key, and the labels from and to"),
    ]
}

/// The value of the field `targets`.
#[derive(Default)]
pub(super) struct Targets {
    pub(super) fixed: Vec<Target>,
    pub(super) discovery: Option<Discovery>,
    /// The members of a mesh.
    pub(super) probers: Option<Selector>,
}

/// The field `targets`. A list is short for `{static: LIST}`.
pub(super) fn list_or_source() -> Type<Targets> {
    either(fixed(1).map(|fixed| Targets { fixed, ..Targets::default() }), object(targets))
}

fn targets(f: TargetsFields, _: &mut ValidationErrors) -> Targets {
    let source = f.http_sd.or(f.file_sd).or(f.dns_srv).or(f.kubernetes);
    let discovery = source.map(|(source, refresh_us)| Discovery {
        source: Some(source),
        refresh_us,
        key: f.key,
        plain_labels: f.labels.is_none(),
        labels: f.labels.unwrap_or_default(),
        max: f.max,
    });
    Targets { fixed: f.r#static, discovery, probers: f.probers }
}

fn key_template(text: &str) -> Result<String, String> {
    let is_known = |name: &String| {
        name == "target.address"
            || name.strip_prefix("target.labels.").is_some_and(|l| !l.is_empty())
    };
    let references = lower::references(text);
    match references.iter().find(|name| !is_known(name)) {
        Some(name) => Err(format!(
            "$({name}) refers to nothing (a key is made of $(target.address) and \
             $(target.labels.NAME))"
        )),
        None if references.is_empty() => Err(format!(
            "{text:?} would be the same for every target (expected for example $(target.address))"
        )),
        None => Ok(text.to_owned()),
    }
}

fn label_name(text: &str) -> Result<String, String> {
    if is_label_name(text) {
        Ok(text.to_owned())
    } else {
        Err(format!("invalid label name {text:?}: expected letters, digits and _"))
    }
}

fields! {
    struct TargetFields {
        /// A URL, host or host:port. Other fields can refer to it as $(target.address).
        address: String = text_like("https://example.com/").required(),
        /// Identifies the target's check.
        key: Option<String> = text_like("store-17").by_default("the address"),
        /// Labels of the target. Other fields can refer to them as $(target.labels.NAME).
        labels: BTreeMap<String, String> = text_map(),
    }
}

/// A list of at least `count_min` targets. A text is short for `{address: TEXT}`.
fn fixed(count_min: usize) -> Type<Vec<Target>> {
    let short = text_like("https://example.com/").map(|address| Target {
        key: address.clone(),
        address,
        ..Target::default()
    });
    let long = object(|f: TargetFields, _| {
        let key = f.key.unwrap_or_else(|| f.address.clone());
        f.here.has("address").then_some(Target { key, address: f.address, labels: f.labels })
    });
    let placed = either(short, long.flatten()).then(|target, at, _| Some((target, at.locate(""))));
    list_of(count_min..=TARGETS_MAX, "targets", placed).then(|all, _, errors| {
        let mut keys = BTreeSet::new();
        for (Target { key, .. }, (path, place)) in &all {
            if let Err(message) = names::target_key(key) {
                errors.add(path, *place, message, "");
            }
            if !keys.insert(key) {
                let message = format!("target key {key:?} is given twice");
                errors.add(path, *place, message, "each target needs its own key");
            }
        }
        Some(all.into_iter().map(|(target, _)| target).collect())
    })
}

fn refresh() -> Type<u64> {
    duration_in("5s", "1d")
}

fields! {
    struct HttpSdFields {
        /// URL of the list.
        url: String = service_url(http_url, "https://inventory.example.com/targets").required(),
        /// How often the list is fetched.
        refresh: u64 = refresh().or("60s"),
        /// Authentication. The secrets are stored on the coordinators' hosts.
        auth: Option<Auth> = auth(),
        /// Additional certificate authorities, in PEM.
        ca: String = tls::ca(),
    }
}

fn http_sd(f: HttpSdFields, _: &mut ValidationErrors) -> Refreshed {
    let mut source = HttpDiscovery { url: f.url, ca_pem: f.ca, ..HttpDiscovery::default() };
    match f.auth {
        Some(Auth::BearerSecretRef(name)) => source.bearer_secret_ref = name,
        Some(Auth::Basic(basic)) => {
            source.username = basic.username;
            source.password_secret_ref = basic.password_secret_ref;
        }
        None => {}
    }
    (Source::Http(source), f.refresh)
}

fields! {
    struct FileSdFields {
        /// Names of files in the coordinators' targetsDir that end in .json, .yml or .yaml; *
        /// matches any text.
        files: Vec<String> =
            list_of(1..=LIST_MAX, "entries", string(file_name, "stores.json")).required(),
        /// How often the files are read.
        refresh: u64 = refresh().or("10s"),
    }
}

fn file_sd(f: FileSdFields, _: &mut ValidationErrors) -> Refreshed {
    (Source::File(FileDiscovery { files: f.files }), f.refresh)
}

/// Checks the name of a file in the coordinators' targetsDir. Paths are rejected.
fn file_name(text: &str) -> Result<String, String> {
    let fine = !text.starts_with('.')
        && !text.is_empty()
        && text.len() <= 255
        && !text.contains(['/', '\\', '\0']);
    let known = [".json", ".yml", ".yaml"].iter().any(|ending| text.ends_with(ending));
    match (fine, known) {
        (false, _) => Err(format!(
            "invalid file name {text:?}: expected a file in the coordinators' targetsDir, without \
             a path; * stands for any text"
        )),
        (_, false) => Err(format!("{text:?} does not end in .json, .yml or .yaml")),
        _ => Ok(text.to_owned()),
    }
}

fields! {
    struct DnsSrvFields {
        /// Names of SRV records, such as _http._tcp.example.com.
        names: Vec<String> =
            list_of(1..=LIST_MAX, "entries", parsed(srv_name, "_http._tcp.example.com")).required(),
        /// DNS servers to query: udp://10.0.0.53 (TCP for truncated responses) or tcp://10.0.0.53.
        servers: Vec<ResolverServer> =
            list_of(0..=SERVERS_MAX, "servers", string(plain_server, "udp://10.0.0.53"))
                .by_default("the coordinator's resolver"),
        /// How often the records are queried.
        refresh: u64 = refresh().or("60s"),
    }
}

fn dns_srv(f: DnsSrvFields, _: &mut ValidationErrors) -> Refreshed {
    (Source::DnsSrv(DnsSrvDiscovery { names: f.names, servers: f.servers }), f.refresh)
}

fn srv_name(text: &str) -> Result<String, String> {
    let mut labels = text.trim_end_matches('.').split('.');
    let is_label = |l: &str| (1..=63).contains(&l.len()) && l.bytes().all(|b| b.is_ascii_graphic());
    if text.len() <= 253 && labels.clone().count() > 1 && labels.all(is_label) {
        Ok(text.to_owned())
    } else {
        Err(format!("invalid SRV name {text:?}: expected for example _http._tcp.example.com"))
    }
}

fn plain_server(text: &str) -> Result<ResolverServer, String> {
    let server = Some(resolver_server(text)?).filter(is_plain);
    server.ok_or_else(|| format!("{text:?}: discovery supports only udp:// and tcp://"))
}

fields! {
    struct KubernetesFields {
        /// The kind of object to discover. With service, each Service port that has the probe's
        /// protocol is a target. With ingress or httproute, each host and path of an Ingress or
        /// HTTPRoute is a target.
        role: String = word(&["service", "ingress", "httproute"]).required(),
        /// Kubernetes namespaces to list.
        namespaces: Vec<String> =
            list_of(0..=LIST_MAX, "entries", name()).by_default("every namespace"),
        /// Kubernetes label selector, such as app=shop,tier!=test.
        selector: String = text(),
        /// Annotations that an object must have, such as {probity.dev/probe: http}.
        annotations: BTreeMap<String, String> = text_map(),
        /// Names or numbers of the ports of Services.
        ports: Vec<String> = list_of(0..=LIST_MAX, "entries", name()).by_default("every port"),
        /// URL of another API server; token and ca apply to this server.
        api_server: String = service_url(http_url, "https://kubernetes.example.com:6443")
            .by_default("the coordinator's own cluster"),
        /// A bearer token for apiServer.
        token: String = secret(),
        /// Certificate authorities of apiServer, in PEM.
        ca: String = tls::ca(),
        /// How often the objects are listed.
        refresh: u64 = refresh().or("60s"),
    }
    rules [Rule::need(&["token", "ca"], "apiServer")
        .hint("inside the cluster, leave it out: the service account is used")]
}

fn kubernetes(f: KubernetesFields, errors: &mut ValidationErrors) -> Refreshed {
    if ["ingress", "httproute"].contains(&f.role.as_str()) && !f.ports.is_empty() {
        f.here.reject(errors, "ports", "only a Service has ports", "ports is for role: service");
    }
    let source = KubernetesDiscovery {
        http_routes: f.role == "httproute",
        role: f.role,
        namespaces: f.namespaces,
        selector: f.selector,
        annotations: f.annotations,
        ports: f.ports,
        api_server: f.api_server.trim_end_matches('/').to_owned(),
        token_secret_ref: f.token,
        ca_pem: f.ca,
    };
    (Source::Kubernetes(source), f.refresh)
}

/// Reports an error for each `$(target.labels.NAME)` in a probe that refers to a dropped label. A
/// label is dropped if the probe's discovery does not keep it.
pub(super) fn dropped_labels(spec: &ProbeSpec, probe: &Here, errors: &mut ValidationErrors) {
    let Some(discovery) = &spec.discovery else { return };
    let kept = |name: &String| {
        if discovery.plain_labels {
            !name.starts_with("__")
        } else {
            discovery.labels.contains(name)
        }
    };
    let (path, place) = probe.at().locate("targets");
    let names = match lower::target_labels(spec) {
        Ok(names) => names,
        Err(error) => return errors.unresolved(&path, place, error),
    };
    for name in names.iter().filter(|name| !kept(name)) {
        let hint = if discovery.plain_labels {
            "add it to `labels`; by default, labels that begin with __ are dropped".to_owned()
        } else {
            format!("kept: {}", discovery.labels.join(", "))
        };
        let message = format!("$(target.labels.{name}) refers to a label that is not kept");
        errors.add(&path, place, message, hint);
    }
}
