//! Names the backups in a directory, and removes the old ones.
//!
//! A file's name has the id of its cluster. A server that has lost its data gets a new id, so its
//! empty backups never displace those that can restore it.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use probity_rpc::config::Time;
use probity_rpc::config_object;

use crate::backups::complete::encryptor;

/// The time in a file's name.
const TIME: &str = "%Y%m%dT%H%M%SZ";
/// The names of two backups must differ.
const EVERY_MIN: Duration = Duration::from_secs(1);

/// The backups that a member writes by itself.
#[derive(Debug, Clone)]
pub struct BackupsConfig {
    /// The directory of the files.
    pub dir: PathBuf,
    /// The time between two backups.
    pub every: Duration,
    /// How many files stay.
    pub keep: usize,
}

config_object! {
    /// `backups` in `coordinator.yaml`.
    pub(crate) struct BackupsFile {
        /// Directory of the backups, best on another disk.
        pub(crate) dir: Option<PathBuf> => "backups in dataDir",
        /// Time between two backups.
        every: Time = "24h",
        /// Number of backups to keep. 0 disables backups.
        keep: usize = "7",
        /// Public keys from `age-keygen`. With one or more, backups are encrypted, and also contain
        /// the server's keys, secrets, settings and resource files.
        encrypt_to: Vec<String> = "[]",
    }
}

impl BackupsFile {
    /// The keys also apply to `probity backup`, even with `keep: 0`.
    pub(crate) fn checked_keys(&self, problems: &mut Vec<String>) -> Vec<String> {
        if !self.encrypt_to.is_empty()
            && let Err(error) = encryptor(&self.encrypt_to)
        {
            problems.push(format!("backups.encryptTo: {error}"));
        }
        self.encrypt_to.clone()
    }

    pub(crate) fn checked(self, data: &Path, problems: &mut Vec<String>) -> Option<BackupsConfig> {
        let BackupsFile { dir, every: Time(every), keep, .. } = self;
        if every < EVERY_MIN {
            problems.push(format!("backups.every: {every:?} is too short: expected 1s or more"));
        }
        let dir = dir.unwrap_or_else(|| data.join("backups"));
        (keep > 0).then_some(BackupsConfig { dir, every, keep })
    }
}

/// The files `WRITER-CLUSTER-TIME.backup` in a directory.
#[derive(Debug)]
pub struct Series {
    dir: PathBuf,
    prefix: String,
    suffix: &'static str,
}

impl Series {
    /// Creates the directory if it is missing.
    pub fn open(dir: &Path, writer: &str, cluster_id: &str) -> io::Result<Series> {
        probity_server::private_dir::create(dir)?;
        let id: String = cluster_id.chars().filter(char::is_ascii_alphanumeric).collect();
        Ok(Series { dir: dir.to_owned(), prefix: format!("{writer}-{id}-"), suffix: ".backup" })
    }

    /// The complete backups of the same writer. They rotate separately.
    pub(crate) fn complete(self) -> Series {
        Series { suffix: ".tar.age", ..self }
    }

    /// The path of a backup that begins at `time`.
    pub fn path(&self, time: Timestamp) -> PathBuf {
        self.dir.join(format!("{}{}{}", self.prefix, time.strftime(TIME), self.suffix))
    }

    /// The time of the last backup up to `now`. A later one comes from a wrong clock.
    pub(crate) fn newest(&self, now: Timestamp) -> io::Result<Option<Timestamp>> {
        Ok(self.list(self.suffix)?.into_iter().map(|(time, _)| time).rfind(|time| *time <= now))
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The files that may be deleted before a backup is written: first what a crash left
    /// unfinished, then the oldest. If a clock was wrong, two backups can be the latest, and stay.
    pub(super) fn expendable(&self, now: Timestamp) -> io::Result<Vec<PathBuf>> {
        let mut finished = self.list(self.suffix)?;
        let newest = self.newest(now)?;
        finished.pop();
        finished.retain(|(time, _)| Some(*time) != newest);
        let unfinished = self.list(&format!("{}.partial", self.suffix))?;
        Ok(unfinished.into_iter().chain(finished).map(|(_, path)| path).collect())
    }

    /// Leaves `keep` backups, one of which is `written`. Also removes what a crash left unfinished.
    /// Backups with a later date go first: they were written before the clock was set back.
    pub fn remove_old(&self, written: &Path, keep: usize) -> io::Result<()> {
        let mut all = self.list(self.suffix)?;
        all.sort_by_key(|(time, path)| (path.as_path() < written, *time));
        let others = all.into_iter().rev().filter(|(_, path)| path != written);
        let unfinished = self.list(&format!("{}.partial", self.suffix))?.into_iter();
        let abandoned = unfinished.filter(|(_, path)| path.as_path() < written);
        let mut old = others.skip(keep.saturating_sub(1)).chain(abandoned);
        old.try_for_each(|(_, path)| std::fs::remove_file(path))
    }

    /// The files with this suffix, oldest first.
    fn list(&self, suffix: &str) -> io::Result<Vec<(Timestamp, PathBuf)>> {
        let time_of = |name: &str| name.strip_circumfix(&self.prefix, suffix)?.parse().ok();
        let mut found = Vec::new();
        for entry in std::fs::read_dir(&self.dir)? {
            let entry = entry?;
            found.extend(entry.file_name().to_str().and_then(time_of).map(|t| (t, entry.path())));
        }
        found.sort();
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_backups_stay_after_a_wrong_clock() {
        for days in [[400, 401, 402, 1, 2, 3], [400, 1, 2, 401, 402, 403]] {
            let dir = tempfile::tempdir().expect("a directory");
            let series = Series::open(dir.path(), "c1", "id").expect("opened");
            let times = days.map(|day: i64| Timestamp::from_second(day * 86_400).expect("a time"));

            for time in times {
                std::fs::write(series.path(time), "").expect("written");
                series.remove_old(&series.path(time), 3).expect("rotated");
            }

            let kept = series.list(series.suffix).expect("listed");
            assert_eq!(Vec::from_iter(kept.iter().map(|(time, _)| *time)), times[3..]);
        }
    }
}
