//! Reads the last half hour of a ratio for `apply`, which then warns of what the leader would find.

use probity_coordinator_node::dates;
use probity_proto::times::{MINUTE_US, SECOND_US};
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::*;

use super::client::{Client, Purpose};
use super::grid::{Grid, floor};
use super::groups::SharedRoster;
use super::hints::Hints;
use super::labels::LabelCheck;
use super::plan::Objective;
use super::reading::read;

const STEP_US: i64 = 30 * SECOND_US;
const LENGTH_US: i64 = 30 * MINUTE_US;

/// Each query must have its source in `connection`. A read that fails gives no warning.
pub(super) async fn warning(
    client: &Client,
    namespace: String,
    ratio: RatioIndicator,
) -> Option<String> {
    let objective = Objective {
        namespace,
        name: String::new(),
        revision: 0,
        step_us: STEP_US,
        indicator: Some(Kind::Ratio(ratio)),
        method: BudgetingMethod::Occurrences,
        spec: ObjectiveSpec::default(),
        group_by: Vec::new(),
        may_be_absent: false,
        as_events: None,
    };
    if objective.ask_ratio(|ratio| ratio.mixes_units())? {
        let advice = "use rate in both, or the same range";
        return Some(format!("the two queries count the events of different times; {advice}"));
    }
    let until_us = floor(jiff::Timestamp::now().as_microsecond() + dates::ahead_us(), STEP_US);
    let range = Grid { from_us: until_us - LENGTH_US, until_us, step_us: STEP_US };
    let roster = SharedRoster::default();
    let hints = Hints { labels: LabelCheck::DONE, ..Hints::default() };
    let reading = read(client, &objective, &roster, range, Purpose::Present, hints);
    let seen = reading.await.ok()?.counts.pop()?.impossible;
    Some(seen).filter(|seen| !seen.is_empty())
}
