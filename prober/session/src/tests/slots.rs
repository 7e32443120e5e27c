//! Tests how the session schedules runs. A run should start in its slot. If the prober is too late,
//! the run should count as missed.

use prost::Message;

use super::*;

#[test]
fn unfinished_slot_holds_back_later_ones() {
    let mut session = open_session(100 * SECOND);
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    let first = session.due(101 * SECOND);
    let second = session.due(102 * SECOND);
    session.on_run_done(1, second[0].n, RunDone::default(), 102 * SECOND);
    session.close_rows(200 * SECOND);
    session.commit().expect("stored");
    assert!(session.rows_to_send().is_empty());
    session.on_run_done(
        1,
        first[0].n,
        RunDone { reason: Reason::ConnectTimeout, ..RunDone::default() },
        103 * SECOND,
    );
    session.close_rows(200 * SECOND);
    session.commit().expect("stored");
    assert_eq!(
        outcomes(&session.rows_to_send()),
        [(101, 1, Reason::ConnectTimeout), (102, 1, Reason::Good)]
    );
}

#[test]
fn slots_during_a_pause_are_missed_instead_of_run_in_a_burst() {
    let mut session = open_session(100 * SECOND);
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    run_slots(&mut session, 101, 103, Reason::Good);
    let starts = session.due(160 * SECOND);
    assert!(starts.len() <= 2, "{starts:?}");
    for start in starts {
        session.on_run_done(1, start.n, RunDone::default(), 160 * SECOND);
    }
    session.close_everything(160 * SECOND);
    session.commit().expect("stored");
    let all = outcomes(&session.rows_to_send());
    assert_eq!(all[1], (103, 57, Reason::Overloaded), "{all:?}");
}

#[test]
fn many_checks_do_not_burst_after_a_pause() {
    let mut session = open_session(100 * SECOND);
    let checks = (0..10_000).map(|id| AssignmentSpec {
        interval_us: 10_000_000,
        phase_us: id * 1_000,
        next_n: 11,
        ..assignment_spec(id, 110)
    });
    session.on_desired(desired(checks.collect()), 100 * SECOND);
    assert_eq!(session.due(110 * SECOND).len(), 1, "phases are spread");
    let at = 116 * SECOND;
    assert_eq!(session.due(at).len(), 1_001, "slots of the last second still run");
    let mut again = at;
    for _ in 0..1_000 {
        again += 10_000;
        assert_eq!(session.due(again).len(), 10, "later slots run as planned");
    }
}

#[test]
fn slots_are_handed_out_ahead_of_time_and_still_run_when_late() {
    let mut session = open_session_ahead(100 * SECOND, 150_000);
    let fast = AssignmentSpec { interval_us: 100_000, next_n: 1_010, ..assignment_spec(1, 101) };
    session.on_desired(desired(vec![fast]), 100 * SECOND);
    assert!(session.due(101 * SECOND - 150_001).is_empty());
    assert_eq!(session.next_wakeup(), Some(101 * SECOND - 150_000));
    // 50 ms late, and 50 ms before the next slot.
    let slots = session.due(101 * SECOND + 50_000);
    assert_eq!(slots.iter().map(|s| (s.n, s.due_us)).collect::<Vec<_>>(), [(1_010, 101 * SECOND)]);
    let slots = session.due(101 * SECOND + 50_000);
    assert_eq!(
        slots.iter().map(|s| (s.n, s.due_us)).collect::<Vec<_>>(),
        [(1_011, 101 * SECOND + 100_000)],
        "the next slot is handed out early; the late one is not skipped"
    );
    assert_eq!(slots[0].spec().expect("an assignment").check, "default/c");
    session.on_run_done(1, 1_011, RunDone::default(), 102 * SECOND);
    session.on_run_done(1, 1_010, RunDone::default(), 102 * SECOND);
    session.close_everything(102 * SECOND);
    session.commit().expect("stored");
    assert_eq!(outcomes(&session.rows_to_send()), [(1_010, 2, Reason::Good)]);
}

#[test]
fn only_rare_slots_are_handed_out_early_and_only_once() {
    let mut session = open_session(119 * SECOND);
    let rare = AssignmentSpec { interval_us: 60_000_000, next_n: 2, ..assignment_spec(1, 120) };
    session.on_desired(desired(vec![rare, assignment_spec(2, 120)]), 119 * SECOND);
    let now_us = 120 * SECOND - 100_000;
    assert!(session.due_soon(now_us, 120 * SECOND - 1).is_empty());

    let early = session.due_soon(now_us, 120 * SECOND);
    let on_time = session.due(120 * SECOND);

    assert_eq!(Vec::from_iter(early.iter().map(|s| (s.assignment, s.due_us))), [(1, 120 * SECOND)]);
    assert_eq!(Vec::from_iter(on_time.iter().map(|s| s.assignment)), [2]);
}

#[test]
fn assignment_that_ended_before_it_arrived_is_reported_as_missed() {
    let mut session = open_session(100 * SECOND);
    session.on_desired(
        desired(vec![AssignmentSpec { until_us: 102 * SECOND, ..assignment_spec(1, 101) }]),
        105 * SECOND,
    );
    assert!(session.due(105 * SECOND).is_empty());
    assert!(
        session.next_wakeup().is_some_and(|at| at <= 115 * SECOND),
        "the session does not wake up to send the row"
    );
    session.close_rows(115 * SECOND);
    session.commit().expect("stored");
    assert_eq!(outcomes(&session.rows_to_send()), [(101, 1, Reason::AssignedLate)]);
}

#[test]
fn waiting_assignment_stays_encoded_and_small() {
    let spec = AssignmentSpec {
        spec: Some(CheckSpec { timeout_us: 1, ..CheckSpec::default() }),
        ..assignment_spec(1, 101)
    };
    let running = Assignment::new(&spec, (0, Reason::AssignedLate));
    assert_eq!(AssignmentSpec::decode(&**running.packed()).expect("an assignment"), spec);
    // A hundred thousand assignments, each with two deadlines and its newest result, should take at
    // most 2 KiB each.
    let (size, decoded) = (size_of::<Assignment>(), size_of::<AssignmentSpec>());
    assert!(size <= 384, "{size} bytes, and {decoded} decoded");
}
