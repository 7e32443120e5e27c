//! Tests how a session applies changes to its desired set, and what happens when a prober moves
//! from one cluster to another.

use super::*;

#[test]
fn incremental_set_applies_only_to_its_base_revision() {
    let mut session = open_session(100 * SECOND);
    session
        .on_desired(desired(vec![assignment_spec(1, 101), assignment_spec(2, 101)]), 100 * SECOND);
    session.commit().expect("stored");
    let change = DesiredSet {
        revision: 7,
        base_revision: 1,
        removed: vec![2, 99],
        ..desired(vec![assignment_spec(3, 103)])
    };
    session.on_desired(change.clone(), 102 * SECOND);
    session.commit().expect("stored");
    assert_eq!((session.revision(), session.assignments()), (7, 2));
    assert_eq!(
        session.due(103 * SECOND).iter().map(|s| s.assignment).collect::<BTreeSet<_>>(),
        [1, 3].into()
    );
    // The same change does not fit revision 7. The session keeps its assignments, and asks for the
    // whole set.
    session.on_desired(change, 104 * SECOND);
    session.commit().expect("stored");
    assert_eq!((session.revision(), session.assignments()), (0, 2));
    session.on_desired(
        DesiredSet { revision: 9, ..desired(vec![assignment_spec(3, 103)]) },
        105 * SECOND,
    );
    session.commit().expect("stored");
    assert_eq!((session.revision(), session.assignments()), (9, 1));
}

#[test]
fn joining_another_cluster_drops_rows_assignments_and_fences() {
    let mut session = open_session(100 * SECOND);
    session.on_welcome("c1");
    session.commit().expect("stored");
    let fault_wish = FaultWish {
        fault_id: "f".to_owned(),
        fence: 9,
        spec: Some(FaultSpec::default()),
        not_after_us: 200 * SECOND,
        wanted: true,
        ..FaultWish::default()
    };
    session.on_desired(
        DesiredSet { fence: 9, faults: vec![fault_wish], ..desired(vec![assignment_spec(1, 101)]) },
        100 * SECOND,
    );
    session.commit().expect("stored");
    session.fault_actions(100 * SECOND);
    run_slots(&mut session, 101, 105, Reason::Good);
    session.close_everything(105 * SECOND);
    session.commit().expect("stored");
    assert!(!session.on_welcome("c1"), "the stream can be used");
    session.commit().expect("stored");
    assert_eq!(
        (session.spooled().0, session.spool_id()),
        (1, "s1"),
        "the same cluster: everything stays"
    );
    for (cluster, spool) in [("c2", "s1-2"), ("c1", "s1-3")] {
        assert!(session.on_welcome(cluster), "the stream acknowledges the old spool");
        session.commit().expect("stored");
        assert_eq!(
            (session.spooled().0, session.assignments(), session.revision(), session.spool_id()),
            (0, 0, 0, spool)
        );
    }
    assert!(matches!(&session.fault_actions(100 * SECOND)[..], [FaultAction::End { .. }, ..]));
    session.on_desired(
        DesiredSet { fence: 2, ..desired(vec![assignment_spec(1, 201)]) },
        200 * SECOND,
    );
    session.commit().expect("stored");
    assert_eq!(session.assignments(), 1, "a new cluster's fences start from the beginning");
}

#[test]
fn write_under_way_for_the_old_cluster_does_not_count_for_the_new_one() {
    let mut session = open_session(100 * SECOND);
    session.on_welcome("c1");
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    run_slots(&mut session, 101, 105, Reason::Good);
    session.close_everything(105 * SECOND);
    let old = session.take_batch().expect("rows");
    session.on_welcome("c2");
    session.on_desired(
        DesiredSet { fence: 2, ..desired(vec![assignment_spec(1, 201)]) },
        200 * SECOND,
    );
    assert!(session.fault_actions(200 * SECOND).is_empty(), "the fence is not on disk yet");
    run_slots(&mut session, 201, 203, Reason::Good);
    session.close_everything(203 * SECOND);
    let written = old.commit().expect("stored");
    session.on_written(written);
    assert!(session.rows_to_send().is_empty(), "sequence 1 belongs to the old spool");
    session.commit().expect("stored");
    assert_eq!(outcomes(&session.rows_to_send()), [(201, 2, Reason::Good)]);
}
