//! Writes the resources of a history as a user would, with the routes that `probity add` writes.

use std::ops::Range;
use std::path::Path;

use probity_coordinator::CoordinatorConfig;
use probity_proto::times::SECOND_US;
use probity_proto::v1::Resource;
use probity_resources::SourceFile;

use crate::history::{History, Probe, Set, TARGETS, has};

pub(crate) const CHAT: &str = "chat";
const SLOW_ALERT: &str = ", {slowerThan: 1s, percentile: 50, for: 5m}";

const RECEIVERS: &str = "\
apiVersion: probity/v1
kind: Receiver
metadata: {name: chat}
spec: {slack: {url: {secretRef: chat-url}}}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: pager}
spec: {pagerduty: {routingKey: {secretRef: pager-key}}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: all}
spec: {receivers: [chat], groupBy: [incident], groupWait: 5s}
---
apiVersion: probity/v1
kind: Route
metadata: {name: pages}
spec: {match: {severity: page}, receivers: [pager]}
";

fn parse(text: String) -> Vec<Resource> {
    let parsed = probity_resources::parse(&[SourceFile { name: "a.yaml".into(), text }], "default");
    assert!(parsed.problems.is_empty(), "{:?}", parsed.problems);
    parsed.resources.into_iter().map(|parsed| parsed.resource).collect()
}

pub(crate) fn receivers() -> Vec<Resource> {
    parse(RECEIVERS.to_owned())
}

/// What users have made of a probe so far.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Version {
    pub(crate) name: &'static str,
    pub(crate) targets: Set,
    pub(crate) edits: u32,
}

pub(crate) fn probe(probe: &Probe, version: Version) -> Vec<Resource> {
    let Version { name, targets, edits } = version;
    let interval_s = probe.interval_us / SECOND_US;
    let slow = if probe.has_slow_alert { SLOW_ALERT } else { "" };
    let mut fields = vec![format!("alerts: [{{downFor: {}s}}{slow}]", (2 * interval_s).min(60))];
    if probe.is_job() {
        let push = format!("every: {interval_s}s, grace: {}s", 20 - edits);
        fields.push(format!("push: {{{push}, token: {{secretRef: job-token}}}}"));
    } else {
        let listed = (0..probe.targets).filter(|target| has(targets, *target));
        let urls = Vec::from_iter(listed.map(|at| format!("'https://{}.example/'", TARGETS[at])));
        fields.push(match probe.targets {
            1 => "target: 'https://www.example/'".to_owned(),
            _ => format!("targets: [{}]", urls.join(", ")),
        });
        fields.push(format!("interval: {interval_s}s, timeout: {}s", 5 - edits));
        fields.push("placement: {zones: all}".to_owned());
    }
    if probe.has_slo {
        fields.push("slo: 99.9%".to_owned());
    }
    let spec = fields.join(", ");
    parse(format!(
        "{{apiVersion: probity/v1, kind: Probe, metadata: {{name: {name}}}, spec: {{{spec}}}}}"
    ))
}

/// A maintenance window that starts now. `probing` is `continue` or `pause`.
pub(crate) fn window(probe: &str, length_us: i64, probing: &str) -> Vec<Resource> {
    let length_s = length_us / SECOND_US;
    parse(format!(
        "apiVersion: probity/v1
kind: Maintenance
metadata: {{name: work}}
spec: {{selector: {{names: [{probe}]}}, schedule: {{duration: {length_s}s}}, probing: {probing}}}
"
    ))
}

/// The jobs of a storm.
pub(crate) fn jobs(numbers: Range<usize>) -> Vec<Resource> {
    let job = |number: usize| {
        format!(
            "apiVersion: probity/v1
kind: Probe
metadata: {{name: storm-{number}}}
spec:
  alerts: [{{downFor: 60s}}]
  push: {{every: 60s, grace: 20s, token: {{secretRef: job-token}}}}
"
        )
    };
    parse(Vec::from_iter(numbers.map(job)).join("---\n"))
}

/// The settings of the coordinator, given the present `names` of the probes. Each probe is a public
/// service with its first name.
pub(crate) fn configuration(history: &History, names: &[&str], dir: &Path) -> CoordinatorConfig {
    let service = |(probe, name): (&Probe, &&str)| {
        format!("{{name: {}, probes: [default/{name}]}}", probe.name)
    };
    let services = Vec::from_iter(history.probes.iter().zip(names).map(service)).join(", ");
    let text = format!(
        "cluster: oracle
name: c1
dataDir: data
listen: {{http: '127.0.0.1:0', grpc: '127.0.0.1:0'}}
statusPage:
  listen: 127.0.0.1:0
  title: Example
  showUptime: true
  regions: {{office: office, fra: fra, sin: sin}}
  services: [{services}]
"
    );
    let path = dir.join("coordinator.yaml");
    std::fs::write(&path, text).expect("a file");
    let mut config = CoordinatorConfig::load(&path, true).expect("a valid configuration");
    config.data_dir = dir.join("data");
    config
}
