//! The identity of a process, so that a journal can record which process holds a fault.

use serde::{Deserialize, Serialize};

/// A process. The kernel reuses ids, so the start time is part of its identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// The id.
    pub pid: i32,
    /// When it started, in clock ticks since the host booted.
    pub started: u64,
}

impl Process {
    /// Reads a process from the text of `/proc/PID/stat`. `None` if the process is a zombie: it has
    /// ended, but its parent has not reaped it yet.
    pub fn from_stat(stat: &str) -> Option<Process> {
        let (pid, _) = stat.split_once(' ')?;
        // The name can contain blanks and brackets. The state follows it.
        let mut fields = stat.rsplit_once(") ")?.1.split(' ');
        let state = fields.next()?;
        let started = fields.nth(18)?.parse().ok()?;
        (state != "Z").then_some(Process { pid: pid.parse().ok()?, started })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_time_is_found_behind_any_name() {
        let rest = "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4711 20";
        let process = Process { pid: 42, started: 4_711 };
        assert_eq!(Process::from_stat(&format!("42 (a) S b) S {rest}")), Some(process));
        assert_eq!(Process::from_stat(&format!("42 (ended) Z {rest}")), None);
    }
}
