//! Replaces a store that turns out to be damaged while it is in use. Nothing is lost, because the
//! session has all of the store's contents in memory.

use std::sync::Arc;

use crate::store::{Change, Store};
use crate::{Session, StoreError};

/// A damaged database that the session has stopped using. Drop it on another thread, because
/// closing the damaged file can block or panic.
#[derive(Debug)]
pub struct OldStore(#[expect(dead_code, reason = "it is only kept to be dropped")] Arc<Store>);

impl Session {
    /// Switches the session to the empty database `db`. The next write stores the session's whole
    /// state in one transaction.
    ///
    /// A crash before that write cannot make two rows share an id. The restarted prober finds an
    /// empty database, so it numbers its rows under a new spool id.
    pub fn replace_store(&mut self, db: redb::Database) -> Result<OldStore, StoreError> {
        let changed = self.assignments.iter().map(|(id, running)| {
            let stored = running
                .encode_with_progress()
                .map_err(|e| StoreError::Damaged(format!("cannot decode assignment {id}: {e}")))?;
            Ok((*id, stored))
        });
        let changed = changed.collect::<Result<Vec<_>, StoreError>>()?;
        // Changes that are not written yet are part of the contents below.
        self.faults.take_new_used_ids();
        self.faults.take_report_changes();
        self.faults.take_ids_completed();
        let (ids, reports) = self.faults.contents();
        self.fault_ids_used = ids.len() as u64;
        let everything = vec![
            Change::Assignments { revision: self.revision, changed, removed: Vec::new() },
            Change::UsedFaultIds { ids, before: 0 },
            Change::FaultIdsLost(self.faults.ids_are_incomplete()),
            Change::FaultReports { added: reports, confirmed: Vec::new() },
            Change::Begin {
                spool_id: self.spool_id.clone(),
                cluster_id: self.cluster_id.clone(),
                fence: self.fence,
            },
        ];
        Ok(OldStore(self.writes.restart(Store::empty(db), everything)))
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::*;

    use super::*;
    use crate::{Config, RunDone};

    const SECOND: i64 = 1_000_000;

    fn config(new_spool_id: &str) -> Config {
        Config {
            prober: "p".to_owned(),
            new_spool_id: new_spool_id.to_owned(),
            spool_bytes_max: 1 << 20,
            flush_us: 10_000_000,
            unsteady_flush_us: 200_000,
            ahead_us: 0,
        }
    }

    fn open(path: &std::path::Path, new_spool_id: &str, now_us: i64) -> Session {
        let db = redb::Database::create(path).expect("a file");
        Session::open(db, config(new_spool_id), now_us).expect("opens")
    }

    /// A session that runs a check each second and holds fault `f`.
    fn working_session(path: &std::path::Path) -> Session {
        let mut session = open(path, "s1", 100 * SECOND);
        session.on_welcome("c1");
        let assignment = AssignmentSpec {
            id: 1,
            check: "default/c".to_owned(),
            interval_us: 1_000_000,
            from_us: 101 * SECOND,
            next_n: 101,
            ..AssignmentSpec::default()
        };
        let fault = FaultWish {
            fault_id: "f".to_owned(),
            spec: Some(FaultSpec::default()),
            wanted: true,
            fence: 7,
            not_after_us: 1_000 * SECOND,
            ..FaultWish::default()
        };
        let set = DesiredSet {
            revision: 5,
            fence: 7,
            assignments: vec![assignment],
            faults: vec![fault],
            lease_us: 15_000_000,
            ..DesiredSet::default()
        };
        session.on_desired(set, 100 * SECOND);
        session.commit().expect("stored");
        assert_eq!(session.fault_actions(100 * SECOND).len(), 1, "the fault begins");
        session
    }

    fn run(session: &mut Session, from_s: i64, to_s: i64) {
        for s in from_s..to_s {
            for start in session.due(s * SECOND) {
                let done = RunDone { started_at_us: start.due_us, ..RunDone::default() };
                session.on_run_done(start.assignment, start.n, done, s * SECOND);
            }
        }
        session.close_rows(to_s * SECOND);
    }

    fn end_fault(session: &mut Session, now_us: i64) {
        let detail = "the proxy passes".to_owned();
        session.faults.on_event("f", FaultState::Undone, detail, UndoClass::Automatic, now_us);
        session.save_faults();
    }

    #[test]
    fn replaced_store_gets_all_contents_of_the_session() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut session = working_session(&dir.path().join("old.redb"));
        run(&mut session, 101, 105);
        session.commit().expect("stored");
        run(&mut session, 105, 108);
        end_fault(&mut session, 108 * SECOND);
        let path = dir.path().join("new.redb");
        let old = session.replace_store(redb::Database::create(&path).expect("a file"));
        drop(old.expect("replaced"));
        run(&mut session, 108, 110);
        session.commit().expect("stored");
        let expected = session.rows_to_send();
        assert!(!expected.is_empty());
        drop(session);
        let mut session = open(&path, "s2", 110 * SECOND);
        assert_eq!((session.spool_id(), session.cluster_id(), session.revision()), ("s1", "c1", 5));
        assert_eq!(session.rows_to_send(), expected);
        let report = session.next_fault_report().expect("a report without a confirmation");
        assert_eq!((report.state(), report.at_us), (FaultState::Undone, 108 * SECOND));
        let next = session.due(110 * SECOND);
        assert_eq!(
            next.iter().map(|s| s.n).collect::<Vec<_>>(),
            [110],
            "the schedule continues without a gap"
        );
    }

    #[test]
    fn unconfirmed_report_is_sent_again_after_a_restart() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("prober.redb");
        let mut session = working_session(&path);
        end_fault(&mut session, 104 * SECOND);
        assert!(session.faults.is_busy());
        session.commit().expect("stored");
        drop(session);
        let mut session = open(&path, "s2", 200 * SECOND);
        let report = session.next_fault_report().expect("a report");
        assert_eq!(
            (report.fault_id.as_str(), report.state(), report.at_us, report.detail.as_str()),
            ("f", FaultState::Undone, 104 * SECOND, "the proxy passes")
        );
        session.faults.on_ack(&FaultAck { fault_id: "f".to_owned(), state: report.state });
        session.save_faults();
        assert!(!session.faults.is_busy());
        session.commit().expect("stored");
        drop(session);
        assert_eq!(
            open(&path, "s3", 201 * SECOND).next_fault_report(),
            None,
            "a confirmed report is not sent again"
        );
    }
}
