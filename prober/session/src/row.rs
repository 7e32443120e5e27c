//! The open row of an assignment, to which new outcomes are added. It holds the run-length encoded
//! outcomes of consecutive slots, a latency sketch, the packets of pings, and details of a few
//! runs.

use probity_proto::packets::ROW_ENTRIES_MAX;
use probity_proto::reason::Class;
use probity_proto::slots::GAME_DAY_RUNS_MAX;
use probity_proto::text::shorten;
use probity_proto::v1::*;
use prost::Message;

use crate::run::{self, RunDone};

/// A row includes details, such as timings and the error message, for at most this many runs.
const DETAILS_MAX: usize = 4;
/// Size limit for the reported network path (the hops to the target), so that the details of a run
/// stay below 4 KiB.
const PATH_BYTES_MAX: usize = 768;
/// The number of consecutive good runs after which an assignment counts as steady. Until then, its
/// rows are sent sooner.
const STEADY_AFTER: u32 = 5;
/// A new assignment is steady sooner, because two good runs give a vote by default.
const NEW_STEADY_AFTER: u32 = 2;
/// Limits of a merged row, well below those of the coordinators.
const MERGED_SLOTS_MAX: u64 = 100_000;
const MERGED_OUTCOMES_MAX: usize = 200;
const MERGED_PACKETS_MAX: usize = 100;

#[derive(Debug)]
pub(crate) struct OpenRow {
    /// The row that is collecting new outcomes. `None` if no outcome has been added since the
    /// previous row was finished.
    ///
    /// The box saves memory: a prober can have a hundred thousand assignments, and this field is
    /// `None` for nearly all of them.
    open: Option<Box<Open>>,
    /// How many more good runs make the assignment steady. The count continues across rows.
    unsteady_runs: u32,
}

impl Default for OpenRow {
    fn default() -> OpenRow {
        OpenRow { open: None, unsteady_runs: NEW_STEADY_AFTER }
    }
}

#[derive(Debug)]
struct Open {
    row: ReportRow,
    opened_at_us: i64,
    /// Whether the row has a run that may change a vote or an alert.
    is_urgent: bool,
    /// The newest good run in this row, with its slot number. The row includes details for this
    /// run, but not for earlier good runs.
    newest_good: Option<(u64, RunDone)>,
}

/// Returns the open row. If there is none, opens one that begins with slot `n`.
fn open_at(open: &mut Option<Box<Open>>, n: u64, now_us: i64) -> &mut Open {
    open.get_or_insert_with(|| {
        Box::new(Open {
            row: ReportRow { first_n: n, ..ReportRow::default() },
            opened_at_us: now_us,
            is_urgent: false,
            newest_good: None,
        })
    })
}

impl OpenRow {
    /// Adds a look. `n` is the next slot that lacks an outcome.
    pub(crate) fn add_look(&mut self, n: u64, look: SecondLook, now_us: i64) {
        let open = open_at(&mut self.open, n, now_us);
        open.row.look = Some(Box::new(look));
        open.is_urgent = true;
    }

    /// Adds an extra run. `n` is the next slot that lacks an outcome.
    pub(crate) fn add_extra_run(&mut self, n: u64, run: ExtraRun, now_us: i64) {
        let open = open_at(&mut self.open, n, now_us);
        open.row.extra_run = Some(Box::new(run));
        open.is_urgent = true;
        // The next planned run can take the place of an extra run.
        self.unsteady_runs = self.unsteady_runs.max(1);
    }

    /// Adds an extra run of a game day, which counts a run that has no room here as missed.
    pub(crate) fn add_game_day_run(&mut self, n: u64, run: RunDetail, now_us: i64) {
        let open = open_at(&mut self.open, n, now_us);
        open.row.game_day_runs.push(run);
        open.row.game_day_runs.truncate(GAME_DAY_RUNS_MAX);
        open.is_urgent = true;
    }

    /// Notes when a good extra run of a game day ended.
    pub(crate) fn note_good_game_day_run(&mut self, n: u64, ended_us: i64, now_us: i64) {
        let open = open_at(&mut self.open, n, now_us);
        open.row.game_day_good_at_us = open.row.game_day_good_at_us.max(ended_us);
        open.is_urgent = true;
    }

