//! Holds what the leader needs to discover targets: settings, secrets, and a queue in which the
//! fetched target lists wait to be parsed.

use std::path::PathBuf;
use std::sync::Arc;

use probity_error::Error;
use probity_proto::secret_uses::SecretUses;
use probity_proto::v1::Target;
use probity_rpc::redact::Redactor;

use crate::egress::{Clients, Egress, Policy, host_of};
use crate::parsing::Parsing;
use crate::secrets::Secrets;

/// Maximum size of one answer or file. Ten thousand targets with their labels have about 5 MiB.
pub(super) const BODY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The settings and clients with which sources are queried.
#[derive(Debug, Clone)]
pub(crate) struct Sources {
    pub(super) secrets: Secrets,
    /// The namespace of the probe that queries the source.
    pub(super) namespace: String,
    pub(super) targets_dir: Option<PathBuf>,
    pub(super) policy: Policy,
    pub(super) egress: Egress,
    pub(super) parsing: Parsing,
    pub(super) clients: Arc<Clients>,
    /// Redacts the secrets that were sent to the source, for example in error messages.
    pub(super) hidden: Redactor,
    /// The current targets of a probe that discovers Services.
    #[cfg_attr(not(any(feature = "kubernetes", feature = "fuzz")), allow(dead_code))]
    pub(super) known_targets: Vec<Target>,
}

impl Sources {
    pub(crate) fn new(
        secrets: Secrets,
        targets_dir: Option<PathBuf>,
        egress: impl Into<Egress>,
        parsing: Parsing,
    ) -> Sources {
        let (namespace, hidden) = (String::new(), Redactor::default());
        let (clients, egress) = (Arc::default(), egress.into());
        Sources {
            secrets,
            namespace,
            targets_dir,
            policy: egress.policy,
            egress,
            parsing,
            clients,
            hidden,
            known_targets: Vec::new(),
        }
    }

    /// Runs `parse` on a separate thread. The sources of one namespace share a queue, so their
    /// answers are parsed one at a time.
    pub(super) async fn parse<T: Send + 'static>(
        &self,
        parse: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        // The NUL keeps this name apart from those of API callers.
        let caller = format!("\0inventories of {}", self.namespace);
        self.parsing.run(&caller, parse).await?
    }

    /// Returns a copy of `self` for discovering the targets of one probe. The copy reads secrets on
    /// behalf of `namespace`, and starts with an empty list of secrets to redact.
    pub(super) fn of(&self, namespace: &str) -> Sources {
        let (namespace, hidden) = (namespace.to_owned(), Redactor::default());
        Sources { namespace, hidden, ..self.clone() }
    }

    /// Reads the secret `name`, which the caller is about to send to `url`. `ca_pem` has the
    /// certificates that it also trusts. Fails if the secret may not be sent by that route. Also
    /// remembers the value, so that it can be redacted from error messages.
    pub(super) async fn secret(
        &self,
        name: &str,
        url: &str,
        ca_pem: &str,
    ) -> Result<String, Error> {
        let to =
            SecretUses::of_inventory([name], url, ca_pem).destinations(name, Some(&host_of(url)));
        let secret = self.secrets.read_for(name, &self.namespace, &to).await?;
        self.hidden.add(&secret);
        Ok(secret)
    }

    /// Like [`Sources::secret`], for a token, which must not be empty.
    pub(super) async fn token(&self, name: &str, url: &str, ca_pem: &str) -> Result<String, Error> {
        Ok(probity_rpc::secrets::not_empty(name, self.secret(name, url, ca_pem).await?)?)
    }
}
