//! A wrong clock, a coordinator that hangs, and a thin uplink.

use super::*;

fn with_assignment(mut session: Session) -> Session {
    session.on_desired(desired(vec![assignment_spec(1, 100)]), 100 * SECOND);
    session
}

#[test]
fn schedule_that_was_ahead_goes_back_and_stays_there_after_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("store");
    let mut session = with_assignment(open_session_on(&path, 100 * SECOND));
    run_slots(&mut session, 7_300, 7_302, Reason::Good);
    stored_rows(&mut session, 7_302);
    drop(session);
    let mut session = open_session_on(&path, 110 * SECOND);

    assert!(session.on_clock_step(0, 110 * SECOND));

    assert_eq!(session.due(110 * SECOND).len(), 1);
    session.commit().expect("stored");
    drop(session);
    assert_eq!(open_session_on(&path, 120 * SECOND).due(120 * SECOND).len(), 1);
}

#[test]
fn step_forward_does_not_expire_the_spool() {
    let mut session = with_assignment(open_session(100 * SECOND));
    run_slots(&mut session, 100, 103, Reason::Good);
    session.close_everything(103 * SECOND);

    session.on_clock_step(200_000 * SECOND, 200_103 * SECOND);
    session.close_rows(200_103 * SECOND);

    assert_eq!(outcomes(&stored_rows(&mut session, 200_103)), [(100, 3, Reason::Good)]);
}

#[test]
fn answers_to_heartbeats_do_not_keep_a_prober_whose_rows_are_not_acknowledged() {
    for (runs, leaves_at) in [(0, None), (3, Some(15))] {
        let mut session = with_assignment(open_session(100 * SECOND));
        run_slots(&mut session, 100, 100 + runs, Reason::Good);
        stored_rows(&mut session, 103);

        let left = (0..60).find(|second| {
            session.on_heartbeat(&HeartbeatReply::default(), 103 * SECOND);
            session.tend_stream(second * SECOND as u64)
        });

        assert_eq!(left, leaves_at);
    }
}

#[test]
fn backlog_on_a_thin_uplink_is_merged_and_loses_no_outcome() {
    let mut session = with_assignment(open_session(100 * SECOND));
    for second in 100..2_100 {
        run_slots(&mut session, second, second + 1, Reason::ConnectRefused);
        session.close_everything(second * SECOND);
    }
    session.on_connected();
    session.set_sends_unwritten(true);
    let mut sent: Vec<ReportRow> = Vec::new();
    let mut mono_us = 0;

    for _ in 0..20 {
        session.on_ack(&ack("s1", sent.len() as u64));
        session.tend_stream(mono_us);
        let rows = stored_rows(&mut session, 2_100);
        mono_us += rows.iter().map(row::encoded_bytes).sum::<u64>() * 1_000;
        sent.extend(rows);
    }

    assert!(sent.len() < 200, "{} rows", sent.len());
    assert!(sent.iter().map(|row| row.sequence).eq(1..=sent.len() as u64));
    let slots = outcomes(&sent).into_iter().flat_map(|(n, count, _)| n..n + u64::from(count));
    assert!(slots.eq(100..2_100));
    assert_eq!(session.spooled(), (0, 0, 0));
}
