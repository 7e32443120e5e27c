//! Keeps API watches open while the cluster is disturbed. A watch is a request that streams
//! changes. The test then checks that the streams kept the guarantees in docs/reference/api.md. A
//! separate task records when the cluster has a leader.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use probity_rpc::v1::ReadRequest;
use serde_json::Value;

use super::load::{Burst, Crowd, Task, run};
use crate::harness::{Client, Server, wait_for};

/// Limits the size of the messages that the test gets while it watches the audit log. Each message
/// repeats all records since the watch began, so the messages keep growing. When a message has more
/// than this many records, the test starts a new watch after the newest record.
const AUDIT_READING: usize = 100;

/// What the test has learnt from streaming the audit log.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    last: Option<u64>,
    index: u64,
    pub(crate) readings: u64,
    pub(crate) streams: u64,
    /// Counts how often each change by the test appears in the audit log. The test changes a
    /// receiver by putting a number into its URL, so the key is (receiver name, number).
    pub(crate) recorded: BTreeMap<(String, u64), u64>,
    wrong: Option<String>,
}

impl Audit {
    /// Processes `reading`, one message from the audit log's stream, and skips records that were
    /// seen before. Notes an error if the records' sequence numbers have a gap. Also notes an error
    /// if `index`, the message's log index, is lower than the previous one.
    fn take(&mut self, index: u64, reading: &Value) {
        if index < self.index {
            self.wrong = Some(format!("index {index} after {}", self.index));
        }
        (self.index, self.readings) = (index, self.readings + 1);
        for item in reading["items"].as_array().into_iter().flatten() {
            let sequence = item["status"]["sequence"].as_u64();
            if sequence <= self.last {
                continue;
            }
            if let (Some(last), Some(now)) = (self.last, sequence)
                && now != last + 1
            {
                self.wrong = Some(format!("audit record {now} after {last}"));
            }
            self.last = sequence;
            if let Some(change) = written(&item["status"]) {
                *self.recorded.entry(change).or_default() += 1;
            }
        }
    }
}

/// Extracts one of the test's writes from the `status` of an audit record. Returns the name of the
/// changed receiver, and the number in its annotation. Returns `None` if the record is about
/// something else.
fn written(status: &Value) -> Option<(String, u64)> {
    let name = status["subject"].as_str()?.strip_prefix("Receiver/")?;
    let number = status["after"]["metadata"]["annotations"]["write"].as_str()?;
    Some((name.to_owned(), number.parse().ok()?))
}

/// The history of leaders.
#[derive(Debug)]
pub(crate) struct Leaders {
    led_at: Instant,
    pub(crate) longest_without: Duration,
    pub(crate) terms: std::collections::BTreeSet<u64>,
}

/// The watches that stay open for the whole test. They observe four things in the cluster: its
/// audit log, its receivers, its events and its changes of leader.
pub(crate) struct Watches {
    pub(crate) audit: Arc<Mutex<Audit>>,
    pub(crate) leaders: Arc<Mutex<Leaders>>,
    _followers: Burst,
    receivers: (Server, PathBuf),
    events: (Server, PathBuf),
}

impl Watches {
    pub(crate) fn start(crowd: &Crowd, client: &Client, dir: &Path) -> Watches {
        let audit = Arc::new(Mutex::new(Audit::default()));
        let leaders = Arc::new(Mutex::new(Leaders {
            led_at: Instant::now(),
            longest_without: Duration::ZERO,
            terms: Default::default(),
        }));
        let (followed, led) = (audit.clone(), leaders.clone());
        let (operator, members) = (crowd.operator(), crowd.operators_of_one());
        let followers = run(move || {
            let leaders =
                members.into_iter().map(|o| Box::pin(follow_leader(o, led.clone())) as Task);
            leaders.chain([Box::pin(follow_audit(operator, followed)) as Task]).collect()
        });
        let command = |name: &str, args: &[&str]| {
            let log = dir.join(name);
            (Server::spawn(client.command(args), &log), log)
        };
        Watches {
            audit,
            leaders,
            _followers: followers,
            receivers: command("watched-receivers", &["get", "receivers", "-w", "-o", "json"]),
            events: command("watched-events", &["events", "-w", "-o", "json"]),
        }
    }

