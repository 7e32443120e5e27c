//! Clients that write and read. They record their writes and the answers, and every answer must fit
//! into one linear history.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;

use crate::harness::Client;

/// The number of keys per writer.
const KEYS: u64 = 5;

/// What a writer knows about one key.
#[derive(Debug, Default, Clone)]
pub(crate) struct Key {
    pub(crate) acknowledged: u64,
    /// The number of acknowledged writes.
    pub(crate) writes: usize,
    /// Values whose writes were not acknowledged. Such a write may already be applied, or may be
    /// applied later.
    pub(crate) unknown: BTreeSet<u64>,
}

impl Key {
    fn may_hold(&self, value: u64, since: u64) -> bool {
        value >= since || self.unknown.contains(&value)
    }
}

pub(crate) type History = Arc<Mutex<BTreeMap<String, Key>>>;

/// The results of one writer: its acknowledged writes, and the number of writes with an unknown
/// outcome.
#[derive(Debug, Default)]
pub(crate) struct Written {
    pub(crate) acknowledged: BTreeSet<(String, u64)>,
    pub(crate) unknown: u64,
}

pub(crate) fn write(
    client: &Client,
    dir: &Path,
    writer: usize,
    history: &History,
    stop: &AtomicBool,
) -> Written {
    let file = dir.join(format!("writer-{writer}.yaml"));
    let mut written = Written::default();
    for n in 1.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let name = format!("w{writer}-{}", n % KEYS);
        let text = format!(
            "apiVersion: probity/v1\nkind: Receiver\n\
             metadata: {{name: {name}, annotations: {{write: \"{n}\"}}}}\n\
             spec: {{webhook: {{url: \"http://127.0.0.1:9/{n}\"}}}}\n"
        );
        std::fs::write(&file, text).expect("a file");
        history.lock().expect("whole").entry(name.clone()).or_default().unknown.insert(n);
        let said = client.run(&["apply", "-f", &file.display().to_string()]);
        assert!([0, 1, 3].contains(&said.code), "{said:?}");
        if said.code == 0 {
            let mut history = history.lock().expect("whole");
            let key = history.get_mut(&name).expect("it was noted");
            key.unknown.remove(&n);
            key.acknowledged = n;
            key.writes += 1;
            written.acknowledged.insert((name, n));
        } else {
            written.unknown += 1;
        }
    }
    written
}

/// Maps each receiver's name to the number at the end of its webhook URL. The test uses receivers
/// as a key-value store: the name is the key, and that number is the value.
pub(crate) fn values(receivers: &Value) -> BTreeMap<String, u64> {
    let items = receivers["items"].as_array().cloned().unwrap_or_default();
    let value = |item: &Value| {
        let name = item["metadata"]["name"].as_str()?.to_owned();
        let n = item["spec"]["webhook"]["url"].as_str()?.rsplit('/').next()?.parse().ok()?;
        Some((name, n))
    };
    items.iter().filter_map(value).collect()
}

/// Reads in a loop and checks that reads are linearizable: each contains everything that was
/// acknowledged before it began. Returns the number of reads.
pub(crate) fn read(client: &Client, history: &History, stop: &AtomicBool) -> u64 {
    let mut reads = 0;
    while !stop.load(Ordering::Relaxed) {
        let before = history.lock().expect("whole").clone();
        if let Some(receivers) =
            client.json(&["get", "receivers"]).filter(|r| r["items"].is_array())
        {
            let (found, after) = (values(&receivers), history.lock().expect("whole").clone());
            for (name, key) in before.iter().filter(|(_, k)| k.acknowledged > 0) {
                let value = found.get(name).copied().unwrap_or(0);
                assert!(
                    after[name].may_hold(value, key.acknowledged)
                        || key.may_hold(value, key.acknowledged),
                    "{name} is {value}, after {key:?}"
                );
            }
            reads += 1;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    reads
}
