//! Measures how three coordinators process the reports of a large fleet.
//!
//! Simulated probers, each with its own stream, send the rows that real probers would send, in real
//! time. The results are the accounted runs, processor time, memory, written bytes, and the time
//! until a row is acknowledged.
//! The probers are simulated because a thousand real ones would leave no processor time for the
//! coordinators. Stream, placement, log, account and acknowledgement are the real ones.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use probity_proto::slots::Schedule;
use probity_proto::v1::coordinator_message::Message as ToProber;
use probity_proto::v1::prober_message::Message as FromProber;
use probity_proto::v1::*;
use probity_rpc::MESSAGE_BYTES_MAX;
use probity_rpc::client::channel;
use probity_rpc::v1::fleet_client::FleetClient;
use probity_rpc::v1::{ApplyRequest, ReadRequest, SourceFile};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::cluster::Cluster;
use crate::stats::{cpu_seconds, percentile, print_table, rss_mib, written_bytes};

type Error = Box<dyn std::error::Error>;

/// How many targets each probe has. Each target is one check.
const TARGETS: usize = 1_000;
/// How many simulated probers share one TCP connection. These probers have no client certificates,
/// and a coordinator accepts only a few hundred connections from such clients.
const PER_CONNECTION: usize = 8;
/// How often rows are sent.
const FLUSH: Duration = Duration::from_secs(10);
/// When a row reports bad runs, it includes the details of at most this many runs.
const DETAILS: u64 = 4;
/// How long the benchmark waits for all checks to get a prober.
const READY_TIMEOUT: Duration = Duration::from_secs(180);

/// The size of the benchmark.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) probers: usize,
    pub(crate) checks: usize,
    pub(crate) seconds: u64,
}

/// Statistics that all simulated probers collect together, such as the number of rows sent and the
/// time until each acknowledgement.
#[derive(Debug, Default)]
struct Seen {
    /// How many assignments the probers received.
    assigned: usize,
    rows: u64,
    runs: u64,
    bytes: u64,
    ack_ms: Vec<f64>,
    streams_lost: u64,
    bad: bool,
}

type Shared = Rc<RefCell<Seen>>;

pub(crate) async fn run(probity: &Path, plan: Plan) -> Result<(), Error> {
    let mut rows = vec![
        [
            "",
            "runs/s",
            "rows/s",
            "ack p50",
            "ack p99",
            "cpu leader",
            "cpu followers",
            "cpu/row",
            "memory",
            "disk writes",
        ]
        .map(str::to_owned)
        .to_vec(),
    ];
    let cluster = Cluster::start(probity).await?;
    let leader = cluster.leader().await?;
    let seen: Shared = Rc::default();
    let began = Instant::now();
    let mut channels = Vec::new();
    for n in 0..plan.probers {
        if n % PER_CONNECTION == 0 {
            channels =
                cluster.servers.iter().map(|s| channel(s, None)).collect::<Result<_, _>>()?;
        }
        let (channels, seen) = (channels.clone(), seen.clone());
        tokio::task::spawn_local(
            async move { Prober::new(n).serve(&channels, leader, &seen).await },
        );
        if n % 50 == 49 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    apply(&cluster, plan.checks / plan.probers * plan.probers).await?;
    wait_for_assignments(&seen, plan.checks / plan.probers * plan.probers).await?;
    println!(
        "{} probers have {} checks after {:.1} s",
        plan.probers,
        seen.borrow().assigned,
        began.elapsed().as_secs_f64()
    );
    for bad in [false, true] {
        seen.borrow_mut().bad = bad;
        // Each prober sends rows of this kind once before the measurement starts.
        tokio::time::sleep(FLUSH + Duration::from_secs(2)).await;
        rows.push(
            measure(
                &cluster,
                leader,
                &seen,
                if bad { "every run bad" } else { "every run good" },
                plan.seconds,
            )
            .await?,
        );
    }
    print_table(&rows);
    println!("{}", account(&cluster).await?);
    let lost = seen.borrow().streams_lost;
    if lost > 0 {
        println!("{lost} streams broke during the benchmark");
    }
    Ok(())
}

async fn apply(cluster: &Cluster, checks: usize) -> Result<(), Error> {
    let mut operator = cluster.operator();
    for (p, first) in (0..checks).step_by(TARGETS).enumerate() {
        let targets: Vec<String> = (first..checks.min(first + TARGETS))
            .map(|t| format!("    - {{key: t{t:06}, address: \"10.0.0.1:{}\"}}", 1 + t % 60_000))
            .collect();
        let text = format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: p{p:03}}}\nspec:\n  interval: \
             1s\n  timeout: 500ms\n  placement: {{count: 1}}\n  verdict: {{quorum: 1}}\n  tcp: \
             {{address: \"$(target.address)\"}}\n  targets:\n    static:\n{}\n",
            targets.join("\n")
        );
        let request = ApplyRequest {
            request_id: probity_rpc::client::request_id(),
            files: vec![SourceFile { name: "bench.yaml".to_owned(), text }],
            default_namespace: "default".to_owned(),
            ..ApplyRequest::default()
        };
        let reply = operator.call(async |mut c| c.apply(request.clone()).await).await?;
        if let Some(problem) = reply.problems.first() {
            return Err(format!("the cluster rejected the probes: {problem:?}").into());
        }
    }
    Ok(())
}

