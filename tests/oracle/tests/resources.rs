//! Writes the resources of a history as a user would, with the routes that `probity add` writes.

use probity_proto::times::SECOND_US;
use probity_proto::v1::Resource;
use probity_resources::SourceFile;

use crate::history::{History, Probe, Set, TARGETS, has};

pub(crate) const CHAT: &str = "chat";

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

/// A probe with these targets, after this many edits.
pub(crate) fn probe(probe: &Probe, targets: Set, edits: u32) -> Vec<Resource> {
    let (name, interval_s) = (probe.name, probe.interval_us / SECOND_US);
    let mut fields = vec![format!("alerts: [{{downFor: {}s}}]", (2 * interval_s).min(60))];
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

/// The file of the coordinator. Each probe is a public service of the same name.
pub(crate) fn configuration(history: &History) -> String {
    let service =
        |Probe { name, .. }: &Probe| format!("{{name: {name}, probes: [default/{name}]}}");
    let services = Vec::from_iter(history.probes.iter().map(service)).join(", ");
    format!(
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
    )
}
