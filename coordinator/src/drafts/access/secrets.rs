//! Holds a probe together with its new secrets, and finds where the probe sends each of them.

use probity_proto::lower;
use probity_proto::secret_uses::{Destinations, SecretUses};
use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;
use tonic::Status;

use crate::form_secrets::NewSecret;

/// A definition that refers to secrets in place of the credentials that a user has typed.
pub(crate) struct Protected {
    pub(crate) definition: String,
    pub(crate) probe: Resource,
    /// Each new secret, with the words that describe its content.
    pub(crate) secrets: Vec<(NewSecret, String)>,
}

/// Where the probe sends the secret `name`. The `.allow` file permits only that.
pub(super) fn destinations(probe: &Resource, name: &str) -> Result<Destinations, Status> {
    let unknown = || {
        let why = "the hosts of this probe are not known in advance: create a secret with an \
                   .allow file, and refer to it in the YAML";
        Status::invalid_argument(why)
    };
    let Some(Spec::Probe(spec)) = &probe.spec else { return Err(unknown()) };
    let mut to = Destinations::default();
    for target in &spec.targets {
        let check = lower::check_spec(spec, target).map_err(|_| unknown())?;
        // Each of several targets can have a secret of its own.
        let uses = SecretUses::of_check(&check);
        to.routes.extend(uses.0.get(name).into_iter().flat_map(|listed| listed.routes.clone()));
    }
    let hosts: Option<_> = to.routes.iter().map(|route| route.host.clone()).collect();
    to.hosts = hosts.ok_or_else(unknown)?;
    if spec.discovery.is_some() || to.routes.is_empty() {
        return Err(unknown());
    }
    Ok(to)
}
