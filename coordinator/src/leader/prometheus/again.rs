//! Reads the past of an objective again without storing it, for `slo verify`.

use std::ops::Range;

use probity_coordinator_node::{Live, Node};
use probity_core::slo::feed::{COARSE_STEP_US, Wanted};
use probity_core::{State, path_key, slo};
use probity_error::Error;
use probity_proto::v1::CountPoint;

use super::client::{Client, Purpose};
use super::grid::Grid;
use super::groups::{Roster, SharedRoster};
use super::hints::Hints;
use super::plan::Objective;
use super::reading::read;

/// Returns one point for each coarse step of `time`, which consists of whole hours and slices.
pub(crate) async fn read_again(
    node: &Node,
    client: &Client,
    [namespace, name]: [String; 2],
    time: Range<i64>,
) -> Result<Vec<CountPoint>, Error> {
    let Range { start: from_us, end: until_us } = time;
    let look = move |state: &State, _: &Live<'_>| {
        let group = slo::find(state, &namespace, &name)?.1.group.clone();
        let name = slo::split_group(&name).map_or(name.as_str(), |(whole, _)| whole);
        let ledger = state.ledgers.get(&path_key([&namespace, name]))?;
        let wanted = Wanted {
            namespace: &namespace,
            name,
            spec: slo::find(state, &namespace, name)?.1,
            feed: ledger.feed.as_ref()?,
            step_us: ledger.series.first()?.width_us,
            since_us: from_us,
            fine_since_us: until_us,
        };
        Some((Objective::of(state, &wanted), Roster::of(wanted.feed, 0), group))
    };
    let objective = node.query(look).await.map_err(Error::from_source)?;
    let (objective, roster, group) = objective.ok_or("the SLO has changed meanwhile")?;
    let range = Grid { from_us, until_us, step_us: COARSE_STEP_US as i64 };
    let roster = SharedRoster::new(roster);
    let all =
        read(client, &objective, &roster, range, Purpose::History, Hints::default()).await?.counts;
    if let Some(counts) = all.iter().find(|counts| !counts.partial.is_empty()) {
        return Err(format!("the response may lack data: {}", counts.partial).into());
    }
    let own = all.into_iter().find(|counts| counts.group == group);
    Ok(own.map_or_else(|| vec![CountPoint::default(); range.steps()], |counts| counts.points))
}
