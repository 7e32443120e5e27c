//! Tests a prober that sends rows without writing them: when it writes after all, and how it
//! continues after a crash or from a copy of its store.

use std::path::Path;

use super::*;

/// Connects to a coordinator that has committed the rows up to `committed`.
fn connect(session: &mut Session, committed: u64) -> Option<OldCopy> {
    session.on_connected();
    session.on_welcome("c1");
    session.set_sends_unwritten(true);
    session.on_ack(&ack(session.spool_id(), committed))
}

/// Makes one bad run, and writes only if the session asks for it. Returns whether it wrote.
fn fail_once(session: &mut Session, s: i64) -> bool {
    run_slots(session, s, s + 1, Reason::ConnectRefused);
    let now_us = s * SECOND + 200_000;
    session.close_rows(now_us);
    let is_needed = session.write_need(now_us) != WriteNeed::None;
    if is_needed {
        session.commit().expect("stored");
    }
    is_needed
}

/// Runs and reports a slot each second, with prompt acknowledgements. Returns the number of writes.
fn work(session: &mut Session, seconds: std::ops::Range<i64>) -> usize {
    let mut writes = 0;
    for s in seconds {
        writes += usize::from(fail_once(session, s));
        let newest = session.rows_to_send().last().expect("a row is sent").sequence;
        session.on_ack(&ack("s1", newest));
    }
    writes
}

/// A prober that has reported the slots 101 to 110 in ten rows.
fn after_ten_rows(path: &Path) -> Session {
    let mut session = open_session_on(path, 100 * SECOND);
    connect(&mut session, 0);
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    work(&mut session, 101..111);
    session
}

fn reopen(path: &Path, now_s: i64) -> Session {
    let config = Config { new_spool_id: "s2".to_owned(), ..config_on_disk() };
    let db = redb::Database::create(path).expect("a file");
    Session::open(db, config, now_s * SECOND).expect("opens")
}

fn sent(session: &mut Session) -> Vec<(u64, u64)> {
    session.rows_to_send().iter().map(|row| (row.sequence, row.first_n)).collect()
}

#[test]
fn acknowledged_rows_cause_only_the_writes_of_reservations() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut session = after_ten_rows(&dir.path().join("p.redb"));

    assert_eq!(work(&mut session, 111..1_111), 7, "one write for each 133 rows");
}

#[test]
fn unacknowledged_rows_are_written_and_survive_a_crash() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("p.redb");
    let mut session = after_ten_rows(&path);

    let writes = [111, 112, 113, 114].map(|s| fail_once(&mut session, s));
    drop(session);
    let mut session = reopen(&path, 120);
    assert_eq!(connect(&mut session, 11), None);
    session.commit().expect("stored");

    assert_eq!(writes, [false, false, true, false]);
    assert_eq!(sent(&mut session), [(12, 112), (13, 113)], "row 11 is committed, row 14 is lost");
}

#[test]
fn rows_after_a_crash_follow_the_committed_ones_even_after_a_second_crash() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("p.redb");
    drop(after_ten_rows(&path));
    let mut session = reopen(&path, 120);
    for s in 120..123 {
        fail_once(&mut session, s);
    }
    drop(session);
    let mut session = reopen(&path, 123);

    assert_eq!(connect(&mut session, 10), None);

    assert_eq!(sent(&mut session), [], "the new numbers are not on disk");
    session.commit().expect("stored");
    let rows = session.rows_to_send();
    assert_eq!(rows.iter().map(|row| row.sequence).collect::<Vec<_>>(), [11, 12, 13]);
    let bad = Reason::ConnectRefused;
    // The coordinators skip the slots up to 110, which they have counted.
    let expected = [(102, 18, Reason::ProberOff), (120, 1, bad), (121, 1, bad), (122, 1, bad)];
    assert_eq!(outcomes(&rows), expected);
    assert_eq!(session.spool_id(), "s1");
}

#[test]
fn copy_of_a_store_is_detected_beyond_its_reservation_or_after_an_orderly_stop() {
    for (is_stopped, committed, is_copy) in
        [(false, 264, false), (false, 265, true), (true, 10, false), (true, 11, true)]
    {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("p.redb");
        let mut session = after_ten_rows(&path);
        if is_stopped {
            session.stop(111 * SECOND);
            session.commit().expect("stored");
        }
        drop(session);

        let found = connect(&mut reopen(&path, 500), committed);

        assert_eq!(found.is_some(), is_copy, "stopped: {is_stopped}, committed: {committed}");
    }
}

#[test]
fn coordinator_of_an_earlier_release_gets_only_written_rows() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut session = after_ten_rows(&dir.path().join("p.redb"));
    session.set_sends_unwritten(false);
    run_slots(&mut session, 111, 112, Reason::ConnectRefused);
    session.close_rows(112 * SECOND);

    assert_eq!((sent(&mut session), session.write_need(112 * SECOND)), (vec![], WriteNeed::Soon));
    session.commit().expect("stored");
    assert_eq!(sent(&mut session), [(11, 111)]);
}

#[test]
fn fault_that_only_the_cluster_remembers_does_not_start_again() {
    let mut session = open_session(100 * SECOND);
    let wish = FaultWish {
        fault_id: "f".to_owned(),
        fence: 1,
        spec: Some(FaultSpec::default()),
        not_after_us: 200 * SECOND,
        wanted: true,
        started: true,
        ..FaultWish::default()
    };

    session.on_desired(DesiredSet { faults: vec![wish], ..desired(vec![]) }, 100 * SECOND);
    session.commit().expect("stored");

    assert!(session.fault_actions(100 * SECOND).is_empty());
    assert_eq!(session.next_fault_report().map(|r| r.state()), Some(FaultState::Unknown));
}