    pub(crate) fn add(
        &mut self,
        n: u64,
        count: u64,
        slower_than: u32,
        mut run: RunDone,
        now_us: i64,
    ) {
        let good = run.reason == Reason::Good;
        let Open { row, newest_good, is_urgent, .. } = open_at(&mut self.open, n, now_us);
        match run.reason.class() {
            Class::Good => {
                *is_urgent |= self.unsteady_runs > 0 || slower_than > 0 || run.is_warning;
                // The run after a warning can end an alert.
                self.unsteady_runs =
                    self.unsteady_runs.saturating_sub(1).max(run.is_warning.into());
            }
            Class::Bad => (*is_urgent, self.unsteady_runs) = (true, STEADY_AFTER),
            Class::Missed => self.unsteady_runs = self.unsteady_runs.max(NEW_STEADY_AFTER),
        }
        let mut remaining = count;
        while remaining > 0 {
            let part = u32::try_from(remaining).unwrap_or(u32::MAX);
            match row.outcomes.last_mut() {
                Some(last)
                    if last.reason == run.reason as i32
                        && last.slower_than == slower_than
                        && last.count.checked_add(part).is_some() =>
                {
                    last.count += part
                }
                _ => row.outcomes.push(OutcomeRun {
                    count: part,
                    reason: run.reason as i32,
                    slower_than,
                }),
            }
            remaining -= u64::from(part);
        }
        if good && !run.failed_attempts.is_empty() {
            row.retried += count;
        }
        if good {
            row.latency.get_or_insert_default().add_duration(run.duration_us);
        }
        if let Some(packets) = run.packets.take()
            && run.reason.class() != Class::Missed
        {
            add_packets(row, n, *packets);
        }
        if let Some(report) = run.path_report.take() {
            *is_urgent |= report.change.is_some() || report.loss.is_some();
            row.path.get_or_insert_default().update(*report);
        }
        if run.started_at_us == 0 && run.message.is_empty() {
            return;
        }
        row.http_status = run.response_status.into();
        if !good {
            row.details.push(detail(n, run));
            if row.details.len() > DETAILS_MAX {
                // Keep the first bad run, because people want to see how a failure began. Also keep
                // the newest ones, so that the run that changes a verdict is among them.
                row.details.remove(1);
            }
            return;
        }
        *newest_good = Some((n, run));
    }

    pub(crate) fn shift_time(&mut self, step_us: i64) {
        if let Some(open) = &mut self.open {
            open.opened_at_us += step_us;
        }
    }

    /// The first slot of the open row.
    pub(crate) fn first_n(&self) -> Option<u64> {
        self.open.as_ref().map(|open| open.row.first_n)
    }

    /// When the first outcome of the open row arrived.
    pub(crate) fn opened_at_us(&self) -> i64 {
        self.open.as_ref().map_or(0, |open| open.opened_at_us)
    }

    pub(crate) fn take(&mut self) -> Option<ReportRow> {
        let Open { mut row, newest_good, .. } = *self.open.take()?;
        if let Some((n, run)) = newest_good {
            if row.details.len() == DETAILS_MAX {
                row.details.remove(1);
            }
            let place = row.details.partition_point(|d| d.n < n);
            row.details.insert(place, detail(n, run));
        }
        Some(row)
    }

    /// When the open row is to be sent.
    pub(crate) fn due_at(&self, flush_us: u64, unsteady_us: u64) -> Option<i64> {
        let open = self.open.as_ref()?;
        let wait = if open.is_urgent { unsteady_us } else { flush_us };
        Some(open.opened_at_us + wait as i64)
    }
}

