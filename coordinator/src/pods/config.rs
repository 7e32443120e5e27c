//! The key `kubernetes` of `coordinator.yaml`.

use std::collections::BTreeMap;
use std::time::Duration;

use probity_rpc::access::{Grant, Role};
use probity_rpc::config::Time;
use probity_rpc::config_object;
use probity_rpc::pki::{LIFETIME_MAX, LIFETIME_MIN};

/// Which pods of the coordinator's namespace belong to the cluster.
#[derive(Debug, Clone)]
pub struct KubernetesConfig {
    pub(crate) audience: String,
    pub(crate) service_accounts: BTreeMap<String, Vec<Grant>>,
    pub(crate) certificate_lifetime: Duration,
    pub(crate) prober_labels: BTreeMap<String, String>,
    pub(crate) read_secrets: bool,
    pub(crate) config_map: Option<String>,
    pub(crate) operator_deployment: Option<String>,
    pub(crate) allow_shared_node: bool,
}

config_object! {
    pub(crate) struct KubernetesFile {
        /// Audience that a pod's token must have.
        audience: String = "probity",
        /// Service accounts of the coordinator's namespace whose pods may enrol, with their roles,
        /// for example `{probity-prober: [prober]}`. A certificate has the name of its pod.
        service_accounts: BTreeMap<String, Vec<String>>,
        /// How long the certificate of a pod is valid. The pod renews it.
        certificate_lifetime: Time = "30d",
        /// Labels of the probers that are pods of the coordinator's namespace. The leader removes a
        /// matching prober when it stops reporting and its pod is gone. If this key is empty, no
        /// prober is removed. A matching prober that has a `node` label but no `zone` label gets
        /// the zone of that node.
        prober_labels: BTreeMap<String, String> = "{}",
        /// Let `secretRef: SECRET/KEY` read a Secret of the resource's namespace, if the
        /// coordinator's service account may get it.
        read_secrets: bool = "false",
        /// An existing ConfigMap on which the first of `initialMembers` records the cluster's id.
        /// If that member finds a different id there, `ProbityStateLost` fires.
        config_map: Option<String>,
        /// The operator's Deployment in the coordinator's namespace. `ProbityOperatorDown` fires
        /// while it exists and has no ready pod.
        operator_deployment: Option<String>,
        /// Do not warn if one node runs a majority of the coordinators or of the probers.
        allow_shared_node: bool = "false",
    }
}

impl KubernetesFile {
    pub(crate) fn checked(self, problems: &mut Vec<String>) -> KubernetesConfig {
        let mut service_accounts = BTreeMap::new();
        for (account, roles) in self.service_accounts {
            match parse_grants(&roles) {
                Ok(grants) => {
                    service_accounts.insert(account, grants);
                }
                Err(why) => problems.push(format!("kubernetes.serviceAccounts.{account}: {why}")),
            }
        }
        if self.audience.is_empty() {
            problems.push("kubernetes.audience is empty: expected for example probity".to_owned());
        }
        let certificate_lifetime = self.certificate_lifetime.0;
        if !(LIFETIME_MIN..=LIFETIME_MAX).contains(&certificate_lifetime) {
            problems.push(format!(
                "kubernetes.certificateLifetime: {certificate_lifetime:?} is out of range: \
                 expected 10s to 10 years"
            ));
        }
        KubernetesConfig {
            audience: self.audience,
            service_accounts,
            certificate_lifetime,
            prober_labels: self.prober_labels,
            read_secrets: self.read_secrets,
            config_map: self.config_map,
            operator_deployment: self.operator_deployment,
            allow_shared_node: self.allow_shared_node,
        }
    }
}

fn parse_grants(roles: &[String]) -> Result<Vec<Grant>, String> {
    let grants = roles.iter().map(|role| Grant::parse(role)).collect::<Result<Vec<_>, _>>()?;
    let is_client = !grants.is_empty() && grants.iter().all(|grant| !grant.role.is_part());
    if is_client || grants == [Grant::everywhere(Role::Prober)] {
        return Ok(grants);
    }
    Err(format!("invalid roles {roles:?}: expected [prober], or roles such as [operator, chaos]"))
}
