//! Tests the timing of rows, and the spool's limits on size and age. When a limit is exceeded, old
//! rows stay in the spool but lose their outcomes.

use super::*;

#[test]
fn unsteady_rows_are_sent_soon_and_steady_ones_together() {
    let mut session = open_session(100 * SECOND);
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    run_slots(&mut session, 101, 110, Reason::Good);
    // The first runs of an assignment are unsteady: they are sent after 200 ms.
    session.close_rows(111 * SECOND);
    session.commit().expect("stored");
    assert_eq!(outcomes(&session.rows_to_send()), [(101, 9, Reason::Good)]);
    run_slots(&mut session, 110, 115, Reason::Good);
    assert_eq!(session.close_rows(115 * SECOND), 0, "a steady row waits for 10 s");
    run_slots(&mut session, 115, 116, Reason::ConnectRefused);
    assert_eq!(session.close_rows(115 * SECOND + 200_000), 1);
    assert!(session.rows_to_send().is_empty(), "the row is sent before it is on disk");
    session.commit().expect("stored");
    assert_eq!(
        outcomes(&session.rows_to_send()),
        [(110, 5, Reason::Good), (115, 1, Reason::ConnectRefused)]
    );
    session.on_ack(&RowsAck { spool_id: "s1".to_owned(), sequence: 2 });
    session.commit().expect("stored");
    assert_eq!(session.spooled().0, 0);
}

/// Runs 100 checks once a minute, 600 ms apart. Returns, for each run of the third minute, how long
/// it waited, and the number of moments at which rows were closed in that minute.
fn waits_us(outcome: impl Fn(u64) -> RunDone) -> (BTreeMap<u64, i64>, usize) {
    let mut session = open_session(0);
    let spec = |id: u64| AssignmentSpec {
        id,
        interval_us: 60_000_000,
        phase_us: id * 600_000,
        thresholds_us: vec![1_000],
        ..AssignmentSpec::default()
    };
    session.on_desired(desired((0..100).map(spec).collect()), 0);
    let (mut waits, mut moments) = (BTreeMap::new(), BTreeSet::new());
    for now_us in (0..195 * SECOND).step_by(100_000) {
        for start in session.due(now_us) {
            let run = if start.n == 2 { outcome(start.assignment) } else { RunDone::default() };
            session.on_run_done(start.assignment, start.n, run, now_us);
        }
        session.close_rows(now_us);
        session.commit().expect("stored");
        for row in session.rows_to_send().iter().filter(|row| row.first_n == 2) {
            waits.insert(row.assignment, now_us - 120 * SECOND - row.assignment as i64 * 600_000);
            moments.insert(now_us);
        }
    }
    (waits, moments.len())
}

#[test]
fn good_runs_travel_together_and_bad_or_slow_ones_at_once() {
    let (waits, messages) = waits_us(|assignment| match assignment {
        30 => RunDone { reason: Reason::ConnectRefused, ..RunDone::default() },
        70 => RunDone { duration_us: 2_000, ..RunDone::default() },
        _ => RunDone::default(),
    });

    assert_eq!(waits.len(), 100, "each run is reported");
    assert_eq!(waits.values().max(), Some(&(10 * SECOND)));
    assert_eq!((waits[&30], waits[&70]), (200_000, 200_000));
    assert_eq!(messages, 6 + 2);
}

#[test]
fn rows_beyond_the_spool_limit_lose_their_content_but_keep_their_slots() {
    let mut session = open_session(100 * SECOND);
    session.config.spool_bytes_max = 2_000;
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    for s in 101..201 {
        run_slots(&mut session, s, s + 1, Reason::ConnectRefused);
        session.close_everything((s + 1) * SECOND);
        session.commit().expect("stored");
    }
    let rows = session.rows_to_send();
    assert_eq!(rows.iter().map(row::slots).sum::<u64>(), 100, "a slot is missing");
    assert_eq!(rows.iter().map(|r| r.sequence).collect::<Vec<_>>(), (1..=100).collect::<Vec<_>>());
    let dropped =
        outcomes(&rows).iter().filter(|(.., r)| *r == Reason::SpoolDropped).count() as u64;
    assert!(dropped > 0 && dropped == session.spooled().2);
}

#[test]
fn rows_that_are_too_old_lose_their_content_but_keep_their_slots() {
    let mut session = open_session(100 * SECOND);
    session.set_spool_age(60 * SECOND as u64);
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    for s in 101..191 {
        run_slots(&mut session, s, s + 1, Reason::ConnectRefused);
        session.close_rows((s + 1) * SECOND);
        session.commit().expect("stored");
    }
    session.close_everything(191 * SECOND);
    session.commit().expect("stored");
    let rows = session.rows_to_send();
    let all = outcomes(&rows);
    assert_eq!(all.iter().map(|(_, count, _)| count).sum::<u32>(), 90, "a slot is missing");
    let dropped: u32 =
        all.iter().filter(|(.., r)| *r == Reason::SpoolDropped).map(|(_, count, _)| count).sum();
    assert!((28..=31).contains(&dropped) && u64::from(dropped) == session.spooled().2, "{dropped}");
    // Acknowledged rows are gone. The next row that becomes too old is still found.
    let ack = RowsAck { spool_id: "s1".to_owned(), sequence: rows[40].sequence };
    session.on_ack(&ack);
    session.commit().expect("stored");
    session.close_rows(1_000 * SECOND);
    session.commit().expect("stored");
    let rows = session.rows_to_send();
    assert!(rows.is_empty(), "the rows were already sent");
    session.on_connected();
    session.on_ack(&ack);
    let repeated = outcomes(&session.rows_to_send());
    assert!(!repeated.is_empty());
    assert!(repeated.iter().all(|(.., r)| *r == Reason::SpoolDropped), "{repeated:?}");
}