/// Describes the run of slot `n` for people. Long texts are cut.
pub fn detail(n: u64, run: RunDone) -> RunDetail {
    let phase = |p: run::Phase| Phase {
        name: p.name.to_owned(),
        start_us: p.start_us,
        duration_us: p.duration_us,
    };
    RunDetail {
        n,
        started_at_us: run.started_at_us,
        duration_us: run.duration_us,
        reason: run.reason as i32,
        phases: run.phases.into_iter().map(phase).collect(),
        message: truncate(run.message),
        trace_id: if run.trace_id == 0 { String::new() } else { format!("{:032x}", run.trace_id) },
        sampled: run.sampled,
        peer: run.peer,
        lag_us: run.lag_us,
        failed_attempts: run
            .failed_attempts
            .into_iter()
            .map(|a| FailedAttempt { message: truncate(a.message), ..a })
            .collect(),
        certificate_expires_s: run.certificate_expires_s,
        certificates: run.certificates,
        http_status: run.http_status.into(),
        body_excerpt: truncate(run.body_excerpt),
        unnoticing_requests: truncate(run.unnoticing_requests),
        journey: run.journey,
        output: run.output,
        is_warning: run.is_warning,
        is_looked_at: run.is_looked_at,
        path: if run.reason == Reason::Good {
            String::new()
        } else {
            shorten(&run.path, PATH_BYTES_MAX)
        },
    }
}

fn truncate(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(256));
    text
}

/// Adds the packets of the run in slot `n`.
fn add_packets(row: &mut ReportRow, n: u64, packets: RunPackets) {
    if row.packets.len() < ROW_ENTRIES_MAX {
        row.packets.push(RunPackets { n, ..packets });
    } else if let Some(last) = row.packets.last_mut() {
        last.add_all(&packets);
    }
}

/// Whether `next` continues `row`, and both fit into one row.
pub(crate) fn can_merge(row: &ReportRow, next: &ReportRow) -> bool {
    row.first_n + slots(row) == next.first_n
        && slots(row) + slots(next) <= MERGED_SLOTS_MAX
        && row.outcomes.len() + next.outcomes.len() <= MERGED_OUTCOMES_MAX
        && row.game_day_runs.len() + next.game_day_runs.len() <= GAME_DAY_RUNS_MAX
        && row.packets.len() + next.packets.len() <= MERGED_PACKETS_MAX
}

/// Appends `next` to `row`. All outcomes, latencies and packets stay, and the details of the newest
/// good run and of the newest other one.
pub(crate) fn merge(row: &mut ReportRow, next: &ReportRow) {
    for run in &next.outcomes {
        match row.outcomes.last_mut() {
            Some(last) if (last.reason, last.slower_than) == (run.reason, run.slower_than) => {
                last.count += run.count;
            }
            _ => row.outcomes.push(*run),
        }
    }
    if let Some(latency) = &next.latency {
        row.latency.get_or_insert_default().add_all(latency);
    }
    row.packets.extend_from_slice(&next.packets);
    row.retried += next.retried;
    row.game_day_runs.extend_from_slice(&next.game_day_runs);
    row.game_day_good_at_us = row.game_day_good_at_us.max(next.game_day_good_at_us);
    if next.extra_run.is_some() {
        row.extra_run.clone_from(&next.extra_run);
    }
    if next.look.is_some() {
        row.look.clone_from(&next.look);
    }
    if let Some(report) = next.path.as_deref() {
        row.path.get_or_insert_default().update(report.clone());
    }
    row.clock_error_us = row.clock_error_us.max(next.clock_error_us);
    if !next.details.is_empty() {
        row.http_status = next.http_status;
    }
    let is_good = |detail: &RunDetail| detail.reason() == Reason::Good;
    for detail in &next.details {
        row.details.retain(|older| is_good(older) != is_good(detail));
        row.details.push(detail.clone());
    }
}

/// The encoded size of a row, which is the space that it uses in the spool.
pub(crate) fn encoded_bytes(row: &ReportRow) -> u64 {
    row.encoded_len() as u64
}

/// Number of slots in a row.
pub(crate) fn slots(row: &ReportRow) -> u64 {
    row.outcomes.iter().map(|o| u64::from(o.count)).sum()
}

/// Returns a copy of the row without its outcomes, latencies and details. All its slots count as
/// missed, with the reason `spool_dropped`.
pub(crate) fn without_content(row: &ReportRow) -> ReportRow {
    let count = u32::try_from(slots(row)).unwrap_or(u32::MAX);
    ReportRow {
        outcomes: vec![OutcomeRun { count, reason: Reason::SpoolDropped as i32, slower_than: 0 }],
        latency: None,
        packets: Vec::new(),
        details: Vec::new(),
        http_status: 0,
        retried: 0,
        look: None,
        path: None,
        extra_run: None,
        game_day_runs: Vec::new(),
        game_day_good_at_us: 0,
        ..row.clone()
    }
}
