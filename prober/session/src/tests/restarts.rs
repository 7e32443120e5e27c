//! Tests that a prober still accounts for every slot after it restarts, crashes, or is restored
//! from a backup.

use super::*;

#[test]
fn rows_lost_in_a_crash_are_reported_as_prober_off() {
    let dir = tempfile::tempdir().expect("a directory");
    let db = || redb::Database::create(dir.path().join("p.redb")).expect("opens");
    let config = || Config {
        prober: "p".to_owned(),
        new_spool_id: "s1".to_owned(),
        spool_bytes_max: 1 << 20,
        flush_us: 1,
        unsteady_flush_us: 1,
        ahead_us: 0,
    };
    let mut session = Session::open(db(), config(), 100 * SECOND).expect("opens");
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    run_slots(&mut session, 101, 103, Reason::Good);
    session.close_everything(103 * SECOND);
    session.commit().expect("stored");
    run_slots(&mut session, 103, 105, Reason::Good);
    session.close_everything(105 * SECOND);
    let lost = session.take_batch().expect("a row");
    drop((lost, session));
    let mut session = Session::open(db(), config(), 110 * SECOND).expect("opens");
    session.due(110 * SECOND);
    session.close_everything(110 * SECOND);
    session.commit().expect("stored");
    let rows = session.rows_to_send();
    assert_eq!(outcomes(&rows), [(101, 2, Reason::Good), (103, 7, Reason::ProberOff)]);
    assert_eq!(rows.iter().map(|r| r.sequence).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn restart_continues_after_the_last_stored_row() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("p.redb");
    let config = |id: &str| Config {
        prober: "p".to_owned(),
        new_spool_id: id.to_owned(),
        spool_bytes_max: 1 << 20,
        flush_us: 1,
        unsteady_flush_us: 1,
        ahead_us: 0,
    };
    let mut session =
        Session::open(redb::Database::create(&path).expect("creates"), config("s1"), 100 * SECOND)
            .expect("opens");
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    run_slots(&mut session, 101, 104, Reason::Good);
    session.close_rows(104 * SECOND);
    session.commit().expect("stored");
    // These outcomes are never stored in a row, so they are lost with the process.
    run_slots(&mut session, 104, 106, Reason::Good);
    drop(session);
    let mut session =
        Session::open(redb::Database::create(&path).expect("opens"), config("s2"), 120 * SECOND)
            .expect("opens");
    assert_eq!(session.spool_id(), "s1", "the spool id is stored on disk");
    run_slots(&mut session, 120, 122, Reason::Good);
    session.close_everything(122 * SECOND);
    session.commit().expect("stored");
    let all = outcomes(&session.rows_to_send());
    assert_eq!(all, [(101, 3, Reason::Good), (104, 16, Reason::ProberOff), (120, 2, Reason::Good)]);
}

#[test]
fn restart_continues_with_the_revision_on_disk() {
    let dir = tempfile::tempdir().expect("a directory");
    let db = || redb::Database::create(dir.path().join("p.redb")).expect("opens");
    let config = || Config {
        prober: "p".to_owned(),
        new_spool_id: "s1".to_owned(),
        spool_bytes_max: 1 << 20,
        flush_us: 1,
        unsteady_flush_us: 1,
        ahead_us: 0,
    };
    let mut session = Session::open(db(), config(), 100 * SECOND).expect("opens");
    session.on_welcome("c1");
    session.commit().expect("stored");
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    session.on_desired(
        DesiredSet { revision: 5, base_revision: 1, ..desired(vec![assignment_spec(2, 101)]) },
        100 * SECOND,
    );
    session.commit().expect("stored");
    // A newer revision with the same assignments is not written.
    session
        .on_desired(DesiredSet { revision: 6, base_revision: 5, ..desired(vec![]) }, 100 * SECOND);
    session.commit().expect("stored");
    drop(session);
    let session = Session::open(db(), config(), 200 * SECOND).expect("opens");
    assert_eq!(
        (session.revision(), session.cluster_id(), session.assignments()),
        (5, "c1", 2),
        "the revision must not be newer than the stored assignments"
    );
}

#[test]
fn crash_after_a_change_reports_the_open_row_as_prober_off() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("p.redb");
    let mut session = open_session_on(&path, 100 * SECOND);
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    run_slots(&mut session, 101, 104, Reason::Good);
    // The assignment ends while its last outcomes wait in the open row.
    let ended = AssignmentSpec { until_us: 104 * SECOND, ..assignment_spec(1, 101) };
    session.on_desired(
        DesiredSet { revision: 2, base_revision: 1, ..desired(vec![ended]) },
        104 * SECOND,
    );
    session.commit().expect("stored");
    drop(session);
    let mut session = open_session_on(&path, 110 * SECOND);
    session.due(110 * SECOND);
    session.close_everything(110 * SECOND);
    session.commit().expect("stored");
    assert_eq!(
        outcomes(&session.rows_to_send()),
        [(101, 3, Reason::ProberOff)],
        "a slot is missing"
    );
}

