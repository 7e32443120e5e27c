//! Tests of the session. A test that restarts the prober keeps its database in a file. The other
//! tests keep it in memory.

mod bad_days;
mod clusters;
mod extra_runs;
mod faults;
mod packets;
mod paths;
mod restarts;
mod rows;
mod self_check;
mod slots;
mod unwritten;

use redb::backends::InMemoryBackend;

use super::*;

const SECOND: i64 = 1_000_000;

fn open_session(now_us: i64) -> Session {
    open_session_ahead(now_us, 0)
}

fn open_session_ahead(now_us: i64, ahead_us: i64) -> Session {
    let db =
        redb::Database::builder().create_with_backend(InMemoryBackend::new()).expect("in memory");
    let config = Config {
        prober: "p".to_owned(),
        new_spool_id: "s1".to_owned(),
        spool_bytes_max: 1 << 20,
        flush_us: 10_000_000,
        unsteady_flush_us: 200_000,
        ahead_us,
    };
    Session::open(db, config, now_us).expect("opens")
}

/// Opens a session on a file, so that a test can restart the prober.
fn open_session_on(path: &std::path::Path, now_us: i64) -> Session {
    let db = redb::Database::create(path).expect("a file");
    Session::open(db, config_on_disk(), now_us).expect("opens")
}

fn config_on_disk() -> Config {
    Config {
        prober: "p".to_owned(),
        new_spool_id: "s1".to_owned(),
        spool_bytes_max: 1 << 20,
        flush_us: 10_000_000,
        unsteady_flush_us: 200_000,
        ahead_us: 0,
    }
}

fn assignment_spec(id: u64, from_s: i64) -> AssignmentSpec {
    AssignmentSpec {
        id,
        check: "default/c".to_owned(),
        interval_us: 1_000_000,
        from_us: from_s * SECOND,
        next_n: from_s as u64,
        ..AssignmentSpec::default()
    }
}

fn desired(assignments: Vec<AssignmentSpec>) -> DesiredSet {
    DesiredSet { revision: 1, fence: 1, assignments, lease_us: 15_000_000, ..DesiredSet::default() }
}

fn run_slots(session: &mut Session, from_s: i64, to_s: i64, reason: Reason) {
    for s in from_s..to_s {
        for start in session.due(s * SECOND) {
            let done = RunDone {
                reason,
                started_at_us: start.due_us,
                duration_us: 500,
                ..RunDone::default()
            };
            session.on_run_done(start.assignment, start.n, done, s * SECOND);
        }
    }
}

fn outcomes(rows: &[ReportRow]) -> Vec<(u64, u32, Reason)> {
    let mut found = Vec::new();
    for row in rows {
        let mut n = row.first_n;
        for o in &row.outcomes {
            found.push((n, o.count, o.reason()));
            n += u64::from(o.count);
        }
    }
    found
}

/// Moves all unfinished rows into the spool, and writes them to the store. Returns the rows that
/// are ready to send.
fn stored_rows(session: &mut Session, now_s: i64) -> Vec<ReportRow> {
    session.close_everything(now_s * SECOND);
    session.commit().expect("stored");
    session.rows_to_send()
}

fn ack(spool_id: &str, sequence: u64) -> RowsAck {
    RowsAck { spool_id: spool_id.to_owned(), sequence }
}
