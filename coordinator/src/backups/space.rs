//! Keeps a quarter of a volume free when a regular backup is written to it.
//!
//! The oldest backups of the same series make room, but never the latest: its successor can still
//! fail. If deleting all of them would not be enough, none is deleted, and the backup is skipped.

use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::rotation::Series;

/// Why a backup is not written.
#[derive(Debug, thiserror::Error)]
pub(super) enum SpaceError {
    #[error("skipped, because less than a quarter of the volume would be free")]
    Low,
    #[error(transparent)]
    Io(#[from] io::Error),
}

#[derive(Debug, Clone, Copy)]
struct Volume {
    free_bytes: u64,
    used_bytes: u64,
}

impl Volume {
    /// As in the percentage of `df`, reserved blocks are neither free nor used.
    fn measure(dir: &Path) -> io::Result<Volume> {
        let disk = rustix::fs::statvfs(dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        let used_bytes = bytes(disk.f_blocks.saturating_sub(disk.f_bfree));
        Ok(Volume { free_bytes: bytes(disk.f_bavail), used_bytes })
    }

    /// How many bytes must be freed before `bytes` are written.
    fn missing_bytes(self, bytes: u64) -> u64 {
        match self.free_bytes.saturating_add(self.used_bytes) {
            // Some network file systems report no size.
            0 => 0,
            total => (total / 4).saturating_add(bytes).saturating_sub(self.free_bytes),
        }
    }
}

/// Returns the backups that must be deleted before `bytes` are written.
pub(super) fn plan_room(
    series: &Series,
    now: Timestamp,
    bytes: u64,
) -> Result<Vec<PathBuf>, SpaceError> {
    choose_files(series.expendable(now)?, Volume::measure(series.dir())?.missing_bytes(bytes))
}

/// Deletes old backups until `bytes` can be written.
pub(super) fn make_room(series: &Series, now: Timestamp, bytes: u64) -> Result<(), SpaceError> {
    for path in plan_room(series, now, bytes)? {
        std::fs::remove_file(&path)?;
        tracing::info!(path = %path.display(), "deleted a backup to make room");
    }
    // A snapshot or a hard link can keep the blocks of a deleted file.
    match Volume::measure(series.dir())?.missing_bytes(bytes) {
        0 => Ok(()),
        _ => Err(SpaceError::Low),
    }
}

fn choose_files(files: Vec<PathBuf>, mut missing_bytes: u64) -> Result<Vec<PathBuf>, SpaceError> {
    let mut chosen = Vec::new();
    let mut files = files.into_iter();
    while missing_bytes > 0 {
        let path = files.next().ok_or(SpaceError::Low)?;
        let file = path.symlink_metadata()?;
        if file.is_file() {
            missing_bytes = missing_bytes.saturating_sub(file.len());
            chosen.push(path);
        }
    }
    Ok(chosen)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quarter_of_the_volume_stays_free() {
        for (free_bytes, used_bytes, bytes, expected) in
            [(400, 600, 150, 0), (400, 600, 151, 1), (100, 900, 10, 160), (0, 0, 10, 0)]
        {
            let missing = Volume { free_bytes, used_bytes }.missing_bytes(bytes);

            assert_eq!(missing, expected, "{bytes} of {free_bytes} free bytes");
        }
    }

    #[test]
    fn oldest_own_backups_make_room_but_never_the_latest() {
        let dir = tempfile::tempdir().expect("a directory");
        let series = Series::open(dir.path(), "c1", "id").expect("opened");
        let day = |day: i64| Timestamp::from_second(day * 86_400).expect("a time");
        let own = [1, 2, 3].map(|number| series.path(day(number)));
        let foreign = dir.path().join("c1-other-19700101T000000Z.backup");
        for path in own.iter().chain([&foreign]) {
            std::fs::write(path, [0_u8; 100]).expect("written");
        }

        for (missing_bytes, expected) in
            [(0, Some(&own[..0])), (100, Some(&own[..1])), (101, Some(&own[..2])), (201, None)]
        {
            let files = series.expendable(day(4)).expect("listed");

            let chosen = choose_files(files, missing_bytes).ok();

            assert_eq!(chosen.as_deref(), expected, "{missing_bytes} bytes");
        }
    }
}
