//! Runs the storm against three coordinators with real probers.
//!
//! A coordinator also spends processor time on the results of the probes, which Alertmanager does
//! not have. So a quiet window before the storm measures the same probes without alerts.

use std::path::Path;
use std::time::{Duration, Instant};

use super::mocks::{Mocks, Receiver, Targets};
use super::status::{Sample, sample_during};
use super::{Error, INTERVAL, PAGE, PAGE_DELAYS_S, Plan, STORM, Window};
use super::{measure, report, wait_for_storm};
use crate::cluster::Cluster;
use crate::notify::{apply, start_prober};

const PROBERS: [&str; 3] = ["e1", "e2", "e3"];
/// One apply has this many probes, which is far below its limits.
const PROBES_PER_APPLY: usize = 1_000;
/// A pause for the probers to connect, and later for their first results to arrive.
const SETTLING: Duration = Duration::from_secs(5);
/// With these options, a probe runs once in each interval, and its first bad run fires an alert.
const PROBE_OPTIONS: &str = "placement: {count: 1}, secondLook: none, extraRuns: 0s, \
    verdict: {downAfter: 1}, alerts: [{downFor: 0s}]";

#[derive(Debug)]
pub(super) struct Measured {
    pub(super) quiet: Window,
    pub(super) storm: Window,
    /// The runs of `probity status` during the storm.
    pub(super) samples: Vec<Sample>,
}

/// Measures the storm, and prints Probity's results.
pub(super) async fn run(probity: &Path, plan: &Plan) -> Result<Measured, Error> {
    let mocks = Mocks::start()?;
    let cluster = Cluster::start(probity).await?;
    let dir = tempfile::tempdir()?;
    let _probers = PROBERS
        .into_iter()
        .map(|name| start_prober(probity, name, dir.path(), &cluster.servers))
        .collect::<Result<Vec<_>, Error>>()?;
    let receivers: &[Receiver] = if plan.people { &Receiver::ALL } else { &Receiver::WEBHOOKS };
    apply_receivers(&cluster, &mocks, receivers).await?;
    tokio::time::sleep(SETTLING).await;
    start_probes(&cluster, &mocks, plan).await?;
    tokio::time::sleep(SETTLING).await;

    let pids: Vec<u32> = cluster.members.iter().map(|member| member.0.id()).collect();
    let length = Duration::from_secs(plan.seconds);
    println!("measuring the probes without alerts for {:.0?}", length / 2);
    let quiet = measure(&pids, &mocks, tokio::time::sleep(length / 2));
    let (quiet, _) = sample_during(probity, &cluster.servers, quiet).await;
    let early = quiet.arrivals.messages();
    if early > 0 {
        println!("warning: {early} messages arrived before the storm, and distort the results");
    }

    let pages = PAGE_DELAYS_S.len();
    println!("Probity: {} probes fail, and {pages} unrelated ones after them", plan.storm_alerts);
    mocks.lock().targets = Targets::Broken;
    let storm = measure(&pids, &mocks, wait_for_storm(&mocks, plan, length));
    let (storm, samples) = sample_during(probity, &cluster.servers, storm).await;
    let measured = Measured { quiet, storm, samples };
    report::print_arrivals(&measured.storm, plan, receivers);
    report::print_coordinators(&measured);
    report::print_status(&measured.samples);
    if plan.drain {
        drain(&mocks, plan).await;
    }
    Ok(measured)
}

async fn apply_receivers(
    cluster: &Cluster,
    mocks: &Mocks,
    receivers: &[Receiver],
) -> Result<(), Error> {
    cluster.add_secret("slack", &mocks.receiver_url(Receiver::Slack))?;
    cluster.add_secret("pagerduty", &"0123456789abcdef".repeat(2))?;
    let mut text = String::new();
    for receiver in receivers {
        let url = mocks.receiver_url(*receiver);
        let spec = match receiver {
            Receiver::Healthy | Receiver::Slow | Receiver::Limited => {
                format!("webhook: {{url: '{url}'}}")
            }
            Receiver::Slack => "slack: {url: {secretRef: slack}}".to_owned(),
            Receiver::PagerDuty => {
                format!("pagerduty: {{routingKey: {{secretRef: pagerduty}}, url: '{url}'}}")
            }
        };
        text += &document("Receiver", receiver.name(), &spec);
    }
    let names: Vec<&str> = receivers.iter().map(|receiver| receiver.name()).collect();
    let to_all = format!("receivers: [{}]", names.join(", "));
    text += &document("Route", "all", &to_all);
    // Failures that begin within a minute and have the same routes would be one incident.
    for page in (0..PAGE_DELAYS_S.len()).map(|n| format!("{PAGE}{n}")) {
        text += &document("Route", &page, &format!("match: {{probe: {page}}}, {to_all}"));
    }
    apply(cluster, text).await
}

/// Applies the probes, and waits until each has run.
async fn start_probes(cluster: &Cluster, mocks: &Mocks, plan: &Plan) -> Result<(), Error> {
    let all = plan.all_alerts();
    println!("applying {all} probes, and waiting for their first runs");
    let probe = |name: String, interval_s: u64| {
        let url = mocks.target_url(&name);
        let spec = format!("target: '{url}', interval: {interval_s}s, {PROBE_OPTIONS}");
        document("Probe", &name, &spec)
    };
    let storm = (0..plan.storm_alerts).map(|n| probe(format!("{STORM}{n}"), INTERVAL.as_secs()));
    let pages = (0..PAGE_DELAYS_S.len()).map(|n| probe(format!("{PAGE}{n}"), 1));
    let documents: Vec<String> = storm.chain(pages).collect();
    for piece in documents.chunks(PROBES_PER_APPLY) {
        apply(cluster, piece.concat()).await?;
    }
    mocks.wait(plan.timeout(), |seen| seen.probes.len() >= all).await;
    let ran = mocks.lock().probes.len();
    if ran < all {
        return Err(format!("only {ran} of {all} probes ran; raise --timeout").into());
    }
    Ok(())
}

fn document(kind: &str, name: &str, spec: &str) -> String {
    let head = format!("---\napiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: {name}}}");
    format!("{head}\nspec: {{{spec}}}\n")
}

/// Repairs the targets, and waits for the notifications. The slow webhook can need hours.
async fn drain(mocks: &Mocks, plan: &Plan) {
    println!("\nthe targets are repaired; waiting for the healthy and the limited webhook");
    let began = Instant::now();
    let all = plan.all_alerts();
    mocks.lock().targets = Targets::Working;
    let waiting = mocks.wait(plan.timeout(), |seen| {
        let inboxes = [seen.inbox(Receiver::Healthy), seen.inbox(Receiver::Limited)];
        inboxes.iter().all(|inbox| inbox.firing.len() >= all && inbox.resolved.len() >= all)
    });
    waiting.await;
    println!("{:.0?} after the repair, of {all} alerts:", began.elapsed());
    report::print_drain(&mocks.lock());
}
