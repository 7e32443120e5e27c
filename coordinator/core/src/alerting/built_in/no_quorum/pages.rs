//! Who gets the page about a lost quorum, and what it says.

use probity_proto::v1::resource::Spec;
use probity_proto::v1::{EpisodeRecord, QuorumPage};
use probity_proto::{ResourceKind, severity};

use crate::alerting::alerts::catalog::{NO_QUORUM_RULE, no_quorum_labels};
use crate::alerting::recipients::routes;
use crate::alerting::recipients::urgent::UrgentReceivers;
use crate::state::{State, resource_key};
use crate::table::number_key;

/// Returns the pages that a member would send: to the receivers of urgent alerts, and to those of
/// routes that name this alert. A member that has not joined, or was removed, has none.
pub fn prepare(state: &State, member: u64, urgent: &UrgentReceivers) -> Vec<QuorumPage> {
    let Some(member) = state.members.get(&number_key(member)) else { return Vec::new() };
    let mut receivers = urgent.0.clone();
    let all_routes = probity_proto::key::prefix(&[ResourceKind::Route.name()]);
    for resource in state.resources.prefix(&all_routes) {
        if let Some(Spec::Route(route)) = &resource.spec
            && (route.r#match.contains_key("alertname") || route.r#match.contains_key("rule"))
            && routes::matches(route, &no_quorum_labels(&resource.namespace))
        {
            for name in &route.receivers {
                let of_receiver = receivers.entry((resource.namespace.clone(), name.clone()));
                of_receiver.or_default().sets.insert(Default::default());
            }
        }
    }
    let meta = state.meta();
    let mut pages = Vec::new();
    for ((namespace, receiver), of_alerts) in receivers {
        let key = resource_key(ResourceKind::Receiver.name(), &namespace, &receiver);
        let found = state.resources.get(&key).and_then(|resource| resource.spec.as_ref());
        let Some(Spec::Receiver(spec)) = found else { continue };
        for inherited in of_alerts.sets {
            let mut labels = no_quorum_labels(&namespace);
            labels.extend(inherited);
            pages.push(QuorumPage {
                cluster_id: meta.cluster_id.clone(),
                cluster_name: meta.cluster_name.clone(),
                fence: meta.fence,
                member: member.name.clone(),
                namespace: namespace.clone(),
                receiver: receiver.clone(),
                spec: Some(spec.clone()),
                labels,
                ..QuorumPage::default()
            });
        }
    }
    pages
}

/// The name of the page at a pager. It has neither the member nor the namespace, so a pager that
/// gets several of these pages opens one incident.
pub fn key(page: &QuorumPage) -> String {
    format!("cluster/{NO_QUORUM_RULE}#{}", page.fence)
}

/// Gives a page the form of all other alerts. It says only what its member knows.
pub fn episode(page: &QuorumPage) -> EpisodeRecord {
    let QuorumPage { member, cluster_name, .. } = page;
    let (summary, description) = match (page.disk_full, page.resolved_at_us != 0) {
        (false, false) => (
            format!(
                "Probity's coordinator {member} reaches no majority; outages may not be reported"
            ),
            format!(
                "{member} has had no sign of a working leader in cluster {cluster_name} for at \
                 least a minute."
            ),
        ),
        (false, true) => (
            format!("Probity's cluster {cluster_name} has a majority"),
            format!("{member} has a sign of a working leader again."),
        ),
        (true, false) => (
            format!("the disk of Probity's coordinator {member} is full; outages are not reported"),
            format!("{member} can store nothing, and no other member of {cluster_name} leads."),
        ),
        (true, true) => (
            format!("Probity's cluster {cluster_name} works again after a full disk"),
            format!("{member} has had a working leader for a minute."),
        ),
    };
    let next_step = if page.disk_full {
        "free space on that disk, and start Probity again if it has stopped"
    } else {
        "start the other coordinators, and check their network and their disks; \
         `probity cluster status --stale` lists them"
    };
    let texts =
        [("summary", summary), ("description", description), ("next_step", next_step.into())];
    EpisodeRecord {
        id: key(page),
        cluster_id: page.cluster_id.clone(),
        namespace: page.namespace.clone(),
        slo: "cluster".to_owned(),
        rule: NO_QUORUM_RULE.to_owned(),
        severity_text: severity::PAGE.to_owned(),
        labels: page.labels.clone(),
        annotations: texts.map(|(name, text)| (name.to_owned(), text)).into(),
        fired_at_us: page.fired_at_us,
        resolved_at_us: page.resolved_at_us,
        ..EpisodeRecord::default()
    }
}
