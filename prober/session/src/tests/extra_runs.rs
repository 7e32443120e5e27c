//! The limits of extra runs, and their way into a row.

use super::*;

fn order(need: ExtraNeed, host: u64) -> Option<ExtraOrder> {
    let host = host.to_string();
    Some(ExtraOrder {
        need: need as i32,
        due_us: 0,
        until_us: 1_000 * SECOND,
        host,
        ..Default::default()
    })
}

fn start_for(queue: &mut ExtraRuns, seconds: i64) -> Vec<u64> {
    let mut limiter = Limiter::default();
    (0..10 * seconds).flat_map(|tenth| queue.start(&mut limiter, tenth * SECOND / 10)).collect()
}

#[test]
fn ten_thousand_orders_cause_no_burst() {
    for (hosts, expected) in [(1, 30), (10_000, 218)] {
        let mut queue = ExtraRuns::default();
        (0..10_000).for_each(|id| queue.set(id, "shop/web", order(ExtraNeed::Vote, id % hosts), 0));

        assert_eq!(start_for(&mut queue, 10).len(), expected, "{hosts} hosts");
    }
}

#[test]
fn pending_alert_goes_first_and_a_busy_host_delays_no_other() {
    let mut queue = ExtraRuns::default();
    (0..100).for_each(|id| queue.set(id, "shop/web", order(ExtraNeed::Vote, 0), 0));
    queue.set(100, "shop/web", order(ExtraNeed::Pending, 0), 0);
    queue.set(101, "shop/web", order(ExtraNeed::Vote, 1), 0);

    assert_eq!(queue.start(&mut Limiter::default(), 0), [100, 0, 1, 2, 3, 4, 5, 6, 7, 8, 101]);
}

#[test]
fn order_is_served_once_or_counted_as_lapsed() {
    let mut queue = ExtraRuns::default();
    queue.set(1, "shop/web", order(ExtraNeed::Doubt, 0), 0);
    assert_eq!(queue.start(&mut Limiter::default(), 0), [1]);

    queue.set(1, "shop/web", order(ExtraNeed::Pending, 0), 0);
    queue.set(2, "shop/web", order(ExtraNeed::Pending, 0), 0);

    assert_eq!(queue.start(&mut Limiter::default(), 1_000 * SECOND), [0; 0]);
    assert_eq!((queue.totals(), queue.next_wakeup()), ((1, 1), None));
}

#[test]
fn bad_extra_run_waits_for_the_self_check() {
    for (error, expected) in [(None, Reason::ConnectTimeout), (Some("down"), Reason::ProberSick)] {
        let mut session = open_session(100 * SECOND);
        session.enable_self_checks();
        let extra_order = order(ExtraNeed::Vote, 0);
        let spec = AssignmentSpec { extra_order, ..assignment_spec(1, 2_000) };
        session.on_desired(desired(vec![spec]), 100 * SECOND);
        run_slots(&mut session, 100, 101, Reason::ConnectTimeout);
        assert_eq!(stored_rows(&mut session, 101), []);

        session.on_self_check(101 * SECOND, error, 102 * SECOND);

        let rows = stored_rows(&mut session, 102);
        let run = rows[0].extra_run.as_ref().and_then(|run| run.detail.as_ref());
        assert_eq!(run.map(RunDetail::reason), Some(expected));
        assert_eq!(outcomes(&rows), []);
    }
}

#[test]
fn order_is_written_only_with_a_later_revision() {
    for (has_later_change, revision, runs) in [(false, 1, 0), (true, 3, 1)] {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let mut session = open_session_on(file.path(), SECOND);
        let change = |revision, spec| DesiredSet {
            revision,
            base_revision: revision - 1,
            ..desired(vec![spec])
        };
        session.on_desired(change(1, assignment_spec(1, 2_000)), SECOND);
        session.commit().expect("written");

        let extra_order = order(ExtraNeed::Vote, 0);
        session.on_desired(
            change(2, AssignmentSpec { extra_order, ..assignment_spec(1, 2_000) }),
            SECOND,
        );
        assert_eq!(session.write_need(SECOND), crate::WriteNeed::None);
        if has_later_change {
            session.on_desired(change(3, assignment_spec(2, 2_000)), SECOND);
        }
        session.commit().expect("written");
        drop(session);

        let mut restarted = open_session_on(file.path(), SECOND);
        assert_eq!((restarted.revision(), restarted.due(SECOND).len()), (revision, runs));
    }
}

#[test]
fn pause_postpones_extra_runs_but_no_scheduled_run() {
    let mut session = open_session(0);
    let extra_order = order(ExtraNeed::Pending, 0);
    let rare = AssignmentSpec { extra_order, ..assignment_spec(1, 2_000) };
    session.on_desired(desired(vec![rare, assignment_spec(2, 119)]), 0);

    session.limiter.lock().request_pause("0", 2, u64::MAX);

    for (at_s, expected) in [(119, vec![2]), (120, vec![2, 1])] {
        let started = Vec::from_iter(session.due(at_s * SECOND).iter().map(|run| run.assignment));
        assert_eq!(started, expected, "at {at_s} s");
    }
}

#[test]
fn namespaces_take_turns_for_extra_runs() {
    for hosts in [1, 9_000] {
        let mut queue = ExtraRuns::default();
        for id in 0..9_000 {
            queue.set(id, "shop/web", order(ExtraNeed::Pending, id % hosts), 0);
        }
        queue.set(9_000, "pay/web", order(ExtraNeed::Vote, 0), 0);

        assert_eq!(start_for(&mut queue, 1)[..3], [0, 9_000, 1], "{hosts} hosts");
    }
}
