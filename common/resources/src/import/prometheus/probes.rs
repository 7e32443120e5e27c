//! Makes Probes of relabelled targets.
//!
//! Only the labels of a Probe reach its alerts. So static targets share a Probe only if they have
//! the same labels, and the same module.

use std::collections::{BTreeMap, BTreeSet};

use probity_input::Node;
use probity_proto::units::{format_duration, parse_duration};
use probity_proto::{ResourceKind, lower};
use serde::Serialize;
use serde_json::{Map, Value};

use super::discovery::Source;
use super::modules::{Modules, Wanted};
use super::relabel::{Label, Target};
use crate::import::alert_texts::{expanded, without_own};
use crate::import::nodes::{Labels, Refusal};
use crate::import::report::{Document, Report};
use crate::import::secrets::has_secret;
use crate::inventory::TARGETS_MAX;

pub(super) const TARGET: &str = "__param_target";
pub(super) const MODULE: &str = "__param_module";
pub(super) const INTERVAL: &str = "__scrape_interval__";
pub(super) const TIMEOUT: &str = "__scrape_timeout__";
const HOSTNAME: &str = "__param_hostname";
const PLAIN_ADDRESS: &str = "$(target.address)";
/// blackbox_exporter keeps this much of a scrape's time for its answer.
const TIMEOUT_OFFSET_US: u64 = 500_000;
/// Each kind of probe, with its field for the address.
const ADDRESS_FIELDS: [(&str, &str); 6] = [
    ("http", "url"),
    ("tcp", "address"),
    ("grpc", "address"),
    ("icmp", "host"),
    ("dns", "server"),
    ("websocket", "url"),
];

#[derive(Serialize)]
struct ProbeSpec<'s, T> {
    #[serde(flatten)]
    module: &'s Map<String, Value>,
    targets: T,
    alerts: [Alert<'s>; 1],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Alert<'s> {
    down_for: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    severity: Option<&'s String>,
}

#[derive(Serialize)]
struct Fixed<'s> {
    r#static: Vec<&'s FixedTarget>,
}

#[derive(Serialize)]
struct FixedTarget {
    address: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
}

#[derive(Serialize)]
struct Discovered {
    #[serde(flatten)]
    source: Source,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<BTreeSet<String>>,
    max: usize,
}

/// What the targets of one Probe share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shared {
    wanted: Wanted,
    labels: Labels,
}

/// The static targets of a job, each with its place in the file.
#[derive(Default)]
pub(super) struct Groups<'n>(BTreeMap<Shared, Vec<(&'n Node, FixedTarget)>>);

/// Writes the Probes of one job.
pub(super) struct Job<'j> {
    pub(super) name: &'j str,
    pub(super) node: &'j Node,
    pub(super) external_labels: &'j Labels,
    pub(super) down_for_us: u64,
    pub(super) modules: &'j dyn Modules,
    pub(super) report: &'j mut Report,
    /// How many Probes the job has.
    pub(super) probes: usize,
}

