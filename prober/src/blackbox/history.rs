//! The history of runs, which the blackbox exporter shows on its web pages. One list holds the
//! newest runs. A second list holds older failed runs, so that a person can still examine a failure
//! after many successes.

use std::collections::VecDeque;
use std::fmt::Write;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::Value;

use crate::run::RunResult;

/// A finished probe. Its report is only rendered on request.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) id: u64,
    pub(super) module: String,
    pub(super) target: String,
    pub(super) timeout_us: u64,
    pub(super) started_at_us: i64,
    pub(super) success: bool,
    pub(super) shown: Arc<Value>,
    pub(super) metrics: Bytes,
    pub(super) result: RunResult,
}

/// The records of the most recent runs, and of older runs that failed. The two lists have the same
/// maximum length.
#[derive(Debug)]
pub(super) struct History {
    limit: usize,
    next_id: u64,
    recent: VecDeque<Arc<Record>>,
    /// Older failures. When `recent` overflows, its oldest record moves here if that record is a
    /// failure.
    failed: VecDeque<Arc<Record>>,
}

impl History {
    pub(super) fn new(limit: usize) -> History {
        History { limit, next_id: 0, recent: VecDeque::new(), failed: VecDeque::new() }
    }

    pub(super) fn add(&mut self, mut record: Record) -> Arc<Record> {
        record.id = self.next_id;
        self.next_id += 1;
        let record = Arc::new(record);
        self.recent.push_back(record.clone());
        while self.recent.len() > self.limit {
            self.failed.extend(self.recent.pop_front().filter(|r| !r.success));
        }
        while self.failed.len() > self.limit {
            self.failed.pop_front();
        }
        record
    }

    /// Returns all records: first the recent runs, then the older failed runs. Each group is sorted
    /// newest first.
    pub(super) fn list(&self) -> Vec<Arc<Record>> {
        self.recent.iter().rev().chain(self.failed.iter().rev()).cloned().collect()
    }

    pub(super) fn by_id(&self, id: u64) -> Option<Arc<Record>> {
        self.recent.iter().chain(&self.failed).find(|r| r.id == id).cloned()
    }

    /// Returns the newest record with the given target and module. An empty module means any.
    pub(super) fn newest(&self, module: &str, target: &str) -> Option<Arc<Record>> {
        self.recent
            .iter()
            .rev()
            .chain(self.failed.iter().rev())
            .find(|r| (module.is_empty() || r.module == module) && r.target == target)
            .cloned()
    }
}

impl Record {
    /// The text report that `debug=true` and `/logs` show.
    pub(super) fn report(&self) -> String {
        let mut out = "Logs for the probe:\n".to_owned();
        let mut line = |at_us: u64, level: &str, message: &str, rest: String| {
            let at = jiff::Timestamp::from_microsecond(self.started_at_us + at_us as i64)
                .unwrap_or_default();
            let _ = writeln!(
                out,
                "ts={at} module={} target={} level={level} msg={message:?}{rest}",
                self.module, self.target
            );
        };
        line(
            0,
            "info",
            "Beginning probe",
            format!(" timeout_seconds={}", self.timeout_us as f64 / 1e6),
        );
        for phase in &self.result.phases {
            line(
                phase.start_us,
                "info",
                "Phase",
                format!(
                    " phase={} duration_seconds={}",
                    phase.name,
                    phase.duration_us as f64 / 1e6
                ),
            );
        }
        let end_us = self.result.duration.as_micros() as u64;
        let peer = format!(" peer={:?}", self.result.peer);
        line(end_us, "info", "Peer", peer);
        for (name, value) in &self.result.facts {
            line(end_us, "info", "Fact", format!(" {name}={value:?}"));
        }
        let duration = format!(" duration_seconds={}", self.result.duration.as_secs_f64());
        if self.success {
            line(end_us, "info", "Probe succeeded", duration);
        } else {
            line(
                end_us,
                "error",
                "Probe failed",
                format!(
                    "{duration} reason={} err={:?}",
                    self.result.reason.label(),
                    self.result.message
                ),
            );
        }
        let module = serde_saphyr::to_string(&*self.shown).unwrap_or_default();
        format!(
            "{out}\n\n\nMetrics that would have been returned:\n{}\n\n\nModule \
             configuration:\n{module}",
            String::from_utf8_lossy(&self.metrics)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(target: usize, success: bool) -> Record {
        Record {
            id: 0,
            module: "m".to_owned(),
            target: target.to_string(),
            timeout_us: 1,
            started_at_us: 0,
            success,
            shown: Arc::default(),
            metrics: Bytes::new(),
            result: RunResult::default(),
        }
    }

    #[test]
    fn failed_probes_are_kept_longer_and_both_lists_are_bounded() {
        let mut history = History::new(3);
        for i in 0..20 {
            history.add(record(i, i % 2 == 0));
        }
        let ids: Vec<u64> = history.list().iter().map(|r| r.id).collect();
        assert_eq!(ids, [19, 18, 17, 15, 13, 11]);
        assert!(history.by_id(15).is_some() && history.by_id(16).is_none());
        assert_eq!(history.newest("m", "13").map(|r| r.id), Some(13));
        assert!(history.newest("m", "2").is_none());
    }
}
