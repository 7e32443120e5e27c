//! Counts packets that this host's kernel dropped before they reached a socket. This happens when
//! the processors do not empty the input queue in time.
//!
//! Such a loss is not the target's failure (rule R10). But the kernel counts drops for the whole
//! host, not for a socket. So each drop may excuse at most one missing answer. Otherwise, a few
//! drops on this host could hide that a target is down.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The kernel's counters. The file has one line for each processor, in hexadecimal digits: packets
/// processed, packets dropped, ... (`net/core/net-procfs.c` in Linux).
const COUNTERS: &str = "/proc/net/softnet_stat";
/// How long the kernel's count of dropped packets is cached. A run that starts within this time
/// uses the cached count.
const FRESH: Duration = Duration::from_secs(1);

/// Tracks how many incoming packets this host's kernel has dropped. If a run gets no answer, a
/// dropped packet may be the cause, and then the target is not blamed. Each dropped packet can
/// account for only one lost answer, so this struct also counts the drops that are already used.
#[derive(Debug, Default)]
pub(crate) struct HostDrops(Mutex<Drops>);

#[derive(Debug, Default)]
struct Drops {
    read_at: Option<Instant>,
    first: u64,
    last: u64,
    used: u64,
}

impl Drops {
    /// Stores the kernel's current total of dropped packets. `None` means that the total could not
    /// be read, and changes nothing.
    fn update(&mut self, dropped: Option<u64>) {
        let Some(dropped) = dropped else { return };
        if self.read_at.is_none() {
            self.first = dropped;
        }
        self.read_at = Some(Instant::now());
        self.last = dropped;
    }

    fn explain(&mut self, since: u64, missing: u64) -> bool {
        let unused = self.last.saturating_sub(self.first).saturating_sub(self.used);
        let explained = missing > 0 && unused.min(self.last.saturating_sub(since)) >= missing;
        if explained {
            self.used += missing;
        }
        explained
    }
}

impl HostDrops {
    /// Returns how many incoming packets this host has dropped so far. The count can be up to 1
    /// second old. Call this method at the start of a run, and later pass the result to `explain`.
    pub(crate) fn mark(&self) -> u64 {
        let mut drops = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if drops.read_at.is_none_or(|at| at.elapsed() >= FRESH) {
            drops.update(dropped());
        }
        drops.last
    }

    /// Whether this host dropped enough packets during a run to account for all its lost answers.
    /// `missing` is the number of answers that never arrived. `since` is the value that `mark`
    /// returned at the start of the run.
    ///
    /// Each dropped packet can account for only one answer. So returning true uses up one drop per
    /// lost answer.
    pub(crate) fn explain(&self, since: u64, missing: u64) -> bool {
        let mut drops = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        drops.update(dropped());
        drops.explain(since, missing)
    }
}

/// Returns how many incoming packets the kernel has dropped since boot, summed over all processors.
/// Returns `None` if the kernel's counters cannot be read.
fn dropped() -> Option<u64> {
    std::fs::read_to_string(COUNTERS).ok().map(|counters| sum(&counters))
}

fn sum(counters: &str) -> u64 {
    let of_processor = |line: &str| u64::from_str_radix(line.split(' ').nth(1)?, 16).ok();
    counters.lines().filter_map(of_processor).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drops_of_all_processors_are_added_up() {
        let text = "0000606a 00000010 00000000 00000000\n000c2dc3 000000ff 00000001 00000000\n";
        assert_eq!(sum(text), 0x10 + 0xff);
        assert_eq!(sum(""), 0);
        assert!(
            !std::fs::read_to_string(COUNTERS).unwrap_or_default().is_empty(),
            "this kernel does not report drops"
        );
    }

    #[test]
    fn each_drop_explains_one_missing_answer_of_its_time() {
        let mut drops = Drops::default();
        drops.update(Some(100));
        assert!(!drops.explain(100, 1), "nothing was dropped since");
        drops.update(Some(103));
        assert!(drops.explain(100, 2));
        assert!(!drops.explain(100, 2), "one is left");
        assert!(!drops.explain(103, 1), "the drop was before this run began");
        assert!(drops.explain(100, 1));
        assert!(!drops.explain(100, 1), "none is left");
    }

    #[test]
    fn failed_reading_of_the_counters_explains_nothing() {
        let mut drops = Drops::default();
        for reading in [None, Some(100), None, Some(100)] {
            drops.update(reading);
            assert!(!drops.explain(0, 1), "no packet was dropped, but {drops:?}");
        }
    }
}
