//! Measures whether a storm delays other pages. Many probes fail in the same second, and a few
//! unrelated ones fail in the seconds after it, while the queues are long.
//!
//! All alerts go to one webhook and one Slack channel. The clock of a page starts when its alert
//! fires, and stops when the receiver has a message that names it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use serde_json::Value;

use crate::cluster::Cluster;
use crate::notify::{apply, listen, serve, start_prober};
use crate::stats::print_table;

type Error = Box<dyn std::error::Error>;

/// The number of unrelated probes. The first fails one second after the storm, the second two.
const PAGES: u32 = 3;
/// The time limit for all probes to run, and again for all alerts to arrive.
const PATIENCE: Duration = Duration::from_secs(120);
/// The goal: each unrelated page arrives within this time.
const TARGET_S: f64 = 2.0;
const RECEIVERS: [&str; 2] = ["webhook", "slack"];

#[derive(Debug, Default)]
struct Seen {
    probes: BTreeSet<String>,
    storm_at: Option<Instant>,
    /// When the alert of each probe fired, in seconds since 1970.
    fired: BTreeMap<String, f64>,
    inboxes: BTreeMap<String, Inbox>,
}

#[derive(Debug, Default)]
struct Inbox {
    messages: usize,
    /// When each probe was first named, in seconds since 1970.
    named: BTreeMap<String, f64>,
}

#[derive(Debug, Clone, Default)]
struct Shared(Arc<Mutex<Seen>>);

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn wait(&self, is_done: impl Fn(&Seen) -> bool) -> bool {
        let deadline = Instant::now() + PATIENCE;
        while !is_done(&self.lock()) && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        is_done(&self.lock())
    }

    /// Answers as the target of a probe.
    fn answer_probe(&self, path: &str) -> u16 {
        let (mut seen, probe) = (self.lock(), path.trim_start_matches('/'));
        seen.probes.insert(probe.to_owned());
        let delay_s = probe.strip_prefix("page-").and_then(|n| n.parse().ok()).unwrap_or(0);
        let is_broken = seen.storm_at.is_some_and(|at| at.elapsed().as_secs() >= delay_s);
        if is_broken { 500 } else { 200 }
    }

    /// Answers as a receiver.
    fn take_message(&self, path: &str, body: &[u8]) -> u16 {
        let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
        let message: Value = serde_json::from_slice(body).unwrap_or_default();
        let Seen { probes, fired, inboxes, .. } = &mut *self.lock();
        let text = match message["data"]["labels"]["probe"].as_str() {
            Some(probe) => {
                let at = message["data"]["startsAt"].as_str().unwrap_or_default().parse();
                let at = at.map(|at: jiff::Timestamp| at.as_duration().as_secs_f64());
                fired.extend(at.map(|at| (probe.to_owned(), at)));
                probe
            }
            None => message["text"].as_str().unwrap_or_default(),
        };
        let inbox = inboxes.entry(path.trim_start_matches('/').to_owned()).or_default();
        inbox.messages += 1;
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        for probe in words.filter(|word| probes.contains(*word)) {
            inbox.named.entry(probe.to_owned()).or_insert(now_s);
        }
        200
    }
}

pub(crate) async fn run(probity: &Path, alerts: usize) -> Result<(), Error> {
    let seen = Shared::default();
    let (target, receiver) = (listen().await?, listen().await?);
    let (target_port, port) = (target.local_addr()?.port(), receiver.local_addr()?.port());
    let (of_target, of_receiver) = (seen.clone(), seen.clone());
    tokio::spawn(serve(target, move |path, _| of_target.answer_probe(path)));
    tokio::spawn(serve(receiver, move |path, body| of_receiver.take_message(path, body)));
    let cluster = Cluster::start(probity).await?;
    cluster.add_secret("slack", &format!("http://127.0.0.1:{port}/slack"))?;
    let dir = tempfile::tempdir()?;
    let _prober = start_prober(probity, dir.path(), &cluster.servers)?;
    apply(&cluster, resources(alerts, target_port, port)).await?;
    let all = alerts + PAGES as usize;
    if !seen.wait(|seen| seen.probes.len() == all).await {
        return Err(format!("only {} of {all} probes ran", seen.lock().probes.len()).into());
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    println!("{alerts} probes fail in the same second, and {PAGES} others after them");
    seen.lock().storm_at = Some(Instant::now());
    let has_all = |inbox: &&Inbox| inbox.named.len() == all;
    seen.wait(|seen| seen.inboxes.values().filter(has_all).count() == RECEIVERS.len()).await;
    report(&seen.lock());
    Ok(())
}

fn report(seen: &Seen) {
    let head = ["receiver", "alerts", "messages", "slowest alert", "slowest page", "target", ""];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    let empty = Inbox::default();
    for receiver in RECEIVERS {
        let inbox = seen.inboxes.get(receiver).unwrap_or(&empty);
        let slowest = |prefix: &str| {
            let probes = seen.probes.iter().filter(|probe| probe.starts_with(prefix));
            let delay = |probe: &String| Some(inbox.named.get(probe)? - seen.fired.get(probe)?);
            probes.map(|probe| delay(probe).unwrap_or(f64::INFINITY)).fold(0.0, f64::max)
        };
        rows.push(vec![
            receiver.to_owned(),
            inbox.named.len().to_string(),
            inbox.messages.to_string(),
            format!("{:.2} s", slowest("storm-")),
            format!("{:.2} s", slowest("page-")),
            format!("{TARGET_S} s"),
            if slowest("page-") < TARGET_S { "met" } else { "MISSED" }.to_owned(),
        ]);
    }
    print_table(&rows);
}

fn resources(alerts: usize, target: u16, receiver: u16) -> String {
    let document = |kind: &str, name: &str, spec: &str| {
        format!("---\napiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: {name}}}\n{spec}\n")
    };
    let webhook = format!("spec: {{webhook: {{url: 'http://127.0.0.1:{receiver}/webhook'}}}}");
    let mut text = [
        document("Receiver", "webhook", &webhook),
        document("Receiver", "slack", "spec: {slack: {url: {secretRef: slack}}}"),
        document("Route", "all", "spec: {receivers: [webhook, slack]}"),
    ]
    .concat();
    let storm = (0..alerts).map(|n| format!("storm-{n}"));
    for name in storm.chain((1..=PAGES).map(|n| format!("page-{n}"))) {
        let url = format!("http://127.0.0.1:{target}/{name}");
        let spec = format!("spec: {{interval: 1s, target: '{url}', alerts: [{{downFor: 1s}}]}}");
        text += &document("Probe", &name, &spec);
    }
    text
}
