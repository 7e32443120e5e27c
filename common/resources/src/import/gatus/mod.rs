//! Converts a configuration of Gatus to probes, receivers, routes, maintenance windows and a status
//! page.
//!
//! Each endpoint is converted alone. It is complete if its probe keeps all conditions, and its
//! alerts reach all their providers. The rules are those of Gatus 5.36.

mod alerts;
mod conditions;
mod conversion;
mod endpoint;
mod source;

use std::collections::BTreeSet;

use probity_input::Node;
use probity_proto::ResourceKind;
use probity_proto::names::DISPLAY_NAME_CHARS_MAX;
use serde_json::{Value, json};

use super::nodes::{Refusal, flag, given, labels, list, required, text, text_of, texts};
use super::report::{Document, Imported};
use super::secrets::has_secret;
use crate::{Problem, STATUS_PAGE_PROBES_MAX, SourceFile, logo_url};
use conversion::{Conversion, has_word};
use source::{Source, keys, overlay};

const KEPT_KEYS: &str = "endpoints external-endpoints suites alerting maintenance ui";
/// These configure the process, as `coordinator.yaml` and `prober.yaml` do.
const SERVER_KEYS: &str = "storage web metrics debug concurrency connectivity \
    disable-monitoring-lock skip-invalid-config-update";
const LOST_KEYS: &str = "security remote tunneling announcements";
/// The status page shows none of the details that these keys of an endpoint hide.
const HIDING_KEYS: &str = "hide-conditions hide-hostname hide-url hide-port hide-errors \
    dont-resolve-failed-conditions";

/// An endpoint on the status page.
struct Service<'n> {
    node: &'n Node,
    name: &'n str,
    group: &'n str,
    probe: String,
}

/// Converts the files of one Gatus. Fails if they are not YAML, or contradict each other.
pub fn import(files: &[SourceFile]) -> Result<Imported, Problem> {
    let source = Source::read(files)?;
    let root = &source.root;
    let mut conversion = Conversion::new(&source);
    for place in &source.removed {
        conversion
            .note(*place, "Gatus removes this $ and its name (it has no defaults; $$ is a $)");
    }
    let mut services = Vec::new();
    let mut incomplete = 0;
    for key in ["endpoints", "external-endpoints", "suites"] {
        let nodes = list(root, key).unwrap_or_else(|why| {
            conversion.lose_setting(why.place, &why.message);
            &[]
        });
        for node in nodes {
            conversion.is_complete = true;
            match conversion.convert(key, node) {
                Ok(None) => conversion.note(node.place(), "ignored: an endpoint that is disabled"),
                Ok(Some(service)) => {
                    services.push(service);
                    incomplete += usize::from(!conversion.is_complete);
                }
                Err(Refusal { place, message }) => {
                    let name = text_of(node, "name").unwrap_or_default();
                    let place = conversion.select(place);
                    conversion.report.leave_out(&format!("{name:?}"), Refusal { place, message });
                }
            }
        }
    }
    if !services.is_empty() {
        let window = given(root, "maintenance").map(|node| conversion.window(node, "", &["*"]));
        let page = conversion.status_page(&services);
        for (what, result) in [("maintenance", window), ("the status page", Some(page))] {
            if let Some(Err(why)) = result {
                conversion.lose_setting(why.place, &format!("{what}: {}", why.message));
            }
        }
    }
    conversion.note_other_settings();
    Ok(Imported { converted: services.len(), incomplete, ..conversion.finish() })
}

