//! Reads stored resources for code in the same process, such as `up`. It needs no leader.

use probity_core::{Record, State};
use probity_proto::ResourceKind;
use probity_proto::v1::Resource;

use crate::node::{Live, Node, ProposeError};

impl Node {
    /// The resources of one kind in a namespace, as this member has them.
    pub async fn resources_in(
        &self,
        kind: ResourceKind,
        namespace: &str,
    ) -> Result<Vec<Resource>, ProposeError> {
        let namespace = namespace.to_owned();
        let see = move |all: &mut Vec<Resource>, _: &State, _: &Live<'_>, one: &Resource| {
            if one.namespace == namespace {
                all.push(one.clone());
            }
        };
        crate::api::fold_kind(self, kind, Vec::new(), see).await
    }

    /// A number that changes whenever a resource does.
    pub fn resources_revision(&self) -> u64 {
        let found = self.revisions().into_iter().find(|(table, _)| *table == Resource::TABLE);
        found.map_or(0, |(_, revision)| revision)
    }
}
