//! Finds the secrets that a resource may not use, before the resource runs.

use std::collections::BTreeSet;

use probity_coordinator_node::Node;
use probity_proto::secret_uses::{Destinations, SecretUses};
use probity_proto::v1::Resource;
use probity_resources::{ParsedResource, Problem};

use super::of_resource::{list, may_name_secrets};
use crate::secrets::Secrets;

/// A secret whose `.allow` file rejects a resource.
pub(crate) struct Unusable {
    pub(crate) secret: String,
    /// The reason, and what to add to the file.
    pub(crate) message: String,
    /// The destinations in each check or request. The file can permit some of them.
    pub(crate) destinations: BTreeSet<Destinations>,
}

pub(crate) async fn find(node: &Node, secrets: &Secrets, resource: &Resource) -> Vec<Unusable> {
    if !may_name_secrets(resource) {
        return Vec::new();
    }
    let lists = list(node, secrets, resource).await;
    let mut all = SecretUses::default();
    for (secret, to) in lists.iter().flat_map(|uses| &uses.0) {
        all.add([secret.as_str()], to);
    }
    let mut found = Vec::new();
    for (secret, to) in all.0 {
        if let Some(message) = secrets.find_denial(&secret, &resource.namespace, &to).await {
            let each = lists.iter().filter_map(|uses| uses.0.get(&secret).cloned());
            found.push(Unusable { destinations: each.collect(), secret, message });
        }
    }
    found
}

/// The resources of an `apply` that can name a secret, each with its location.
pub(crate) struct Candidates(Vec<(Resource, Problem)>);

impl Candidates {
    pub(crate) fn of(parsed: &[ParsedResource]) -> Candidates {
        let named = parsed.iter().filter(|one| may_name_secrets(&one.resource));
        Candidates(named.map(|one| (one.resource.clone(), one.problem("spec", "", ""))).collect())
    }

    /// Returns a warning for each unusable secret.
    pub(crate) async fn warnings(self, node: &Node, secrets: &Secrets) -> Vec<Problem> {
        let mut warnings = Vec::new();
        for (resource, place) in self.0 {
            let found = find(node, secrets, &resource).await.into_iter();
            warnings.extend(found.map(|one| Problem { message: one.message, ..place.clone() }));
        }
        warnings
    }
}
