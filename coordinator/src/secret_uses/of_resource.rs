//! Lists where a whole resource sends its secrets, without sending anything.

use probity_coordinator_node::Node;
use probity_coordinator_node::tasks::run_blocking;
use probity_core::path_key;
use probity_core::slo::feed;
use probity_proto::lower;
use probity_proto::secret_uses::{Destinations, SecretUses};
use probity_proto::v1::discovery::Source;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{CheckSpec, IndicatorSpec, ProbeSpec, Resource, Target};

use crate::notify::receivers::{Address, Url, kind, pagerduty_api_address};
use crate::notify::secret_routes::{add_http, of_data_source, of_inventory, of_mail};
use crate::secrets::Secrets;

/// Whether a resource can name a secret. This is much faster than [`list`].
pub(super) fn may_name_secrets(resource: &Resource) -> bool {
    resource.document_json.contains("secret")
}

/// Returns one list for each check, address or source of a resource.
pub(super) async fn list(node: &Node, secrets: &Secrets, resource: &Resource) -> Vec<SecretUses> {
    match &resource.spec {
        Some(Spec::Probe(probe)) => {
            let mut probe = probe.clone();
            if probe.discovery.is_some() {
                probe.targets = discovered_targets(node, resource).await;
            }
            run_blocking(move || of_probe(&probe)).await.unwrap_or_default()
        }
        Some(Spec::Receiver(spec)) => match &spec.receiver {
            Some(receiver) => of_receiver(secrets, &resource.namespace, receiver).await,
            None => Vec::new(),
        },
        Some(Spec::DataSource(source)) => vec![of_data_source(source)],
        Some(Spec::Sli(indicator)) => of_indicator(indicator),
        Some(Spec::Slo(slo)) => {
            let mut all = slo.indicator.as_deref().map(of_indicator).unwrap_or_default();
            for objective in &slo.objectives {
                all.extend(objective.indicator.iter().flat_map(of_indicator));
            }
            all
        }
        Some(
            Spec::BurnRatePolicy(_)
            | Spec::Route(_)
            | Spec::Maintenance(_)
            | Spec::Scenario(_)
            | Spec::StatusPage(_)
            | Spec::GameDayPolicy(_)
            | Spec::Service(_)
            | Spec::AlertPolicy(_)
            | Spec::AlertCondition(_)
            | Spec::AlertNotificationTarget(_),
        )
        | None => Vec::new(),
    }
}

async fn discovered_targets(node: &Node, probe: &Resource) -> Vec<Target> {
    let at = path_key([&probe.namespace, &probe.name]);
    let found = node.query(move |state, _| Some(state.discoveries.get(&at)?.targets.clone()));
    found.await.ok().flatten().unwrap_or_default()
}

fn of_probe(probe: &ProbeSpec) -> Vec<SecretUses> {
    let checks = probe.targets.iter().flat_map(|target| lower::check_spec(probe, target));
    let mut all = Vec::from_iter(checks.map(|check| SecretUses::of_check(&check)));
    if all.is_empty() {
        // Before the first discovery, only the routes with a written host are known.
        let (kind, net) = (probe.kind.clone(), probe.net.clone());
        let mut uses = SecretUses::of_check(&CheckSpec { kind, net, ..CheckSpec::default() });
        uses.0.values_mut().for_each(|to| to.routes.retain(|route| route.host.is_some()));
        all.push(uses);
    }
    match probe.discovery.as_ref().and_then(|discovery| discovery.source.as_ref()) {
        Some(Source::Http(http)) => {
            let names = [&http.bearer_secret_ref, &http.password_secret_ref];
            all.extend(names.map(|name| of_inventory(name, &http.url, &http.ca_pem)));
        }
        Some(Source::Kubernetes(api)) => {
            all.push(of_inventory(&api.token_secret_ref, &api.api_server, &api.ca_pem));
        }
        Some(Source::File(_) | Source::DnsSrv(_)) | None => {}
    }
    all
}

async fn of_receiver(secrets: &Secrets, namespace: &str, receiver: &Receiver) -> Vec<SecretUses> {
    let mut all = Vec::new();
    let mut addresses = kind(receiver).addresses();
    if let Receiver::Pagerduty(pagerduty) = receiver {
        addresses.push(Address::Http(pagerduty_api_address(pagerduty, "/")));
    }
    for address in addresses {
        let http = match address {
            Address::Http(http) => http,
            Address::Mail(mail) => {
                all.push(of_mail(mail));
                continue;
            }
        };
        let mut uses = SecretUses::default();
        let url = match &http.url {
            Url::Open(url) => Some(url.clone()),
            Url::Secret(name) => {
                uses.add([*name], &Destinations::default());
                secrets.read_for(name, namespace, &Destinations::default()).await.ok()
            }
        };
        if let Some(url) = url {
            add_http(&mut uses, &http, &url, Vec::new());
        }
        all.push(uses);
    }
    all
}

fn of_indicator(indicator: &IndicatorSpec) -> Vec<SecretUses> {
    let queries = feed::queries(indicator).into_iter();
    queries.filter_map(|(_, query)| query.connection.as_deref()).map(of_data_source).collect()
}