impl Conversion<'_> {
    /// Converts an item of the list with this key. Returns `None` if it is disabled.
    fn convert<'n>(&mut self, key: &str, node: &'n Node) -> Result<Option<Service<'n>>, Refusal> {
        if flag(node, "enabled")? == Some(false) {
            return Ok(None);
        }
        if key == "suites" {
            return Err(Refusal::at(node, "it is a suite (write a probe with http.requests)"));
        }
        self.report.check_room(node)?;
        let title = text(required(node, "name")?)?;
        let group = text_of(node, "group")?;
        let name = self.name(node, "probe", &format!("{group} {title}"));
        let check = match key {
            "endpoints" => self.endpoint(node, &name)?,
            _ => self.external_endpoint(node, &name)?,
        };
        let mut probe = Document::new(ResourceKind::Probe, &name, None, check.spec);
        probe.metadata.display_name = Some(title.chars().take(DISPLAY_NAME_CHARS_MAX).collect());
        probe.metadata.labels = labels(node, "extra-labels")?;
        if !group.is_empty() {
            probe.metadata.labels.insert("group".to_owned(), group.to_owned());
        }
        let windows = list(node, "maintenance-windows")?;
        self.alerts(node, check.interval_us, &mut probe)?;
        self.add(node, &probe)?;

        let mut names = vec![name.clone()];
        if let Some(spec) = check.domain {
            match self.domain(node, spec, &probe) {
                Ok(name) => names.push(name),
                Err(why) => self.lose(why.place, &format!("the domain's expiry: {}", why.message)),
            }
        }
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        for window in windows {
            if let Err(why) = self.window(window, &name, &names) {
                self.lose(why.place, &format!("a maintenance window: {}", why.message));
            }
        }
        if let Some(ui) = given(node, "ui") {
            self.lose_other_settings(ui, HIDING_KEYS);
        }
        Ok(Some(Service { node, name: title, group, probe: name }))
    }

    /// Adds the probe of a domain, whose alerts take the routes of the probe `of` its endpoint.
    fn domain(
        &mut self,
        at: &Node,
        mut spec: Value,
        of: &Document<Value>,
    ) -> Result<String, Refusal> {
        let name = self.name(at, "probe", &format!("{} domain", of.metadata.name));
        let rules = of.spec["alerts"].as_array().into_iter().flatten().map(|alert| &alert["name"]);
        let mut rules: Vec<&str> = rules.filter_map(Value::as_str).collect();
        if rules.is_empty() {
            rules.push("warning");
        }
        let warnings = rules.iter().map(|rule| json!({"warningFor": "0s", "name": rule}));
        spec["alerts"] = warnings.chain([json!({"downFor": "1m"})]).collect();
        let mut probe = Document::new(ResourceKind::Probe, &name, None, spec);
        probe.metadata.labels.clone_from(&of.metadata.labels);
        self.add(at, &probe)?;
        Ok(name)
    }

    fn window(&mut self, node: &Node, owner: &str, probes: &[&str]) -> Result<(), Refusal> {
        self.ignore_other_keys(node, "enabled start duration timezone every");
        if flag(node, "enabled")? == Some(false) {
            self.note(node.place(), "ignored: a maintenance window that is disabled");
            return Ok(());
        }
        let start = required(node, "start")?;
        let number = |text: &str| text.parse::<u8>().ok();
        let (hour, minute) = (text(start)?.split_once(':'))
            .and_then(|(hour, minute)| number(hour).zip(number(minute)))
            .ok_or_else(|| Refusal::at(start, "expected a start such as 23:00"))?;
        let days: Vec<String> =
            texts(node, "every")?.iter().map(|day| format!("{day:.3}").to_uppercase()).collect();
        let days = if days.is_empty() { "*".to_owned() } else { days.join(",") };
        let schedule = json!({
            "cron": format!("{minute} {hour} * * {days}"),
            "duration": text(required(node, "duration")?)?,
            "timeZone": given(node, "timezone").map_or(Ok("UTC"), text)?,
        });
        let name = self.name(node, "maintenance", &format!("{owner} maintenance"));
        let spec = json!({"selector": {"names": probes}, "schedule": schedule});
        self.add(node, &Document::new(ResourceKind::Maintenance, &name, None, spec))
    }

    fn status_page(&mut self, services: &[Service<'_>]) -> Result<(), Refusal> {
        let root = &self.source.root;
        let ui = overlay(&[given(root, "ui")], root.place_of("ui"));
        self.lose_other_settings(&ui, "header title link logo");
        let titles = [text_of(&ui, "header")?, text_of(&ui, "title")?];
        let title = titles.into_iter().find(|title| !title.is_empty()).unwrap_or("Status");
        let mut spec = json!({"title": title, "showUptime": true});
        for (key, field) in [("link", "homeUrl"), ("logo", "logo")] {
            let url = text_of(&ui, key)?;
            let is_usable =
                if key == "logo" { logo_url(url).is_ok() } else { url.starts_with("http") };
            if is_usable && !has_secret(url) {
                spec[field] = url.into();
            } else if !url.is_empty() {
                self.lose_setting(ui.place_of(key), &format!("{key} (expected an https:// URL)"));
            }
        }
        if let Some(first) = services.get(STATUS_PAGE_PROBES_MAX) {
            let what =
                format!("the status page's entries after the first {STATUS_PAGE_PROBES_MAX}");
            self.lose_setting(first.node.place(), &what);
        }
        let mut taken = BTreeSet::new();
        let entry = |Service { name, group, probe, .. }: &Service<'_>| {
            let names = [(*name).to_owned(), format!("{name} ({group})"), probe.clone()];
            let name = names.into_iter().find(|name| taken.insert(name.clone()));
            let mut entry = json!({"name": name, "probes": [probe]});
            if !group.is_empty() {
                entry["section"] = (*group).into();
            }
            entry
        };
        spec["services"] = services.iter().take(STATUS_PAGE_PROBES_MAX).map(entry).collect();
        self.add(&ui, &Document::new(ResourceKind::StatusPage, "status", None, spec))?;
        self.report.advise("to publish the StatusPage, set statusPage in coordinator.yaml");
        Ok(())
    }

    fn note_other_settings(&mut self) {
        let root = &self.source.root;
        self.ignore_other_keys(root, &format!("{KEPT_KEYS} {SERVER_KEYS} {LOST_KEYS}"));
        for (key, place) in keys(root) {
            if has_word(SERVER_KEYS, key) {
                self.note(place, &format!("ignored: {key}, which configures the server of Gatus"));
            } else if has_word(LOST_KEYS, key) {
                self.lose_setting(place, key);
            }
        }
        for (provider, place) in given(root, "alerting").into_iter().flat_map(keys) {
            if !self.alert_types.contains(provider) {
                self.note(place, &format!("ignored: {provider}, which no imported alert uses"));
            }
        }
    }
}
