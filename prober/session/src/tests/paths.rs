//! Tests that a row carries the news about a network path.

use super::*;

fn row_with(report: PathReport) -> ReportRow {
    let mut session = open_session(100 * SECOND);
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    for start in session.due(101 * SECOND) {
        let done = RunDone { path_report: Some(Box::new(report.clone())), ..RunDone::default() };
        session.on_run_done(start.assignment, start.n, done, 101 * SECOND);
    }
    stored_rows(&mut session, 101).remove(0)
}

#[test]
fn merged_row_keeps_a_change_beside_a_later_loss() {
    let change = Some(PathChange::default());
    let loss = Some(LossOrigin::default());
    let mut merged = row_with(PathReport { change: change.clone(), ..PathReport::default() });
    let later = row_with(PathReport { loss: loss.clone(), ..PathReport::default() });

    crate::row::merge(&mut merged, &later);

    assert_eq!(merged.path.as_deref(), Some(&PathReport { path: None, change, loss }));
}
