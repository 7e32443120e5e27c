//! Writes the scenarios of `gameday explore`: the one that watches, the one that explores, and the
//! one that expects the results again.

use std::collections::BTreeSet;

use probity_api::{Fate, Impact};
use probity_proto::percent;
use probity_proto::units::{MINUTE_US, SECOND_US, format_duration};
use serde_json::{Value, json};

use super::dependencies::Dependency;
use super::service::{Service, Watched};
use crate::Fail;
use crate::args::ExploreArgs;
use crate::cmd::shared::apply::selector;

/// The annotation of a scenario that the command may replace.
pub(super) const OWN: &str = "probity/explore";
/// More pods or hosts of one service would show the same connections.
const WATCHED_MAX: u32 = 10;
const STEPS_MAX: usize = 100;
/// A probe that must survive each step may be down for this long, on top of the longest delay.
const DOWN_FOR_US: u64 = 15 * SECOND_US;
const TARGET: &str = "service";

/// Makes a valid part of a name.
fn slug(text: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut slug = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
    slug.truncate(40);
    slug.trim_end_matches('-').to_owned()
}

fn targets(args: &ExploreArgs, max: u32) -> Result<Value, Fail> {
    let mut group = json!({"max": max});
    if let Some(labels) = &args.hosts {
        group["selector"] = json!({"matchLabels": selector(labels)?});
    }
    if let Some(labels) = &args.pods {
        group["pods"] = json!({"matchLabels": selector(labels)?});
    }
    if let Some(namespace) = &args.pod_namespace {
        group["pods"]["namespace"] = json!(namespace);
    }
    Ok(json!({TARGET: group}))
}

fn step(args: &ExploreArgs, name: &str, fault: &str, hold_us: u64) -> Value {
    let mut with = json!({});
    if let Some(unit) = &args.unit {
        let suffix = if unit.contains(['/', '.']) { "" } else { ".service" };
        with["process"] = json!(format!("{unit}{suffix}"));
    }
    if let Some(container) = &args.container {
        with["container"] = json!(container);
    }
    let hold = format_duration(hold_us);
    json!({"name": name, "fault": fault, "target": TARGET, "with": with, "for": hold})
}

fn document(metadata: &Value, spec: &Value) -> Value {
    json!({"apiVersion": "probity/v1", "kind": "Scenario", "metadata": metadata, "spec": spec})
}

fn own(verb: &str, args: &ExploreArgs, spec: &Value) -> Value {
    let name = format!("{verb}-{}", slug(&args.service));
    document(&json!({"name": name, "annotations": {OWN: "true"}}), spec)
}

fn has_survived(impact: &Impact) -> bool {
    impact.fate == Fate::Survives && impact.first_try_failed_seconds.is_none()
}

fn steady_state(service: &Service) -> Vec<Value> {
    service.probes.iter().map(|probe| json!({"probe": probe.name, "verdict": "up"})).collect()
}

pub(super) fn watching(args: &ExploreArgs, service: &Service) -> Result<Value, Fail> {
    let spec = json!({
        "maxDuration": format_duration(args.watch.saturating_add(MINUTE_US)),
        "targets": targets(args, WATCHED_MAX)?,
        "steadyState": steady_state(service),
        "steps": [step(args, "watch", "network.watch", args.watch)],
    });
    Ok(own("watch", args, &spec))
}

pub(super) struct Exploration<'a> {
    pub(super) args: &'a ExploreArgs,
    pub(super) service: &'a Service,
    pub(super) dependencies: &'a [Dependency],
    /// One in so many pods or hosts gets the faults.
    pub(super) thinning: u64,
}

