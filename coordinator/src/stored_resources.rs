//! Reads stored resources for code in the same process, such as `up`. It needs no leader.

use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::{Record, State};
use probity_proto::ResourceKind;
use probity_proto::v1::Resource;

/// The resources of one kind in a namespace, as this member has them.
pub async fn resources_in(
    node: &Node,
    kind: ResourceKind,
    namespace: &str,
) -> Result<Vec<Resource>, ProposeError> {
    let namespace = namespace.to_owned();
    let see = move |all: &mut Vec<Resource>, _: &State, _: &Live<'_>, one: &Resource| {
        if one.namespace == namespace {
            all.push(one.clone());
        }
    };
    probity_coordinator_api::fold_kind(node, kind, Vec::new(), see).await
}

/// Passes each stored resource to `see`.
pub async fn fold_resources<S: Send + 'static>(
    node: &Node,
    sum: S,
    see: fn(&mut S, &Resource),
) -> Result<S, ProposeError> {
    probity_coordinator_api::fold(node, |s| &s.resources, sum, move |sum, _, _, one| see(sum, one))
        .await
}

/// A number that changes whenever a resource does.
pub fn resources_revision(node: &Node) -> u64 {
    let found = node.revisions().into_iter().find(|(table, _)| *table == Resource::TABLE);
    found.map_or(0, |(_, revision)| revision)
}
