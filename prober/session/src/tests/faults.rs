//! Faults start at most once, and end in time.

use super::*;

#[test]
fn faults_follow_fence_maximum_duration_and_halt() {
    let fault_wish = |id: &str, wanted| FaultWish {
        fault_id: id.to_owned(),
        fence: 5,
        spec: Some(FaultSpec::default()),
        not_after_us: 200 * SECOND,
        wanted,
        game_day: String::new(),
        traceparent: String::new(),
        started: false,
    };
    let set = |fence, faults, halted| DesiredSet {
        fence,
        faults,
        halted,
        lease_us: 15_000_000,
        ..DesiredSet::default()
    };
    let mut session = open_session(100 * SECOND);
    let now = 100 * SECOND;
    session.on_desired(set(5, vec![fault_wish("f", true)], false), now);
    session.commit().expect("stored");
    assert!(matches!(&session.fault_actions(now)[..], [FaultAction::Start { .. }]));
    session.on_desired(set(4, vec![], false), now);
    session.commit().expect("stored");
    assert!(session.fault_actions(now).is_empty(), "a set with an older fence is ignored");
    session.on_desired(set(5, vec![fault_wish("f", true)], true), now);
    session.commit().expect("stored");
    assert!(
        matches!(&session.fault_actions(now)[..], [FaultAction::End { .. }]),
        "a halt ends the fault"
    );
    session.faults.on_event("f", FaultState::Undone, String::new(), UndoClass::Automatic, now);
    session.on_desired(set(6, vec![fault_wish("f", true)], false), now);
    session.commit().expect("stored");
    assert!(session.fault_actions(now).is_empty(), "a fault that ended never starts again");
    let late = 300 * SECOND;
    session.on_desired(set(6, vec![fault_wish("g", true)], false), late);
    session.commit().expect("stored");
    assert!(session.fault_actions(late).is_empty(), "a fault does not start after notAfter");
}

#[test]
fn fault_that_was_handed_out_never_starts_again_after_a_crash() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("p.redb");
    let fault_wish = FaultWish {
        fault_id: "f1".to_owned(),
        spec: Some(FaultSpec::default()),
        wanted: true,
        fence: 1,
        not_after_us: 60 * SECOND,
        ..FaultWish::default()
    };
    let set = DesiredSet { faults: vec![fault_wish], ..desired(Vec::new()) };
    let mut session = open_session_on(&path, 0);
    session.on_desired(set.clone(), SECOND);
    assert!(session.fault_actions(SECOND).is_empty(), "its id is not on disk yet");
    session.commit().expect("stored");
    assert!(matches!(&session.fault_actions(SECOND)[..], [FaultAction::Start { .. }]));
    // The process ends before the engine has reported anything, and the engine's journal is lost.
    drop(session);
    let mut session = open_session_on(&path, 0);
    session.on_desired(set.clone(), 2 * SECOND);
    session.commit().expect("stored");
    assert!(session.fault_actions(SECOND).is_empty());
    // The session reports an unknown state, so that the game day neither waits for the end of the
    // fault nor believes that the undo was verified.
    let report = session.faults.next_report().expect("a report");
    assert_eq!((report.fault_id.as_str(), report.state()), ("f1", FaultState::Unknown));
    session.on_desired(set, 3 * SECOND);
    assert!(session.faults.next_report().is_none(), "the report is repeated");
}

#[test]
fn fault_reports_are_handed_out_one_by_one_and_repeated_until_acknowledged() {
    let mut session = open_session(100 * SECOND);
    for id in ["a", "b"] {
        session.faults.on_event(
            id,
            FaultState::Undone,
            String::new(),
            UndoClass::Automatic,
            100 * SECOND,
        );
    }
    let next = |session: &mut Session| session.faults.next_report().map(|r| r.fault_id);
    assert_eq!(next(&mut session).as_deref(), Some("a"));
    // The stream took one report, and is full for a while.
    assert_eq!(next(&mut session).as_deref(), Some("b"));
    assert_eq!(next(&mut session), None);
    session.faults.on_ack(&FaultAck { fault_id: "a".to_owned(), state: FaultState::Undone as i32 });
    session.on_connected();
    assert_eq!(next(&mut session).as_deref(), Some("b"), "an unacknowledged report is sent again");
}

