//! `/api/v1/overview`: which probes are in trouble, and how many are up. `probity top` reads it
//! instead of the list of all probes.

use probity_pages::Search;
use serde_json::{Value, json};

use super::as_of::AsOf;
use super::incremental::StateReader;
use super::overview::wall;
use super::scope::Scope;
use crate::node::ProposeError;

pub(super) async fn answer(
    node: &impl StateReader,
    scope: &Scope,
    words: String,
) -> Result<(Value, AsOf), ProposeError> {
    let as_of = node.read_state("api::overview", AsOf::now).await?;
    let wall = wall(node, scope, &Search { words, ..Search::default() }).await?;
    let troubled = wall.troubled.iter();
    let troubled =
        troubled.map(|p| json!({"namespace": p.namespace, "name": p.name, "checks": p.checks}));
    let groups = wall.groups.iter();
    let groups = groups.map(|(name, g)| json!({"name": name, "count": g.count, "first": g.first}));
    let value = json!({
        "total": wall.total, "down": wall.down, "troubled": troubled.collect::<Value>(),
        "troubledMore": wall.troubled_more, "groups": groups.collect::<Value>(),
    });
    Ok((value, as_of))
}
