//! Bad runs count only if the self-check of the prober passes.

use super::*;

/// Runs slot `s`, and lets the run fail after one second. Returns the number of rows in the spool.
fn bad_run(session: &mut Session, s: i64) -> usize {
    for start in session.due(s * SECOND) {
        let run = RunDone {
            reason: Reason::ConnectTimeout,
            started_at_us: start.due_us,
            duration_us: 1_000_000,
            ..RunDone::default()
        };
        session.on_run_done(start.assignment, start.n, run, (s + 1) * SECOND);
    }
    session.close_everything((s + 1) * SECOND);
    session.commit().expect("stored");
    session.spooled().0 as usize
}

#[test]
fn bad_run_counts_only_after_a_later_self_check_passed() {
    let mut session = open_session(100 * SECOND);
    session.enable_self_checks();
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    assert_eq!(bad_run(&mut session, 101), 0, "the outcome is held back");
    session.on_self_check(102 * SECOND - 1, None, 102 * SECOND);
    session.close_everything(102 * SECOND);
    session.commit().expect("stored");
    assert_eq!(session.spooled().0, 0, "this self-check began before the run had ended");
    session.on_self_check(102 * SECOND, None, 102 * SECOND + 1);
    session.close_everything(102 * SECOND + 1);
    session.commit().expect("stored");
    assert_eq!(outcomes(&session.rows_to_send()), [(101, 1, Reason::ConnectTimeout)]);
    // A self-check that never finishes does not hold back outcomes forever.
    assert_eq!(bad_run(&mut session, 102), 1);
    assert!(session.next_wakeup().is_some_and(|at| at <= 109 * SECOND));
    session.close_everything(110 * SECOND);
    session.commit().expect("stored");
    assert_eq!(outcomes(&session.rows_to_send()), [(102, 1, Reason::ConnectTimeout)]);
}

#[test]
fn runs_of_a_sick_prober_are_missed_from_the_first_doubtful_one() {
    let mut session = open_session(100 * SECOND);
    session.enable_self_checks();
    session
        .on_desired(desired(vec![assignment_spec(1, 101), assignment_spec(2, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    run_slots(&mut session, 101, 103, Reason::Good);
    bad_run(&mut session, 103);
    session.on_self_check(105 * SECOND, Some("no default route"), 106 * SECOND);
    assert_eq!(
        session.self_check_failure(),
        Some((103 * SECOND, "no default route")),
        "sick since the first run that was held back"
    );
    run_slots(&mut session, 104, 106, Reason::Good);
    bad_run(&mut session, 106);
    session.on_self_check(108 * SECOND, None, 108 * SECOND);
    assert_eq!(session.self_check_failure(), None);
    run_slots(&mut session, 107, 109, Reason::Good);
    session.close_everything(109 * SECOND);
    session.commit().expect("stored");
    let rows = session.rows_to_send();
    let found: Vec<(u64, u32, Reason)> =
        outcomes(&rows.iter().filter(|r| r.assignment == 1).cloned().collect::<Vec<_>>());
    assert_eq!(
        found
            .iter()
            .filter(|(.., r)| *r == Reason::ProberSick)
            .map(|(_, count, _)| count)
            .sum::<u32>(),
        4,
        "{found:?}"
    );
    assert_eq!(
        (found.first().copied(), found.last().copied()),
        (Some((101, 2, Reason::Good)), Some((107, 2, Reason::Good)))
    );
    assert!(
        rows.iter()
            .flat_map(|r| &r.details)
            .any(|d| d.message == "ignored because the self-check failed: connect_timeout"),
        "the message keeps the original outcome"
    );
}

#[test]
fn copy_in_a_drill_does_not_wait_for_a_self_check() {
    let mut session = open_session(100 * SECOND);
    session.enable_self_checks();
    let spec = Some(CheckSpec { drill_mode: DrillMode::Refused as i32, ..CheckSpec::default() });
    let copy = AssignmentSpec { spec, ..assignment_spec(2, 101) };
    session.on_desired(desired(vec![assignment_spec(1, 101), copy]), 100 * SECOND);
    assert_eq!(bad_run(&mut session, 101), 1);
    assert_eq!(session.rows_to_send()[0].assignment, 2);
    assert_eq!(session.assignments(), 1, "the metric counts the copy");
}
