//! Keeps the recordings of failed journeys in the data directory, one file for each run.
//!
//! If they take too much room, the probe with most bytes loses one of its closest runs.
//! So a long outage is thinned out, and does not push out other incidents.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use data_encoding::HEXLOWER;
use probity_proto::check::CheckName;
use probity_proto::v1::{Recording, RecordingRequest};
use prost::Message;

const BYTES_MAX: u64 = 128 << 20;
/// A file counts as at least this large, which limits their number to 2,048.
const FILE_BYTES_MIN: u64 = 64 << 10;
const AGE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

#[derive(Debug, Clone)]
pub(crate) struct Recordings {
    dir: PathBuf,
}

struct File {
    path: PathBuf,
    age: Duration,
    bytes: u64,
}

impl Recordings {
    pub(crate) fn new(data_dir: &Path) -> Recordings {
        Recordings { dir: data_dir.join("recordings") }
    }

    /// The names are hashed, so a request can name no other file, and no run of another probe.
    fn path(&self, namespace: &str, probe: &str, run: u128) -> PathBuf {
        let name = CheckName { namespace, probe, target: "" }.to_string();
        let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
        let hash = HEXLOWER.encode(&digest.as_ref()[..16]);
        self.dir.join(format!("{hash}.{run:032x}"))
    }

    /// Stores a recording in the background, so that a slow disk never delays the run's report.
    pub(crate) fn keep(&self, run: u128, recording: Box<Recording>) {
        let all = self.clone();
        tokio::task::spawn_blocking(move || {
            if let Err(error) = all.write(run, &recording) {
                tracing::warn!(%error, check = recording.check, "could not store a recording");
            }
            all.prune();
        });
    }

    fn write(&self, run: u128, recording: &Recording) -> io::Result<()> {
        let name = CheckName::parse(&recording.check).ok_or(io::ErrorKind::InvalidInput)?;
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        fs::write(self.path(name.namespace, name.probe, run), recording.encode_to_vec())
    }

    pub(crate) async fn read(&self, asked: &RecordingRequest) -> Option<Recording> {
        let run = u128::from_str_radix(&asked.run, 16).ok()?;
        let bytes = tokio::fs::read(self.path(&asked.namespace, &asked.probe, run)).await.ok()?;
        let mut recording = Recording::decode(bytes.as_slice()).ok()?;
        if !asked.with_trace {
            recording.trace.clear();
        }
        Some(recording)
    }

    /// Lets old recordings end while no new one is stored.
    pub(crate) async fn prune_hourly(self) {
        loop {
            tokio::time::sleep(Duration::from_secs(3_600)).await;
            let all = self.clone();
            let _ = tokio::task::spawn_blocking(move || all.prune()).await;
        }
    }

    /// Deletes the recordings beyond the limits.
    fn prune(&self) {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let files = entries.filter_map(|entry| {
            let metadata = entry.metadata().ok()?;
            let age = metadata.modified().ok()?.elapsed().unwrap_or_default();
            Some(File { path: entry.path(), age, bytes: metadata.len().max(FILE_BYTES_MIN) })
        });
        for file in surplus(files.collect()) {
            let _ = fs::remove_file(file.path);
        }
    }
}

fn surplus(mut files: Vec<File>) -> Vec<File> {
    files.sort_by_key(|file| file.age);
    let mut surplus = files.split_off(files.partition_point(|file| file.age <= AGE_MAX));
    let bytes = |files: &[File]| files.iter().map(|file| file.bytes).sum::<u64>();
    let mut total = bytes(&files);
    let mut by_probe: BTreeMap<PathBuf, Vec<File>> = BTreeMap::new();
    for file in files {
        by_probe.entry(file.path.with_extension("")).or_default().push(file);
    }
    while total > BYTES_MAX
        && let Some(largest) = by_probe.values_mut().max_by_key(|files| bytes(files))
    {
        let file = largest.remove(least_needed(largest));
        total -= file.bytes;
        surplus.push(file);
    }
    surplus
}

/// Chooses among the files of a probe, newest first. An alert names one of the first runs of its
/// outage, so the choice is the last of the runs that are closest together.
fn least_needed(files: &[File]) -> usize {
    const FIRST_RUNS: usize = 10;
    let later = 1..files.len().saturating_sub(FIRST_RUNS);
    later.min_by_key(|i| files[i + FIRST_RUNS].age - files[*i].age).unwrap_or(files.len() - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn recording_is_found_only_under_its_own_probe() {
        let dir = tempfile::tempdir().expect("a directory");
        let all = Recordings::new(dir.path());
        let stored =
            Recording { check: "shop/buy/eu".into(), trace: vec![1], ..Default::default() };
        all.write(0xab, &stored).expect("written");

        for (namespace, run, with_trace, trace) in [
            ("shop", "ab", true, Some(vec![1])),
            ("shop", "ab", false, Some(vec![])),
            ("bank", "ab", true, None),
            ("shop", "../ab", true, None),
        ] {
            let asked = RecordingRequest {
                namespace: namespace.into(),
                probe: "buy".into(),
                run: run.into(),
                with_trace,
            };
            assert_eq!(all.read(&asked).await.map(|found| found.trace), trace, "{asked:?}");
        }
    }

    #[test]
    fn long_outage_keeps_its_first_and_newest_runs_and_spares_other_incidents() {
        let file = |probe: &str, minutes: u64| File {
            path: format!("{probe}.{minutes}").into(),
            age: Duration::from_secs(60 * minutes),
            bytes: 1 << 20,
        };
        let mut files: Vec<File> = (0..500).map(|minutes| file("buy", minutes)).collect();
        files.extend([file("buy", 5_000), file("login", 6_000), file("login", 20_000)]);

        let deleted: Vec<PathBuf> = surplus(files).into_iter().map(|file| file.path).collect();

        assert_eq!(deleted.len(), 503 - 128);
        assert!(deleted.contains(&"login.20000".into()));
        for kept in ["buy.0", "buy.495", "buy.499", "buy.5000", "login.6000"] {
            assert!(!deleted.contains(&kept.into()), "{kept}");
        }
    }
}
