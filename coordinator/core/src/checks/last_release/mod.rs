//! Writes a vote as command version 6 does.

use probity_evaluator::series::push;
use probity_proto::v1::{ReportRow, VoterRecord};

use super::assign::SlotSpan;
use super::series;

/// Adds the runs of `span` to the series, with a second copy of their outcomes.
pub(super) fn keep_series(voter: &mut VoterRecord, span: &SlotSpan<'_>, row: Option<&ReportRow>) {
    for run in series::find_new(voter, span, row) {
        push(&mut voter.series, run);
    }
}