impl Exploration<'_> {
    fn within_us(&self, probe: &Watched) -> u64 {
        probe.proof_us(self.thinning).max(self.args.hold.unwrap_or(0))
    }

    /// The longest time of a fault: traffic must meet it, and a verdict must follow.
    fn hold_us(&self) -> u64 {
        let longest = self.service.probes.iter().map(|probe| self.within_us(probe)).max();
        self.args.watch.saturating_add(longest.unwrap_or(0) / 2 * 3)
    }

    /// Today's addresses are used too, because a lasting connection can have an older address than
    /// its name. A scenario that `is_kept` must not cut whatever has that address later.
    fn steps_of(&self, dependency: &Dependency, name: &str, is_kept: bool) -> Vec<Value> {
        let (cut, slow) = match self.args.has_proxies() {
            true if dependency.udp => ("proxy.blackhole", "proxy.latency"),
            true => ("proxy.reset", "proxy.latency"),
            false => ("network.reject", "network.latency"),
        };
        let mut steps = vec![step(self.args, &format!("cut-{name}"), cut, self.hold_us())];
        for delay_us in BTreeSet::from_iter(&self.args.delays) {
            let name = format!("slow-{name}-{}ms", delay_us / 1_000);
            let mut slowed = step(self.args, &name, slow, self.hold_us());
            slowed["with"]["delay"] = json!(format_duration(*delay_us));
            steps.push(slowed);
        }
        let addresses =
            dependency.addresses.iter().filter(|_| !is_kept || dependency.peer.is_none());
        let to: Vec<&str> = dependency.peer.iter().chain(addresses).map(String::as_str).collect();
        for step in &mut steps {
            step["dependency"] = json!(dependency.name);
            if self.args.has_proxies() {
                step["with"]["proxy"] = json!(dependency.name);
            } else {
                step["with"]["to"] = json!(to.join(","));
                step["with"]["protocol"] = json!(if dependency.udp { "udp" } else { "tcp" });
            }
        }
        // A server that only takes datagrams sends nothing that could be late.
        steps.truncate(if dependency.udp { 1 } else { steps.len() });
        steps
    }

    fn steps(&self, is_kept: bool) -> Vec<Value> {
        let (mut steps, mut names) = (Vec::new(), BTreeSet::new());
        for (number, dependency) in (1..).zip(self.dependencies) {
            let mut name = slug(&dependency.name);
            if !names.insert(name.clone()) {
                name += &format!("-{number}");
            }
            steps.extend(self.steps_of(dependency, &name, is_kept));
        }
        steps
    }

    fn spec(&self, steps: &[Value], impacts: &[Impact]) -> Result<Value, Fail> {
        let expectation = |probe: &Watched| {
            let own = impacts.iter().filter(|i| i.probe == probe.name && has_survived(i));
            json!({
                "probe": probe.name,
                "verdict": "any",
                "within": format_duration(self.within_us(probe)),
                "recoversWithin": format_duration(self.args.recovers_within),
                "survives": own.map(|impact| &impact.step).collect::<Vec<_>>(),
            })
        };
        let spent = percent::exact(self.args.budget.into());
        let mut guards = vec![json!({"page": "unexpected"})];
        guards
            .extend(self.service.slos.iter().map(|slo| json!({"slo": slo, "budgetSpent": spent})));
        let delay_us = self.args.delays.iter().max().copied().unwrap_or(0);
        let down_for = format_duration(DOWN_FOR_US.saturating_add(delay_us));
        for Watched { name, .. } in &self.service.probes {
            let survives = |step: &Value| {
                impacts
                    .iter()
                    .any(|i| i.probe == *name && step["name"] == i.step && has_survived(i))
            };
            if !impacts.is_empty() && steps.iter().all(survives) {
                guards.push(json!({"probe": name, "downFor": down_for}));
            }
        }
        let longest_us =
            self.hold_us().saturating_add(MINUTE_US).saturating_mul(steps.len() as u64);
        Ok(json!({
            "maxDuration": format_duration(longest_us),
            "notifications": "suppress",
            "targets": targets(self.args, self.args.max)?,
            "steadyState": steady_state(self.service),
            "steps": steps,
            "abortIf": guards,
            "expect": self.service.probes.iter().map(expectation).collect::<Vec<_>>(),
        }))
    }

    pub(super) fn exploring(&self) -> Result<Value, Fail> {
        let steps = self.steps(false);
        if steps.len() > STEPS_MAX {
            let count = steps.len();
            return Err(Fail::no(format!(
                "{count} faults are over {STEPS_MAX}: choose with --only"
            )));
        }
        let kept = self.service.probes.iter().find(|probe| probe.keeps_connection);
        if let Some(Watched { name, .. }) = kept.filter(|_| self.thinning > 1) {
            return Err(Fail::no(format!(
                "probe {name} keeps its connection, and may never meet a fault that only a part of \
                 the service gets: raise --max, or choose others with --probe"
            )));
        }
        Ok(own("explore", self.args, &self.spec(&steps, &[])?))
    }

    /// The scenario in which each probe must survive what it has survived. A step that no probe has
    /// survived would only cause an outage. `None` if no step is left.
    pub(super) fn expecting(
        &self,
        namespace: &str,
        impacts: &[Impact],
    ) -> Result<Option<Value>, Fail> {
        let mut steps = self.steps(true);
        steps.retain(|step| impacts.iter().any(|i| step["name"] == i.step && has_survived(i)));
        let name = format!("{}-dependencies", slug(&self.args.service));
        let metadata = json!({"name": name, "namespace": namespace});
        let spec = self.spec(&steps, impacts)?;
        Ok((!steps.is_empty()).then(|| document(&metadata, &spec)))
    }
}
