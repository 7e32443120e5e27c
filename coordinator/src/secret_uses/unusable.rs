//! Finds the secrets that a resource may not use, before the resource runs.

use std::collections::{BTreeMap, BTreeSet};

use probity_coordinator_node::tasks::run_blocking;
use probity_coordinator_node::{Node, ProposeError};
use probity_core::grants::Handover;
use probity_core::{path_key, secret_uses};
use probity_proto::lower;
use probity_proto::secret_uses::{Destinations, SecretUses, StandIn, Standing};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{ReceiverSpec, Resource, Target};
use probity_resources::{ParsedResource, Problem, secret_name};
use probity_rpc::allow_file::SecretUse;

use super::may_name_secrets;
use super::prospect::Prospect;
use crate::secrets::Secrets;

/// The destinations of a secret in each check or request, by its name and standing.
type Uses = BTreeMap<(String, Standing), BTreeSet<Destinations>>;

/// A secret that this host would not give to a resource.
pub(crate) struct Unusable {
    pub(crate) secret: String,
    pub(crate) standing: Standing,
    /// The reason, and how to permit the use.
    pub(crate) message: String,
    /// The destinations in each check or request. The host can permit some of them.
    pub(crate) destinations: BTreeSet<Destinations>,
}

/// Returns the rejected uses of the secrets that this host has.
pub(crate) async fn find(node: &Node, secrets: &Secrets, resource: &Resource) -> Vec<Unusable> {
    let mut found = Vec::new();
    for one in find_on_any_host(node, secrets, resource).await {
        if secrets.has(&one.secret).await {
            found.push(one);
        }
    }
    found
}

/// The same for all secrets, as if no other host had an `.allow` file.
pub(crate) async fn find_on_any_host(
    node: &Node,
    secrets: &Secrets,
    resource: &Resource,
) -> Vec<Unusable> {
    if !may_name_secrets(resource) {
        return Vec::new();
    }
    let mut found = Vec::new();
    for ((secret, standing), destinations) in list(node, secrets, resource).await {
        let mut to = Destinations::default();
        destinations.iter().for_each(|one| to.merge(one));
        let asked = SecretUse { name: &secret, namespace: &resource.namespace, to: &to, standing };
        if secret_name(&secret).is_ok()
            && let Some(message) = secrets.check_use(&asked).await
        {
            found.push(Unusable { secret, standing, message, destinations });
        }
    }
    found
}

async fn list(node: &Node, secrets: &Secrets, resource: &Resource) -> Uses {
    let url = secret_url(secrets, resource).await;
    let targets = discovered_targets(node, resource).await;
    let (secrets, resource) = (secrets.clone(), resource.clone());
    let list = move || {
        let of_targets = uses_of_targets(&resource, &targets);
        let mut all = Uses::new();
        secret_uses::visit(&resource, |secret, to, origin| {
            let standing = secrets.standing(secret, &resource.namespace, to, origin);
            let each = all.entry((secret.to_owned(), standing)).or_default();
            let mut to = to.clone();
            to.fill_url(url.as_deref());
            if !origin.source.is_empty() {
                // Only the discovered targets show the other hosts.
                to.routes.retain(|route| route.host.is_some());
                each.extend(of_targets.iter().filter_map(|uses| uses.0.get(secret).cloned()));
            }
            each.insert(to);
        });
        all
    };
    run_blocking(list).await.unwrap_or_default()
}

/// The value of the secret that is the URL of a receiver.
async fn secret_url(secrets: &Secrets, resource: &Resource) -> Option<String> {
    let Some(Spec::Receiver(ReceiverSpec { receiver: Some(receiver), .. })) = &resource.spec else {
        return None;
    };
    let uses = SecretUses::of_receiver(receiver);
    let mut routes = uses.0.values().flat_map(|to| &to.routes);
    let name = routes.find_map(|route| match &route.stand_in {
        Some(StandIn::UrlSecret(name)) => Some(name),
        Some(StandIn::Text(_)) | None => None,
    })?;
    secrets.read_for(name, &resource.namespace, &Destinations::default()).await.ok()
}

async fn discovered_targets(node: &Node, resource: &Resource) -> Vec<Target> {
    if !matches!(&resource.spec, Some(Spec::Probe(probe)) if probe.discovery.is_some()) {
        return Vec::new();
    }
    let at = path_key([&resource.namespace, &resource.name]);
    let found = node.query(move |state, _| Some(state.discoveries.get(&at)?.targets.clone()));
    found.await.ok().flatten().unwrap_or_default()
}

fn uses_of_targets(resource: &Resource, targets: &[Target]) -> Vec<SecretUses> {
    let Some(Spec::Probe(probe)) = &resource.spec else { return Vec::new() };
    let checks = targets.iter().flat_map(|target| lower::check_spec(probe, target));
    checks.map(|check| SecretUses::of_check(&check)).collect()
}

/// The resources of an `apply` that can name a secret, each with its location.
pub(crate) struct Candidates(Vec<(Resource, Problem)>);

impl Candidates {
    pub(crate) fn of(parsed: &[ParsedResource]) -> Candidates {
        let named = parsed.iter().filter(|one| may_name_secrets(&one.resource));
        Candidates(named.map(|one| (one.resource.clone(), one.problem("spec", "", ""))).collect())
    }

    /// Returns the grants that the change would add.
    pub(crate) async fn prospect(
        &self,
        node: &Node,
        handover: Option<Handover>,
    ) -> Result<Prospect, ProposeError> {
        Prospect::of(node, handover, self.0.iter().map(|(resource, _)| resource).collect()).await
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