#[test]
fn older_copy_of_the_store_continues_with_a_new_spool_and_loses_nothing() {
    // (case, the coordinators' last sequence number, the first slot of the new spool)
    let cases = [
        ("they have newer rows", 3, 102),
        ("they have as many newer rows as the prober has new ones", 5, 102),
        ("another spool has replaced this one", u64::MAX, 102),
        ("they were restored from an older copy themselves", 0, 102),
    ];
    for (case, committed, first) in cases {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("p.redb");
        let mut session = open_session_on(&path, 100 * SECOND);
        session.on_welcome("c1");
        session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
        run_slots(&mut session, 101, 102, Reason::Good);
        assert_eq!(stored_rows(&mut session, 102).len(), 1);
        assert_eq!(session.on_ack(&ack("s1", 1)), None);
        session.commit().expect("stored");
        drop(session);
        // This store is the copy. Its prober runs for a while before it finds a coordinator.
        let config = Config { new_spool_id: "s2".to_owned(), ..config_on_disk() };
        let db = redb::Database::create(&path).expect("a file");
        let mut session = Session::open(db, config, 150 * SECOND).expect("opens");
        for s in 150..154 {
            run_slots(&mut session, s, s + 1, Reason::ConnectRefused);
            session.close_everything((s + 1) * SECOND);
        }
        session.commit().expect("stored");
        session.on_connected();
        session.on_welcome("c1");
        assert!(session.rows_to_send().is_empty(), "{case}: rows before the acknowledgement");
        let old_copy = session.on_ack(&ack("s1", committed)).expect(case);
        assert_eq!((old_copy.committed, old_copy.known), (committed, (1, 1)), "{case}");
        session.on_connected();
        assert_eq!((session.spool_id(), session.acknowledged()), ("s2", 0), "{case}");
        assert_eq!(session.on_ack(&ack("s2", 0)), None, "{case}");
        let rows = stored_rows(&mut session, 154);
        assert_eq!(
            rows.iter().map(|r| (r.spool_id.as_str(), r.sequence)).collect::<Vec<_>>(),
            (1..=4).map(|sequence| ("s2", sequence)).collect::<Vec<_>>(),
            "{case}"
        );
        assert_eq!(
            outcomes(&rows).iter().map(|o| (o.0, o.2)).collect::<Vec<_>>(),
            [(first, Reason::ProberOff)]
                .into_iter()
                .chain((150..154).map(|n| (n, Reason::ConnectRefused)))
                .collect::<Vec<_>>(),
            "{case}"
        );
        drop(session);
        let mut session = open_session_on(&path, 154 * SECOND);
        assert_eq!(session.spool_id(), "s2", "{case}: the new spool is on the disk");
        assert_eq!(session.rows_to_send(), rows, "{case}: its rows are on the disk");
    }
}
