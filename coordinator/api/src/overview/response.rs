//! `/api/v1/overview`: which probes are in trouble, and how many are up. `probity top` reads it
//! instead of the list of all probes.

use probity_api::{Answer, Overview, ProbeGroup, TroubledProbe};
use probity_coordinator_node::ProposeError;
use probity_pages::Search;

use super::wall::wall;
use crate::fleet::as_of::as_of;
use crate::read::incremental::StateReader;
use crate::read::scope::Scope;

pub(crate) async fn answer(
    node: &impl StateReader,
    scope: &Scope,
    words: String,
) -> Result<Answer<Overview>, ProposeError> {
    let as_of = node.read_state("api::overview", as_of).await?;
    let wall = wall(node, scope, &Search { words, ..Search::default() }).await?;
    let affected = wall.affected.into_iter();
    let affected =
        affected.map(|p| TroubledProbe { namespace: p.namespace, name: p.name, checks: p.checks });
    let groups = wall.groups.into_iter();
    let groups = groups.map(|(name, g)| ProbeGroup { name, count: g.count, first: g.first });
    let body = Overview {
        total: wall.total,
        down: wall.down,
        states: wall.states.iter().map(|(state, n)| (state.to_string(), *n)).collect(),
        troubled: affected.collect(),
        troubled_more: wall.affected_more,
        groups: groups.collect(),
    };
    Ok(Answer { as_of, body })
}