async fn wait_for_assignments(seen: &Shared, checks: usize) -> Result<(), Error> {
    let deadline = Instant::now() + READY_TIMEOUT;
    while seen.borrow().assigned < checks {
        if Instant::now() > deadline {
            return Err(format!(
                "only {} of {checks} checks reached a prober",
                seen.borrow().assigned
            )
            .into());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

async fn measure(
    cluster: &Cluster,
    leader: usize,
    seen: &Shared,
    label: &str,
    seconds: u64,
) -> Result<Vec<String>, Error> {
    let pids: Vec<u32> = cluster.members.iter().map(|m| m.0.id()).collect();
    let usage = || pids.iter().map(|p| (cpu_seconds(*p), written_bytes(*p))).collect::<Vec<_>>();
    let before = usage();
    {
        let mut seen = seen.borrow_mut();
        (seen.rows, seen.runs, seen.bytes) = (0, 0, 0);
        seen.ack_ms.clear();
    }
    let began = Instant::now();
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let (took, after) = (began.elapsed().as_secs_f64(), usage());
    let mut seen = seen.borrow_mut();
    seen.ack_ms.sort_by(f64::total_cmp);
    let cpu: Vec<f64> = before.iter().zip(&after).map(|(b, a)| (a.0 - b.0) / took).collect();
    let followers: f64 = cpu.iter().enumerate().filter(|(i, _)| *i != leader).map(|(_, c)| c).sum();
    let written: u64 = before.iter().zip(&after).map(|(b, a)| a.1.saturating_sub(b.1)).sum();
    Ok(vec![
        label.to_owned(),
        format!("{:.0}", seen.runs as f64 / took),
        format!("{:.0}", seen.rows as f64 / took),
        format!("{:.0} ms", percentile(&seen.ack_ms, 50.0)),
        format!("{:.0} ms", percentile(&seen.ack_ms, 99.0)),
        format!("{:.0} %", cpu[leader] * 100.0),
        format!("{:.0} %", followers * 50.0),
        format!("{:.0} us", cpu.iter().sum::<f64>() * took * 1e6 / seen.rows.max(1) as f64),
        pids.iter().map(|p| format!("{:.0}", rss_mib(*p))).collect::<Vec<_>>().join("/") + " MiB",
        format!(
            "{:.1} MiB/s each for {:.1} MiB/s of rows",
            written as f64 / took / 3.0 / 1_048_576.0,
            seen.bytes as f64 / took / 1_048_576.0
        ),
    ])
}

/// Asks the cluster how many runs it has counted (good, bad, missed and so on). Returns the counts
/// as a line of text.
async fn account(cluster: &Cluster) -> Result<String, Error> {
    let request = ReadRequest { path: "/api/v1/status".to_owned(), stale: false };
    let mut operator = cluster.operator();
    let reply = operator.read(async |mut c| c.read(request.clone()).await).await?;
    let status: Value = serde_json::from_str(&reply.json)?;
    Ok(format!("runs in the cluster's account: {}", status["runs"]))
}

fn now_us() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_micros() as i64)
}

/// A simulated prober. It follows its assignments and reports the results that the benchmark wants.
struct Prober {
    name: String,
    spool_id: String,
    number: usize,
    sequence: u64,
    /// Maps the id of each assignment to its schedule and its first unreported slot.
    assignments: BTreeMap<u64, (Schedule, u64)>,
    /// Unacknowledged rows, with their last sequence number and the time when they were first sent.
    sent: VecDeque<(u64, Instant, Vec<ReportRow>)>,
}

impl Prober {
    fn new(number: usize) -> Prober {
        let name = format!("prober-{number:04}");
        Prober {
            spool_id: format!("{name}-1"),
            name,
            number,
            sequence: 0,
            assignments: BTreeMap::new(),
            sent: VecDeque::new(),
        }
    }

    /// Keeps a stream to a coordinator open until the benchmark ends. When a stream ends, it tries
    /// the next coordinator.
    async fn serve(mut self, channels: &[tonic::transport::Channel], leader: usize, seen: &Shared) {
        for channel in channels.iter().cycle().skip(leader) {
            if let Err(e) = self.stream(channel.clone(), seen).await {
                let mut seen = seen.borrow_mut();
                seen.streams_lost += 1;
                if seen.streams_lost == 1 {
                    eprintln!("{}: {e}", self.name);
                }
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    async fn stream(
        &mut self,
        channel: tonic::transport::Channel,
        seen: &Shared,
    ) -> Result<(), Error> {
        let mut client = FleetClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let (tx, rx) = mpsc::channel(64);
        let labels = [("zone".to_owned(), format!("z{}", self.number % 10))].into();
        let capability =
            Capability { name: "probe/tcp".to_owned(), available: true, ..Capability::default() };
        let hello = ProberHello {
            name: self.name.clone(),
            labels,
            spool_id: self.spool_id.clone(),
            capabilities: vec![capability],
            ..ProberHello::default()
        };
        tx.send(ProberMessage { message: Some(FromProber::Hello(hello)) }).await?;
        let mut incoming = client.session(ReceiverStream::new(rx)).await?.into_inner();
        let mut heartbeat = tokio::time::interval(Duration::from_secs(1));
        // The probers of a real fleet do not flush at the same moment.
        let offset = FLUSH.mul_f64(self.number as f64 * 0.618 % 1.0);
        let mut flush = tokio::time::interval_at(tokio::time::Instant::now() + offset, FLUSH);
        let mut acknowledged = false;
        loop {
            tokio::select! {
                message = incoming.message() => match message?.and_then(|m| m.message) {
                    Some(ToProber::Desired(set)) => self.follow(set, seen),
                    Some(ToProber::Ack(ack)) => {
                        while self.sent.front().is_some_and(|(s, ..)| *s <= ack.sequence) {
                            let Some((_, at, _)) = self.sent.pop_front() else { break };
                            seen.borrow_mut().ack_ms.push(at.elapsed().as_secs_f64() * 1e3);
                        }
                        // The first acknowledgement of a stream shows which rows to send again.
                        if !std::mem::replace(&mut acknowledged, true) {
                            for (_, _, rows) in &self.sent {
                                let rows = FromProber::Rows(ReportRows { rows: rows.clone() });
                                tx.send(ProberMessage { message: Some(rows) }).await?;
                            }
                        }
                    }
                    Some(ToProber::NotLeader(_)) | None => return Err("the stream ended".into()),
                    _ => {}
                },
                _ = heartbeat.tick() => {
                    let beat = FromProber::Heartbeat(Heartbeat::default());
                    tx.send(ProberMessage { message: Some(beat) }).await?;
                }
                _ = flush.tick(), if acknowledged => {
                    let rows = self.rows(seen);
                    if !rows.is_empty() {
                        self.sent.push_back((self.sequence, Instant::now(), rows.clone()));
                        let rows = FromProber::Rows(ReportRows { rows });
                        tx.send(ProberMessage { message: Some(rows) }).await?;
                    }
                }
            }
        }
    }

    fn follow(&mut self, set: DesiredSet, seen: &Shared) {
        let before = self.assignments.len();
        if set.base_revision == 0 {
            self.assignments.clear();
        }
        for id in &set.removed {
            self.assignments.remove(id);
        }
        for a in set.assignments {
            let schedule = Schedule { interval_us: a.interval_us.max(1), phase_us: a.phase_us };
            let first = schedule.first_at_or_after(a.from_us).max(a.next_n);
            self.assignments.entry(a.id).or_insert((schedule, first));
        }
        let mut seen = seen.borrow_mut();
        seen.assigned = seen.assigned + self.assignments.len() - before;
    }

    /// Builds the rows for the slots that have come due since the last call.
    fn rows(&mut self, seen: &Shared) -> Vec<ReportRow> {
        let mut seen = seen.borrow_mut();
        let now = now_us();
        let mut rows = Vec::with_capacity(self.assignments.len());
        for (id, (schedule, next)) in &mut self.assignments {
            let to = schedule.first_at_or_after(now);
            if to <= *next {
                continue;
            }
            self.sequence += 1;
            let row = row(
                &self.name,
                &self.spool_id,
                self.sequence,
                (*id, *schedule),
                *next..to,
                seen.bad,
            );
            seen.rows += 1;
            seen.runs += to - *next;
            seen.bytes += prost::Message::encoded_len(&row) as u64;
            *next = to;
            rows.push(row);
        }
        rows
    }
}

fn row(
    prober: &str,
    spool_id: &str,
    sequence: u64,
    (assignment, schedule): (u64, Schedule),
    slots: std::ops::Range<u64>,
    bad: bool,
) -> ReportRow {
    let count = slots.end - slots.start;
    let reason = if bad { Reason::ConnectRefused } else { Reason::Good };
    let phase =
        |name: &str, start_us, duration_us| Phase { name: name.to_owned(), start_us, duration_us };
    let detail = |n: u64| RunDetail {
        n,
        started_at_us: schedule.due(n),
        duration_us: 1_234,
        reason: reason as i32,
        phases: vec![phase("resolve", 0, 200), phase("connect", 200, 1_034)],
        message: if bad { "10.0.0.1:1234: connection refused".to_owned() } else { String::new() },
        trace_id: if bad { "4bf92f3577b34da6a3ce929d0e0e4736".to_owned() } else { String::new() },
        peer: "10.0.0.1:1234".to_owned(),
        lag_us: 100,
        ..RunDetail::default()
    };
    ReportRow {
        http_status: 200,
        look: None,
        extra_run: None,
        game_day_runs: Vec::new(),
        game_day_good_at_us: 0,
        packets: Vec::new(),
        path: None,
        prober: prober.to_owned(),
        spool_id: spool_id.to_owned(),
        sequence,
        assignment,
        first_n: slots.start,
        outcomes: vec![OutcomeRun { count: count as u32, reason: reason as i32, slower_than: 0 }],
        latency: (!bad).then(|| LatencySketch {
            index: vec![160, 161, 164],
            count: vec![count - 2.min(count), 1.min(count), 1.min(count.saturating_sub(1))],
        }),
        details: if bad {
            (slots.end - DETAILS.min(count)..slots.end).map(detail).collect()
        } else {
            vec![detail(slots.end - 1)]
        },
        clock_error_us: 500,
        retried: 0,
    }
}