#[test]
fn slow_disk_delays_the_start_of_a_fault_but_not_its_end() {
    let fault_wish = |id: &str| FaultWish {
        fault_id: id.to_owned(),
        fence: 1,
        spec: Some(FaultSpec::default()),
        not_after_us: 110 * SECOND,
        wanted: true,
        ..FaultWish::default()
    };
    let set =
        |faults| DesiredSet { fence: 1, faults, lease_us: 15_000_000, ..DesiredSet::default() };
    let start = |session: &mut Session, at: i64| {
        session.commit().expect("stored");
        session.fault_actions(at)
    };
    let mut session = open_session(100 * SECOND);
    session.on_desired(set(vec![fault_wish("waits")]), 100 * SECOND);
    assert!(session.fault_actions(100 * SECOND).is_empty());
    // The time that the disk takes is subtracted from the lease and the maximum duration.
    let began = start(&mut session, 104 * SECOND);
    let [FaultAction::Start { lease_us, not_after_us, .. }] = &began[..] else {
        panic!("{began:?}")
    };
    assert_eq!((*lease_us, *not_after_us), (11_000_000, 6_000_000));
    // The end of a fault does not wait for the disk, although there is something to write.
    session.on_desired(set(vec![fault_wish("never")]), 105 * SECOND);
    let ended = session.fault_actions(105 * SECOND);
    assert!(
        matches!(&ended[..], [FaultAction::End { fault_id, .. }] if fault_id == "waits"),
        "{ended:?}"
    );
    // A fault that is halted or expires before it started never starts, and is reported as undone.
    session.on_heartbeat(
        &HeartbeatReply { fence: 1, halted: true, ..HeartbeatReply::default() },
        106 * SECOND,
    );
    assert!(
        start(&mut session, 106 * SECOND).iter().all(|a| !matches!(a, FaultAction::Start { .. }))
    );
    session.on_desired(set(vec![fault_wish("late")]), 107 * SECOND);
    assert!(
        start(&mut session, 111 * SECOND).iter().all(|a| !matches!(a, FaultAction::Start { .. }))
    );
    let reports: Vec<_> = std::iter::from_fn(|| session.faults.next_report())
        .map(|r| (r.fault_id.clone(), r.state()))
        .collect();
    assert_eq!(
        reports,
        [("never".to_owned(), FaultState::Undone), ("late".to_owned(), FaultState::Undone)]
    );
}

#[test]
fn fence_from_a_heartbeat_survives_a_crash() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("p.redb");
    let mut session = open_session_on(&path, 0);
    session.on_heartbeat(&HeartbeatReply { fence: 9, ..HeartbeatReply::default() }, SECOND);
    session.commit().expect("stored");
    drop(session);
    let mut session = open_session_on(&path, 0);
    let fault_wish = FaultWish {
        fault_id: "f".to_owned(),
        fence: 8,
        spec: Some(FaultSpec::default()),
        not_after_us: 60 * SECOND,
        wanted: true,
        ..FaultWish::default()
    };
    session.on_desired(
        DesiredSet {
            fence: 8,
            faults: vec![fault_wish],
            lease_us: 15_000_000,
            ..DesiredSet::default()
        },
        2 * SECOND,
    );
    session.commit().expect("stored");
    assert!(session.fault_actions(2 * SECOND).is_empty(), "an older leader's fault is ignored");
}

#[test]
fn older_copy_of_the_store_does_not_start_a_fault_again() {
    let mut session = open_session(0);
    session.on_welcome("c1");
    session.on_connected();
    assert!(session.on_ack(&ack("s1", 7)).is_some());
    let wish = |id: &str| FaultWish {
        fault_id: id.to_owned(),
        spec: Some(FaultSpec::default()),
        wanted: true,
        fence: 1,
        not_after_us: 60 * SECOND,
        ..FaultWish::default()
    };
    let set = DesiredSet { faults: vec![wish("f1")], ..desired(Vec::new()) };
    session.on_desired(set, SECOND);
    session.commit().expect("stored");
    assert_eq!(session.fault_actions(SECOND), [], "f1 may have started after the copy was made");
    let report = session.next_fault_report().expect("a report");
    assert_eq!((report.fault_id.as_str(), report.state()), ("f1", FaultState::Unknown));
    let set = DesiredSet { revision: 2, faults: vec![wish("f2")], ..desired(Vec::new()) };
    session.on_desired(set, 2 * SECOND);
    session.commit().expect("stored");
    assert_eq!(session.fault_actions(2 * SECOND).len(), 1, "later faults start");
}
