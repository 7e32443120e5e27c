//! Lists where a whole resource sends its secrets, and which grants that needs.

use std::collections::BTreeSet;

use probity_proto::lower;
use probity_proto::secret_uses::{Destinations, GrantedRoute, Origin, SecretUses, source_digest};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::checks::secret_rights::{needs_grant, uses_of_text};
use crate::slo::feed;

/// Calls `see` with each secret of each check, receiver or data source in a resource.
pub fn visit(resource: &Resource, mut see: impl FnMut(&str, &Destinations, Origin<'_>)) {
    let mut see_all = |uses: SecretUses, origin: Origin<'_>| {
        let files = uses.0.iter().filter(|(secret, _)| needs_grant(secret));
        files.for_each(|(secret, to)| see(secret, to, origin));
    };
    let mut indicators: Vec<&IndicatorSpec> = Vec::new();
    match &resource.spec {
        Some(Spec::Probe(probe)) => visit_probe(probe, &mut see_all),
        Some(Spec::Receiver(ReceiverSpec { receiver, .. })) => {
            let uses = receiver.as_ref().map(SecretUses::of_receiver);
            see_all(uses.unwrap_or_default(), Origin::default());
        }
        Some(Spec::DataSource(source)) => {
            see_all(SecretUses::of_data_source(source), Origin::default());
        }
        Some(Spec::Sli(indicator)) => indicators.push(indicator),
        Some(Spec::Slo(slo)) => {
            indicators.extend(slo.indicator.as_deref());
            indicators.extend(slo.objectives.iter().flat_map(|objective| &objective.indicator));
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
        | None => {}
    }
    let queries = indicators.into_iter().flat_map(feed::queries);
    for source in queries.filter_map(|(_, query)| query.connection.as_deref()) {
        see_all(SecretUses::of_data_source(source), Origin::default());
    }
}

fn visit_probe(probe: &ProbeSpec, see: &mut impl FnMut(SecretUses, Origin<'_>)) {
    let of_text = uses_of_text(probe);
    if let Some(discovery) = &probe.discovery {
        see(of_text, Origin { kind: probe.kind.as_ref(), source: &source_digest(discovery) });
        see(SecretUses::of_discovery(discovery), Origin::default());
    } else if !of_text.0.is_empty() || !probe.secrets.is_empty() {
        for check in probe.targets.iter().flat_map(|target| lower::check_spec(probe, target)) {
            see(SecretUses::of_check(&check), Origin { kind: check.kind.as_ref(), source: "" });
        }
    }
}

/// The secrets of a resource, each with a route for which it needs a grant.
pub(crate) fn needed_grants(resource: &Resource) -> BTreeSet<(String, GrantedRoute)> {
    let mut all = BTreeSet::new();
    visit(resource, |secret, to, origin| {
        let routes = GrantedRoute::all_of(to, origin).into_iter();
        all.extend(routes.map(|route| (secret.to_owned(), route)));
    });
    all
}

/// The grant that one of the [`needed_grants`] lacks, without its author and time.
pub(crate) fn grant_for(namespace: &str, (secret, route): (String, GrantedRoute)) -> GrantRecord {
    GrantRecord {
        namespace: namespace.to_owned(),
        secret,
        server: route.server,
        settings: route.settings.into_iter().collect(),
        ..GrantRecord::default()
    }
}
