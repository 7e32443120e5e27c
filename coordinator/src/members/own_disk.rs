//! Warns before the file system of this member's data directory is full.
//!
//! Space is low below a tenth of the file system, but a large one may fill up until 5 GiB are left.
//! The warning ends only at one and a half times that limit, so that it does not flap.

use std::path::{Path, PathBuf};
use std::time::Duration;

use probity_coordinator_node::Node;
use probity_proto::v1::WarningKind;
use probity_server::beat;

const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Several times the largest history, so a backup and the copy before an upgrade still fit.
const LOW_BYTES_MAX: u64 = 5 << 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Space {
    Low,
    /// The warning neither begins nor ends.
    Marginal,
    Sufficient,
}

impl Space {
    fn of(free_bytes: u64, total_bytes: u64) -> Space {
        let low_bytes = LOW_BYTES_MAX.min(total_bytes / 10);
        if free_bytes < low_bytes {
            Space::Low
        } else if free_bytes < low_bytes + low_bytes / 2 {
            Space::Marginal
        } else {
            Space::Sufficient
        }
    }

    /// Returns `None` if the directory is gone, which `own_files.rs` reports.
    fn measure(dir: &Path) -> Option<Space> {
        let disk = rustix::fs::statvfs(dir).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Some(Space::of(bytes(disk.f_bavail), bytes(disk.f_blocks)))
    }
}

/// Keeps the warning up to date. The future never ends.
pub(crate) async fn watch(node: Node, data_dir: PathBuf) {
    let warn = |detail| node.warnings().set(WarningKind::DiskSpaceLow, "", detail);
    loop {
        beat::wait(LOOK_EVERY).await;
        let dir = data_dir.clone();
        match tokio::task::spawn_blocking(move || Space::measure(&dir)).await.ok().flatten() {
            Some(Space::Low) => warn(Some(data_dir.display().to_string())),
            Some(Space::Sufficient) => warn(None),
            Some(Space::Marginal) | None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_is_low_only_below_both_limits() {
        for (free_mib, total_mib, expected) in [
            (900, 10_000, Space::Low),
            (1_200, 10_000, Space::Marginal),
            (1_600, 10_000, Space::Sufficient),
            (4_000, 4_000_000, Space::Low),
            (20_000, 4_000_000, Space::Sufficient),
            // Some network file systems report no size.
            (0, 0, Space::Sufficient),
        ] {
            let found = Space::of(free_mib << 20, total_mib << 20);
            assert_eq!(found, expected, "{free_mib} of {total_mib} MiB");
        }
    }
}
