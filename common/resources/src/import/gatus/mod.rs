//! Converts a configuration of Gatus to probes, receivers, routes, maintenance windows and a status
//! page.
//!
//! Each endpoint is converted alone. It is complete if its probe keeps all conditions, and its
//! alerts reach all their providers. The rules are those of Gatus 5.36.

mod alerts;
mod conditions;
mod conversion;
mod endpoint;
mod operands;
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
use alerts::Alert;
use conversion::{Conversion, has_word};
use source::{Source, keys, overlay};

const KEPT_KEYS: &str = "endpoints external-endpoints suites alerting maintenance ui";
/// These configure the process, as `coordinator.yaml` and `prober.yaml` do.
const SERVER_KEYS: &str = "storage web metrics debug concurrency connectivity \
    disable-monitoring-lock skip-invalid-config-update";
const LOST_KEYS: &str = "security remote tunneling announcements";
/// The details that these keys of an endpoint hide stay hidden only on the status page.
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
    // A variable can turn out to hold a credential after its first use.
    let mut trial = Conversion::new(&source);
    trial.convert_all();
    let mut conversion = trial.again();
    let (converted, incomplete) = conversion.convert_all();
    Ok(Imported { converted, incomplete, ..conversion.finish() })
}

impl Conversion<'_> {
    /// Returns the number of converted endpoints, and how many of them are incomplete.
    fn convert_all(&mut self) -> (usize, usize) {
        let Source { root, unread, .. } = self.source;
        for (place, note) in unread {
            self.note(*place, note);
        }
        let mut services = Vec::new();
        let mut incomplete = 0;
        for key in ["endpoints", "external-endpoints", "suites"] {
            let nodes = list(root, key).unwrap_or_else(|why| {
                self.lose_setting(why.place, &why.message);
                &[]
            });
            for node in nodes {
                self.is_complete = true;
                match self.convert(key, node) {
                    Ok(None) => self.note(node.place(), "ignored: an endpoint that is disabled"),
                    Ok(Some(service)) => {
                        services.push(service);
                        incomplete += usize::from(!self.is_complete);
                    }
                    Err(Refusal { place, message }) => {
                        let name = text_of(node, "name").ok().filter(|name| !has_secret(name));
                        let name = name.unwrap_or_default();
                        let place = self.select(place);
                        self.report.leave_out(&format!("{name:?}"), Refusal { place, message });
                    }
                }
            }
        }
        if !services.is_empty() {
            let window = given(root, "maintenance").map(|node| self.window(node, "", &["*"]));
            let page = self.status_page(&services);
            for (what, result) in [("maintenance", window), ("the status page", Some(page))] {
                if let Some(Err(why)) = result {
                    self.lose_setting(why.place, &format!("{what}: {}", why.message));
                }
            }
        }
        self.note_other_settings();
        (services.len(), incomplete)
    }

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
        if has_secret(title) || has_secret(group) {
            return Err(Refusal::at(node, "its name or group has a URL with a credential"));
        }
        let name = self.name(node, "probe", &format!("{group} {title}"));
        let check = match key {
            "endpoints" => self.endpoint(node, &name)?,
            _ => self.external_endpoint(node, &name)?,
        };
        let mut probe = Document::new(ResourceKind::Probe, &name, None, check.spec);
        probe.metadata.display_name = Some(title.chars().take(DISPLAY_NAME_CHARS_MAX).collect());
        for (key, value) in labels(node, "extra-labels")? {
            if self.is_private(&value) {
                let what = format!("the label {key}, because it may contain a credential");
                self.lose_setting(node.place_of("extra-labels"), &what);
            } else {
                probe.metadata.labels.insert(key, value);
            }
        }
        if !group.is_empty() {
            probe.metadata.labels.insert("group".to_owned(), group.to_owned());
        }
        let windows = list(node, "maintenance-windows")?;
        let own_labels = probe.metadata.labels.clone();
        let alerts = self.alerts(node)?;
        self.add_alerts(&alerts, check.interval_us, &mut probe)?;
        self.add(node, &probe)?;
        if key == "endpoints" && probe.spec.get("placement").is_none() {
            self.report.advise(
                "differs: a probe without placement.count runs on three probers (one in each zone, \
                 if there are more), so its target gets three times the requests",
            );
        }

        let mut names = vec![name.clone()];
        if let Some(spec) = check.domain {
            let name = self.name(node, "probe", &format!("{name} domain"));
            let mut domain = Document::new(ResourceKind::Probe, &name, None, spec);
            domain.metadata.labels = own_labels;
            match self.domain(node, domain, &alerts) {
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
            self.note_ui(ui);
        }
        Ok(Some(Service { node, name: title, group, probe: name }))
    }

    /// Reports the `ui` of an endpoint.
    fn note_ui(&mut self, ui: &Node) {
        self.lose_other_settings(ui, HIDING_KEYS);
        for (key, place) in keys(ui).filter(|(key, _)| has_word(HIDING_KEYS, key)) {
            if flag(ui, key) != Ok(Some(false)) {
                let what = format!("{key}: only the status page hides this, and alerts show it");
                self.lose_setting(place, &what);
            }
        }
    }

    /// Adds the probe of an endpoint's domain, which notifies all receivers of the endpoint.
    fn domain(
        &mut self,
        at: &Node,
        mut probe: Document<Value>,
        alerts: &[Alert],
    ) -> Result<String, Refusal> {
        probe.spec["alerts"] = json!([{"warningFor": "0s"}, {"downFor": "1m"}]);
        for alert in alerts {
            self.add_route(alert, None, &mut probe)?;
        }
        self.add(at, &probe)?;
        Ok(probe.metadata.name)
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
        if !titles.contains(&"") && titles[0] != titles[1] {
            self.note(ui.place_of("title"), "differs: the header is also the page's title");
        }
        let title = titles.into_iter().find(|title| !title.is_empty()).unwrap_or("Status");
        let mut spec = json!({"title": title, "showUptime": true});
        for (key, field) in [("link", "homeUrl"), ("logo", "logo")] {
            let url = text_of(&ui, key)?;
            let is_usable =
                if key == "logo" { logo_url(url).is_ok() } else { url.starts_with("http") };
            if is_usable && !self.is_private(url) {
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
        self.note_unused_providers();
    }
}
