//! The command `slo export prometheus`: prints the alerts of SLOs as rules of Prometheus.
//!
//! The SLOs come from files or from the cluster. Both are parsed and resolved here, with the code
//! that the coordinators use. Notes name each objective that has no rules.

pub(crate) mod args;
mod expressions;
mod rules;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use probity_core::slo::{feed, objectives, policy};
use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{Resource, SloSpec};
use probity_resources::SourceFile;
use serde::Serialize;

use crate::args::SloExportCommand;
use crate::client::api::Api;
use crate::client::kind::Kind;
use crate::cmd::shared::files::read_files;
use crate::render::output::{print_err, print_out, print_text, yaml_text};
use crate::{Fail, Outcome};
use rules::{Group, Objective};

/// The kinds that decide the alerts of an SLO.
const KINDS: [ResourceKind; 7] = [
    ResourceKind::Slo,
    ResourceKind::Sli,
    ResourceKind::Probe,
    ResourceKind::BurnRatePolicy,
    ResourceKind::AlertPolicy,
    ResourceKind::AlertCondition,
    ResourceKind::AlertNotificationTarget,
];

#[derive(Default, Serialize)]
struct Export {
    groups: Vec<Group>,
    #[serde(skip)]
    notes: BTreeSet<String>,
    /// The names of the objectives without rules, by reason.
    #[serde(skip)]
    left_out: BTreeMap<String, Vec<String>>,
    #[serde(skip)]
    sources: BTreeSet<String>,
}

/// Resources by kind, namespace and name.
type Index<'r> = BTreeMap<(&'r str, &'r str, &'r str), &'r Resource>;

pub(super) async fn run(api: &mut Api, command: SloExportCommand) -> Outcome {
    let SloExportCommand::Prometheus { names, file } = command;
    let mut resources = Vec::new();
    if file.is_empty() {
        for kind in KINDS {
            let path = api.list_path(Kind::Resource(kind));
            let list = api.read(&format!("{path}&checks=false&paged=true")).await?;
            let file = SourceFile { name: kind.plural().to_owned(), text: list.to_string() };
            resources.extend(parse(&[file], &api.namespace)?);
        }
    } else {
        let files = read_files(&file)?.into_iter();
        let files: Vec<_> = files.map(|f| SourceFile { name: f.name, text: f.text }).collect();
        resources = parse(&files, &api.namespace)?;
    }
    let index: Index = resources.iter().map(|r| ((&*r.kind, &*r.namespace, &*r.name), r)).collect();
    let mut slos: Vec<_> = index.values().filter(|r| r.kind == ResourceKind::Slo).collect();
    if let Some(unknown) = names.iter().find(|name| !slos.iter().any(|slo| slo.name == **name)) {
        return Err(Fail::no(format!("no SLO has the name {unknown:?}")));
    }
    slos.retain(|slo| names.is_empty() || names.contains(&slo.name));
    let mut export = Export::default();
    slos.into_iter().for_each(|slo| export.add(slo, &index));
    export.print()
}

fn parse(files: &[SourceFile], namespace: &str) -> Result<Vec<Resource>, Fail> {
    let parsed = probity_resources::parse(files, namespace);
    parsed.problems.iter().for_each(|problem| print_err!("{problem}"));
    if !parsed.problems.is_empty() {
        return Err(Fail::no("nothing was exported"));
    }
    Ok(parsed.resources.into_iter().map(|parsed| parsed.resource).collect())
}

impl Export {
    fn add(&mut self, slo: &Resource, index: &Index<'_>) {
        let missing = RefCell::new(None);
        let get = |kind: ResourceKind, name: &str| {
            let found = index.get(&(kind.name(), &*slo.namespace, name)).copied();
            // A policy is first looked up as a BurnRatePolicy, and then as an AlertPolicy.
            if found.is_none() && kind != ResourceKind::BurnRatePolicy {
                let what = if kind == ResourceKind::AlertPolicy { "policy" } else { kind.name() };
                missing.replace(Some(format!("the {what} {name} is missing (add its file)")));
            }
            found
        };
        for resolved in objectives::resolve(slo, &get) {
            let Some(Spec::Slo(spec)) = &resolved.spec else { continue };
            let labelled = match spec.probe.as_str() {
                "" => &resolved,
                probe => get(ResourceKind::Probe, probe).unwrap_or(&resolved),
            };
            let policy = policy::in_force(spec, get(ResourceKind::BurnRatePolicy, &spec.policy));
            let objective = Objective { resource: &resolved, spec, labelled, policy };
            match missing.take().map_or_else(|| objective.group(&mut self.notes), Err) {
                Ok(group) => self.keep(group, spec),
                Err(why) => {
                    let name = format!("{}/{}", slo.namespace, slo.name);
                    // The objectives of an SLO share their indicator and their policy.
                    return self.left_out.entry(why).or_default().push(name);
                }
            }
        }
    }

    fn keep(&mut self, group: Group, spec: &SloSpec) {
        self.groups.push(group);
        let queries = spec.indicator.iter().flat_map(|indicator| feed::queries(indicator));
        let names = queries.map(|(_, query)| feed::source_name(query).unwrap_or("(inline)"));
        self.sources.extend(names.map(str::to_owned));
    }

    fn print(mut self) -> Outcome {
        if self.sources.len() > 1 {
            let names = Vec::from_iter(self.sources.iter().cloned()).join(", ");
            self.notes.insert(format!(
                "the SLOs read from several DataSources ({names}): export those of each by name"
            ));
        }
        let left_out = self.left_out.iter();
        let left_out = left_out.map(|(why, all)| format!("no rules for {}: {why}", all.join(", ")));
        let notes: Vec<String> = left_out.chain(self.notes.iter().cloned()).collect();
        notes.iter().for_each(|note| print_err!("note: {note}"));
        if self.groups.is_empty() {
            return Err(Fail::no("no SLO was exported"));
        }
        notes.iter().for_each(|note| print_out!("# {note}"));
        print_text(&yaml_text(&serde_json::to_value(&self).map_err(|e| Fail::no(e.to_string()))?));
        if !self.left_out.is_empty() {
            return Err(Fail::no("not all SLOs were exported"));
        }
        Ok(ExitCode::SUCCESS)
    }
}
