//! Tests which packets of ping runs a row reports.

use probity_proto::packets::ROW_ENTRIES_MAX;

use super::*;

/// The row of runs from slot 101 on, each of which has sent four packets.
fn row_of(reasons: &[Reason]) -> ReportRow {
    let mut session = open_session(100 * SECOND);
    session.on_desired(desired(vec![assignment_spec(1, 101)]), 100 * SECOND);
    for (now_s, reason) in (101..).zip(reasons) {
        for start in session.due(now_s * SECOND) {
            let packets = Some(Box::new(RunPackets::measure(4, &[1_000_000, 2_000_000])));
            let done = RunDone { reason: *reason, packets, ..RunDone::default() };
            session.on_run_done(start.assignment, start.n, done, now_s * SECOND);
        }
    }
    stored_rows(&mut session, 100 + reasons.len() as i64).remove(0)
}

fn sent(row: &ReportRow) -> i64 {
    row.packets.iter().filter_map(|run| run.counts).map(|counts| counts.sent).sum()
}

#[test]
fn good_and_bad_runs_report_packets_but_missed_ones_do_not() {
    let row = row_of(&[Reason::Good, Reason::ProberSick, Reason::IcmpLoss]);

    assert_eq!(Vec::from_iter(row.packets.iter().map(|run| run.n)), [101, 103]);
    assert_eq!(sent(&row), 8);
}

#[test]
fn full_row_loses_no_packets() {
    let row = row_of(&[Reason::Good; 300]);

    assert_eq!(row.packets.len(), ROW_ENTRIES_MAX);
    assert_eq!(sent(&row), 1_200);
}

#[test]
fn merged_row_keeps_the_packets_and_a_dropped_one_has_none() {
    let mut merged = row_of(&[Reason::Good]);

    crate::row::merge(&mut merged, &row_of(&[Reason::IcmpLoss]));

    assert_eq!(sent(&merged), 8);
    assert_eq!(sent(&crate::row::without_content(&merged)), 0);
}
