//! Finds the alerts that the name of a probe or an SLO stands for. A probe also pages through the
//! SLOs that measure it, so `describe`, `ack` and `silence` include their alerts.

use probity_api::{Alert, List, Object, Slo};

use super::names::Name;
use crate::client::api::Api;
use crate::client::kind::Kind;
use crate::outcome::Fail;

/// The kinds whose names stand for alerts.
pub(crate) const KINDS: [Kind; 7] = [
    Kind::PROBE,
    Kind::SLO,
    Kind::Alert,
    Kind::Episode,
    Kind::Incident,
    Kind::Prober,
    Kind::Member,
];

/// Sources of alerts, such as `probe:shop` and `shop-availability`.
pub(crate) struct Sources(pub(crate) Vec<String>);

impl Sources {
    /// The sources of an object in the current namespace.
    pub(crate) async fn of(api: &mut Api, name: &Name) -> Result<Sources, Fail> {
        if name.kind == Kind::SLO {
            return Ok(Sources(vec![name.name.clone()]));
        }
        let mut all = vec![format!("{}:{}", name.kind.singular(), name.with_target())];
        if name.kind == Kind::PROBE && name.target.is_none() {
            let slos: List<Slo> = api.get(&api.list_path(Kind::SLO)).await?;
            let objectives = slos.items.iter().flat_map(Object::with_objectives);
            let measuring = objectives.filter(|slo| slo.status.probe == name.name);
            all.extend(measuring.map(|slo| slo.metadata.name.clone()));
        }
        Ok(Sources(all))
    }

    /// Whether the source of an alert is one of these, or a target of such a probe.
    pub(crate) fn contains(&self, source: &str) -> bool {
        self.0.iter().any(|own| own == source || source.split('/').next() == Some(own.as_str()))
    }

    /// Reads the alerts that are pending, firing or cooling down.
    pub(crate) async fn read_alerts(&self, api: &mut Api) -> Result<Vec<Object<Alert>>, Fail> {
        let mut alerts = api.get::<List<Alert>>(&api.list_path(Kind::Alert)).await?.items;
        alerts.retain(|alert| self.contains(source_of(&alert.metadata.name)));
        Ok(alerts)
    }
}

/// The name of an alert without its rule.
pub(crate) fn source_of(alert: &str) -> &str {
    alert.rsplit_once('/').map_or(alert, |(source, _)| source)
}
