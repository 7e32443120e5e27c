//! What all runs of a prober share, such as resolvers, caches and sockets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use probity_otel::Otel;
use probity_rpc::address::AddressPolicy;

use super::body_budget::BodyBudget;
use super::host_drops::HostDrops;
use super::kind_states::KindStates;
use super::memory;
use super::patterns::Patterns;
use super::pool::Pool;
use super::resolve::Resolvers;
use super::sampling::Sampler;
use crate::secrets::Secrets;
use crate::secrets::team::Coordinators;
use crate::tls;

/// Resources that all runs of a prober share, such as resolvers, caches and sockets.
#[derive(Debug)]
pub struct ProbeContext {
    pub(crate) policy: AddressPolicy,
    pub(crate) resolvers: Resolvers,
    pub(crate) secrets: Secrets,
    pub(crate) needs_grants: bool,
    pub(crate) tls: tls::Tls,
    pub(crate) patterns: Arc<Patterns>,
    /// What only one kind of probe uses, such as HTTP connections or ICMP sockets.
    pub(crate) states: KindStates,
    pub(crate) drops: HostDrops,
    pub(crate) bad_checks: BadChecks,
    pub(crate) bodies: Arc<BodyBudget>,
    pub(crate) runs: Arc<Pool>,
    pub(crate) otel: Otel,
    /// `None` if no traces are exported.
    pub(crate) sampler: Option<Sampler>,
    pub(crate) runner: Option<probity_runner::Client>,
}

/// Configuration of a [`ProbeContext`].
#[derive(Debug, Clone, Default)]
pub struct ContextConfig {
    /// Which addresses probes may connect to.
    pub address_policy: AddressPolicy,
    /// The data directory of a prober. A command has none.
    pub data_dir: Option<PathBuf>,
    /// The directory with secrets.
    pub secrets_dir: Option<PathBuf>,
    /// Whether every secret needs an allow file before a probe may use it. An allow file says which
    /// probes may use a secret. For a secret named `token`, the file is `token.allow`.
    pub secrets_need_allow: bool,
    /// Whether the checks come from a cluster. A command that reads its own user's files needs no
    /// grants.
    pub needs_grants: bool,
    /// Names of secrets of the prober itself. No probe may use them.
    pub own_secrets: BTreeSet<String>,
    /// The source of the Secrets of Kubernetes.
    pub coordinators: Option<Coordinators>,
    /// Further secrets by name, which the user passes to a one-shot probe.
    pub secrets: BTreeMap<String, String>,
    /// Maximum memory for the response bodies of all runs together. `None`: it follows the cgroup.
    pub bodies_bytes_max: Option<u64>,
    /// Where spans and metrics are exported to.
    pub otel: Otel,
    /// The socket of the runner.
    pub runner: Option<PathBuf>,
}

impl ProbeContext {
    /// Creates the shared resources. Must be called on a tokio runtime.
    pub fn new(config: ContextConfig) -> ProbeContext {
        ProbeContext {
            policy: config.address_policy,
            resolvers: Resolvers::new(),
            secrets: Secrets::new(config.secrets_dir, config.secrets_need_allow, config.secrets)
                .remembering_in(config.data_dir)
                .with_coordinators(config.coordinators)
                .without(config.own_secrets),
            needs_grants: config.needs_grants,
            tls: tls::Tls::load(),
            patterns: Arc::new(Patterns::new()),
            states: KindStates::default(),
            drops: HostDrops::default(),
            bad_checks: BadChecks::default(),
            bodies: memory::body_budget(config.bodies_bytes_max),
            runs: memory::run_pool(),
            sampler: config.otel.enabled().then(Sampler::from_env),
            otel: config.otel,
            runner: config.runner.map(probity_runner::Client::new),
        }
    }

    /// The secrets of this host.
    pub(crate) fn secrets(&self) -> &Secrets {
        &self.secrets
    }
}

/// The checks whose last run was bad.
#[derive(Debug, Default)]
pub(crate) struct BadChecks(Mutex<BTreeSet<String>>);

impl BadChecks {
    /// Maximum number of bad checks to remember. The prober remembers them so that it runs a
    /// traceroute only once, when a check turns bad. While the set is full, a check that turns bad
    /// gets no traceroute.
    const MAX: usize = 10_000;

    /// Records whether a run was bad, and returns whether its check has just turned bad.
    ///
    /// For a manual run, `check` is empty. Such a run has no previous run to compare with, so this
    /// function simply returns `bad`.
    pub(crate) fn turned(&self, check: &str, bad: bool) -> bool {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match (bad, check.is_empty()) {
            (true, true) => true,
            (true, false) => known.len() < BadChecks::MAX && known.insert(check.to_owned()),
            (false, _) => {
                known.remove(check);
                false
            }
        }
    }
}