    /// Checks that every watch has caught up with the cluster, and that its messages arrived in
    /// order. Call this after the cluster has recovered and all clients have stopped writing.
    /// Returns how many messages the audit watch and the receiver watch got in total.
    pub(crate) fn check(mut self, client: &Client) -> u64 {
        wait_for("the last audit record to reach its watch", || {
            let newest = client.json(&["audit"]).and_then(|a| sequences(&a).last().copied())?;
            let audit = self.audit.lock().expect("whole");
            assert_eq!(audit.wrong, None);
            (audit.last == Some(newest)).then_some(())
        });
        for (process, log) in [&mut self.receivers, &mut self.events] {
            assert_eq!(process.ended(), None, "a watch ended: {}", tail(log));
        }
        let states = wait_for("the last state to reach its watch", || {
            let now = client.json(&["get", "receivers"])?;
            let readings = lines(&self.receivers.1);
            (readings.last()?["items"] == now["items"]).then_some(readings)
        });
        let indexes: Vec<u64> = states.iter().filter_map(|r| r["asOf"]["index"].as_u64()).collect();
        assert!(indexes.is_sorted(), "a watch of states went back: {indexes:?}");
        self.check_events(client);
        self.audit.lock().expect("whole").readings + states.len() as u64
    }

    /// Checks that `probity events -w` printed each event once and in order. Ignores events that
    /// are older than the first printed one.
    fn check_events(&self, client: &Client) {
        wait_for("the last event to reach its watch", || {
            let all = sequences(&client.json(&["events"])?);
            let seen: Vec<u64> = lines(&self.events.1).iter().flat_map(sequences).collect();
            assert!(seen.is_sorted_by(|a, b| a < b), "events out of order, or twice: {seen:?}");
            // Older events may have been deleted, so compare those since the first one that the
            // watch saw.
            let first = seen.first()?;
            let kept: Vec<u64> = all.iter().copied().filter(|s| s >= first).collect();
            let of_these: Vec<u64> =
                seen.iter().copied().filter(|s| kept.first().is_some_and(|f| s >= f)).collect();
            (of_these == kept).then_some(())
        });
    }
}

/// Returns the sequence numbers in a list, or that of a single item.
fn sequences(value: &Value) -> Vec<u64> {
    let items = value["items"].as_array().cloned().unwrap_or_else(|| vec![value.clone()]);
    items.iter().filter_map(|item| item["status"]["sequence"].as_u64()).collect()
}

/// Returns the JSON values that a command printed, without its notes for people.
fn lines(log: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    // The first list is printed over several lines.
    let json: Vec<&str> = text.lines().filter(|line| !line.starts_with("note: ")).collect();
    let json = json.join("\n");
    serde_json::Deserializer::from_str(&json).into_iter::<Value>().map_while(Result::ok).collect()
}

fn tail(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    text.lines().rev().take(3).collect::<Vec<_>>().join("\n")
}

async fn follow_audit(mut operator: probity_rpc::client::Operator, audit: Arc<Mutex<Audit>>) {
    loop {
        let after = audit.lock().expect("whole").last.map(|last| format!("?after={last}"));
        let path = format!("/api/v1/audit{}", after.unwrap_or_default());
        let request = ReadRequest { path, stale: true };
        let watch = operator.read(async |mut c| c.watch(request.clone()).await).await;
        let Ok(mut stream) = watch else { continue };
        audit.lock().expect("whole").streams += 1;
        while let Ok(Some(reply)) = stream.message().await {
            let reading: Value = serde_json::from_str(&reply.json).expect("JSON");
            audit.lock().expect("whole").take(reply.index, &reading);
            if reading["items"].as_array().is_some_and(|items| items.len() > AUDIT_READING) {
                break;
            }
        }
    }
}

async fn follow_leader(mut operator: probity_rpc::client::Operator, leaders: Arc<Mutex<Leaders>>) {
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let request = ReadRequest { path: "/api/v1/status".to_owned(), stale: true };
        let read = operator.read(async |mut c| c.read(request.clone()).await);
        let Ok(Ok(reply)) = tokio::time::timeout(Duration::from_secs(1), read).await else {
            continue;
        };
        let status: Value = serde_json::from_str(&reply.json).expect("JSON");
        let mut leaders = leaders.lock().expect("whole");
        leaders.terms.extend(status["term"].as_u64());
        if status["leader"]["name"].is_string()
            && status["leader"]["name"] == status["asOf"]["member"]
        {
            leaders.longest_without = leaders.longest_without.max(leaders.led_at.elapsed());
            leaders.led_at = Instant::now();
        }
    }
}