impl Job<'_> {
    /// Reads the module, the times and the labels of a target.
    fn shared(&mut self, at: &Node, target: &Target) -> Result<Shared, Refusal> {
        let fixed = |name: &str| match target.labels.get(name) {
            Some(Label::Template(_) | Label::Unknown(_)) => {
                let message = format!("{name} differs by target: write one job for each value");
                Err(Refusal::at(at, message))
            }
            Some(Label::Text(_)) | None => Ok(target.text(name)),
        };
        let time_us = |name: &str| {
            parse_duration(fixed(name)?.unwrap_or_default()).map_err(|why| Refusal::at(at, why))
        };
        let interval_us = time_us(INTERVAL)?;
        let scrape_us = time_us(TIMEOUT)?.min(interval_us);
        let wanted = Wanted {
            module: fixed(MODULE)?.unwrap_or("http_2xx").to_owned(),
            hostname: fixed(HOSTNAME)?.unwrap_or_default().to_owned(),
            interval_us,
            timeout_us: scrape_us.saturating_sub(TIMEOUT_OFFSET_US).max(scrape_us / 2),
        };
        let mut labels = self.external_labels.clone();
        for (name, label) in &target.labels {
            let is_target = Some(label) == target.labels.get(TARGET);
            let message = match label {
                _ if [TARGET, MODULE, HOSTNAME].contains(&name.as_str()) => continue,
                _ if name.starts_with("__param_") => format!("not kept: the parameter {name}"),
                _ if name.starts_with("__") => continue,
                _ if is_target && ["instance", "target"].contains(&name.as_str()) => continue,
                _ if is_target => format!("not kept: the label {name}, which repeats `target`"),
                Label::Text(_) if name == "instance" && at.text().is_some() => continue,
                Label::Text(value) => {
                    labels.insert(name.clone(), value.clone());
                    continue;
                }
                Label::Template(_) | Label::Unknown(_) => {
                    format!("not kept: the label {name}, which a rule computes for each target")
                }
            };
            self.report.note(at.place(), message);
        }
        Ok(Shared { wanted, labels })
    }

    /// Adds the static target that is written at `at` to its group.
    pub(super) fn group<'n>(
        &mut self,
        at: &'n Node,
        target: &Target,
        groups: &mut Groups<'n>,
    ) -> Result<(), Refusal> {
        if let Some(filter) = target.filters.first() {
            let message = "Probity shares targets among probers itself: remove hashmod".to_owned();
            return Err(Refusal { place: filter.place, message });
        }
        let Some(written) = target.text(TARGET) else {
            return Err(Refusal::at(at, format!("neither params nor a rule sets {TARGET}")));
        };
        let instance = target.text("instance").filter(|instance| *instance != written);
        if has_secret(written) || instance.is_some_and(has_secret) {
            let message = "it has a password or a token: write a Probe with a secretRef for it";
            return Err(Refusal::at(at, message));
        }
        let shared = self.shared(at, target)?;
        let address = self.modules.address(&shared.wanted.module, written);
        let key = Some(instance.unwrap_or(written).to_owned()).filter(|key| *key != address);
        groups.0.entry(shared).or_default().push((at, FixedTarget { address, key }));
        Ok(())
    }

    pub(super) fn add_groups(&mut self, groups: Groups<'_>) {
        let words: Vec<Labels> = groups.0.keys().map(Shared::words).collect();
        let mut common = words.first().cloned().unwrap_or_default();
        common.retain(|name, value| words.iter().all(|all| all.get(name) == Some(&*value)));
        for ((shared, targets), words) in groups.0.into_iter().zip(words) {
            let own = words.iter().filter(|(name, _)| !common.contains_key(*name));
            let own = own.map(|(_, value)| value.as_str()).filter(|value| !has_secret(value));
            let name = std::iter::once(self.name).chain(own).collect::<Vec<_>>().join("-");
            let at = targets[0].0;
            if let Err(refusal) = self.add_fixed(&name, shared, targets) {
                let refusal = Refusal { place: at.place(), ..refusal };
                self.report.leave_out(&format!("a Probe of the job {:?}", self.name), refusal);
            }
        }
    }

    fn add_fixed(
        &mut self,
        words: &str,
        shared: Shared,
        mut targets: Vec<(&Node, FixedTarget)>,
    ) -> Result<(), Refusal> {
        self.report.check_room(self.node)?;
        let probe = self.probe(words, shared)?;
        // A job can ask several exporters for one target, or give several targets one instance.
        let (mut addresses, mut keys) = (BTreeSet::new(), BTreeSet::new());
        targets.retain(|(_, target)| addresses.insert(target.address.clone()));
        for (_, target) in &mut targets {
            let is_free = |key: &String| !addresses.contains(key) && keys.insert(key.clone());
            target.key = target.key.take().filter(is_free);
        }
        let checked = |targets: &[(&Node, FixedTarget)]| {
            probe.document(Fixed { r#static: targets.iter().map(|(_, t)| t).collect() }).checked()
        };
        if checked(&targets).is_err() && targets.len() <= TARGETS_MAX {
            let wrong: Vec<_> = targets.chunks(1).map(|one| checked(one).err()).collect();
            if wrong.iter().any(Option::is_none) {
                let mut wrong = wrong.into_iter();
                targets.retain(|(at, _)| {
                    let Some(why) = wrong.next().flatten() else { return true };
                    self.report.leave_out("a target", Refusal::at(at, why));
                    false
                });
            }
        }
        self.report.add(checked(&targets).map_err(|why| Refusal::at(self.node, why))?);
        self.probes += 1;
        Ok(())
    }

    /// Adds the Probe of the discovery that is written at `at`.
    pub(super) fn add_discovered(
        &mut self,
        (at, name): (&Node, String),
        mut source: Source,
        target: &Target,
    ) -> Result<(), Refusal> {
        target.filters.iter().try_for_each(|filter| source.narrow(filter))?;
        let template = match target.labels.get(TARGET) {
            Some(Label::Template(template)) if !has_secret(template) => template,
            Some(Label::Unknown(place)) => {
                let message = "this rule takes the discovered address apart, but Probity can only \
                    put text around it: make the source return whole targets";
                return Err(Refusal { place: *place, message: message.to_owned() });
            }
            Some(Label::Template(_)) => return Err(Refusal::at(at, "its targets get a secret")),
            Some(Label::Text(_)) | None => {
                return Err(Refusal::at(at, format!("no rule copies the address to {TARGET}")));
            }
        };
        let shared = self.shared(at, target)?;
        let with_scheme = self.modules.address(&shared.wanted.module, template);
        let mut probe = self.named_probe(name, shared)?;
        let is_http = probe.module.contains_key("http");
        let is_listed = source.is_a_list() && template.starts_with(PLAIN_ADDRESS);
        let needs_scheme = is_http && !is_listed && !template.contains("://");
        let address = if needs_scheme { &with_scheme } else { template };
        for (kind, field) in ADDRESS_FIELDS.into_iter().filter(|_| address != PLAIN_ADDRESS) {
            if let Some(Value::Object(options)) = probe.module.get_mut(kind) {
                options.insert(field.to_owned(), address.as_str().into());
            }
        }
        if is_http && is_listed {
            self.report.note(at.place(), "each discovered target must begin with its scheme");
        }
        if source.is_a_list() {
            let message = "not kept: labels of discovered targets in alerts (an alert has the \
                labels of its Probe), and __param_ labels in the list of targets";
            self.report.note(at.place(), message);
        }
        for place in &target.skipped {
            self.report.note(*place, "not kept: what this rule does to discovered labels");
        }
        let references = lower::references(template);
        let used = references.iter().filter_map(|name| name.strip_prefix("target.labels."));
        let used: BTreeSet<String> = used.map(str::to_owned).collect();
        let key = (!used.is_empty()).then(|| template.clone());
        let labels = used.iter().any(|name| name.starts_with("__")).then_some(used);
        let targets = Discovered { source, key, labels, max: TARGETS_MAX };
        self.report.add(probe.document(targets).checked().map_err(|why| Refusal::at(at, why))?);
        self.probes += 1;
        Ok(())
    }

    fn probe(&mut self, words: &str, shared: Shared) -> Result<Probe, Refusal> {
        let name = self.report.unique_name(self.node, "", words);
        self.named_probe(name, shared)
    }

    fn named_probe(&mut self, name: String, shared: Shared) -> Result<Probe, Refusal> {
        let mut notes = Vec::new();
        let converted = self.modules.convert(&shared.wanted, &mut notes);
        let module = converted.map_err(|why| Refusal::at(self.node, why))?;
        for note in notes {
            self.report.advise(format!("module {}: {note}", shared.wanted.module));
        }
        let mut labels = expanded(("label", self.node), shared.labels, &Labels::new(), self.report);
        let severity = labels.remove("severity").filter(|severity| !severity.is_empty());
        let labels = without_own(self.node, labels, &[], self.report);
        Ok(Probe { name, labels, module, severity, down_for_us: self.down_for_us })
    }
}

impl Shared {
    /// The texts that can tell this Probe from the others of its job.
    fn words(&self) -> Labels {
        let mut words = self.labels.clone();
        words.retain(|_, value| *value != self.wanted.module);
        words.insert(MODULE.to_owned(), self.wanted.module.clone());
        words.insert(HOSTNAME.to_owned(), self.wanted.hostname.clone());
        words.insert(INTERVAL.to_owned(), format_duration(self.wanted.interval_us));
        words
    }
}

/// A Probe without its targets.
struct Probe {
    name: String,
    labels: Labels,
    module: Map<String, Value>,
    severity: Option<String>,
    down_for_us: u64,
}

impl Probe {
    fn document<T: Serialize>(&self, targets: T) -> Document<ProbeSpec<'_, T>> {
        let down_for = format_duration(self.down_for_us);
        let alerts = [Alert { down_for, severity: self.severity.as_ref() }];
        let spec = ProbeSpec { module: &self.module, targets, alerts };
        let mut document = Document::new(ResourceKind::Probe, &self.name, None, spec);
        document.metadata.labels = self.labels.clone();
        document
    }
}
