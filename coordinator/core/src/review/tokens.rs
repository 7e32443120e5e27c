//! Finds the jobs that a change would give the token of another job, in any namespace.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;
use probity_proto::{ResourceKind, lower};

use super::findings::Subject;

type Holders = BTreeMap<String, BTreeSet<Subject>>;

/// The jobs that name each secret.
#[derive(Default)]
pub(super) struct Tokens {
    before: Holders,
    after: Holders,
}

impl Tokens {
    pub(super) fn see_before(&mut self, resource: &Resource) {
        add(&mut self.before, resource);
    }

    pub(super) fn see_after(&mut self, resource: &Resource) {
        add(&mut self.after, resource);
    }

    pub(super) fn newly_shared(mut self) -> Holders {
        self.after.retain(|secret, jobs| {
            jobs.len() > 1 && self.before.get(secret).is_none_or(|old| !jobs.is_subset(old))
        });
        self.after
    }
}

fn add(holders: &mut Holders, resource: &Resource) {
    let Resource { namespace, name, spec: Some(Spec::Probe(spec)), .. } = resource else { return };
    let Some(job) = lower::push(spec.kind.as_ref()) else { return };
    let secret = match &job.token_secret_ref {
        secret if secret.is_empty() || secret.contains("$(") => return,
        // Each namespace has its own Secrets in Kubernetes.
        secret if secret.contains('/') => format!("{namespace}/{secret}"),
        secret => secret.clone(),
    };
    holders.entry(secret).or_default().insert(Subject::new(ResourceKind::Probe, namespace, name));
}
