//! Tickets: alerts that belong to no SLO. Probity opens them about its own parts.

use std::collections::BTreeMap;

use probity_proto::severity;
use probity_proto::v1::*;

use super::{AlertSource, AlertText, episodes};
use crate::state::State;
use crate::table::path_key;

/// The namespace of alerts about probers. The probers themselves belong to no namespace.
const PROBER_NAMESPACE: &str = "default";

/// The reason for a ticket. Each reason has at most one open ticket.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Ticket<'a> {
    /// The network of a prober is broken, so its runs do not count.
    ProberSick { prober: &'a str },
    /// A prober has been silent for some time.
    ProberSilent { prober: &'a str },
    /// A new set of discovered targets is held back until a person accepts it.
    TargetsHeld { namespace: &'a str, probe: &'a str },
}

/// The names that identify a ticket's alert.
struct Identity<'a> {
    namespace: &'a str,
    source: AlertSource<'a>,
    rule: &'static str,
    alert_name: &'static str,
}

impl<'a> Ticket<'a> {
    fn identity(self) -> Identity<'a> {
        match self {
            Ticket::ProberSick { prober } => Identity {
                namespace: PROBER_NAMESPACE,
                source: AlertSource::Prober(prober),
                rule: "sick",
                alert_name: "ProbityProberSick",
            },
            Ticket::ProberSilent { prober } => Identity {
                namespace: PROBER_NAMESPACE,
                source: AlertSource::Prober(prober),
                rule: "silent",
                alert_name: "ProbityProberSilent",
            },
            Ticket::TargetsHeld { namespace, probe } => Identity {
                namespace,
                source: AlertSource::Targets(probe),
                rule: "held",
                alert_name: "ProbityTargetsHeld",
            },
        }
    }
}

/// The namespace and the labels of an example alert about a prober, without the `prober` label.
pub(super) fn example_about_probers() -> (&'static str, BTreeMap<String, String>) {
    let Identity { namespace, rule, alert_name, .. } =
        Ticket::ProberSilent { prober: "" }.identity();
    (namespace, labels([("alertname", alert_name), ("rule", rule)]))
}

fn labels<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Opens a ticket, unless it is open already. Its labels route it like any other alert.
pub(crate) fn open(state: &mut State, ticket: Ticket<'_>, message: &str) {
    let Identity { namespace, source, rule, alert_name } = ticket.identity();
    let slo = source.to_string();
    if state.alerts.get(&path_key([namespace, &slo, rule])).is_some() {
        return;
    }
    let mut alert = AlertRecord {
        namespace: namespace.to_owned(),
        slo,
        rule: rule.to_owned(),
        severity_text: severity::TICKET.to_owned(),
        state: AlertState::Firing as i32,
        since_us: state.now(),
        ..AlertRecord::default()
    };
    let labels = labels([("alertname", alert_name), source.label(), ("rule", rule)]);
    let text = AlertText { summary: message.to_owned(), ..AlertText::default() };
    alert.episode = episodes::open(state, &alert, labels, BTreeMap::new(), text);
    state.alerts.put(alert);
}

/// Resolves a ticket if it is open.
pub(crate) fn resolve(state: &mut State, ticket: Ticket<'_>) {
    let Identity { namespace, source, rule, .. } = ticket.identity();
    let key = path_key([namespace, &source.to_string(), rule]);
    if let Some(alert) = state.alerts.remove(&key) {
        episodes::resolve(state, &alert.episode);
    }
}
