//! Defines the field `alertSources` of a scenario: other systems whose alerts it watches.

use std::collections::BTreeMap;

use probity_proto::footprint;
use probity_proto::v1::*;

use crate::define::*;
use crate::kinds::receiver;

/// The leader asks each URL of each source once a second.
const SOURCES_MAX: usize = 4;
/// The names of a source's alerts share one query, which proxies limit to a few KiB.
const NAMES_BYTES_MAX: usize = 2_000;

fields! {
    struct SourceFields {
        /// The scenario refers to the source's alerts as NAME/ALERTNAME.
        name: String = name().required(),
        /// An Alertmanager (API v2).
        alertmanager: Option<AlertmanagerReceiver> = receiver::alertmanager_source().required(),
        /// Only the alerts with all of these labels count.
        match_labels: BTreeMap<String, String> = text_map(),
    }
}

pub(crate) fn sources() -> Type<Vec<ExternalSource>> {
    list_of(0..=SOURCES_MAX, "sources", object(source))
}

fn source(f: SourceFields, _: &mut ValidationErrors) -> ExternalSource {
    ExternalSource { name: f.name, alertmanager: f.alertmanager, match_labels: f.match_labels }
}

/// Checks the sources against each other, and against the alerts that the scenario names.
pub(crate) fn check(spec: &ScenarioSpec, here: &Here, errors: &mut ValidationErrors) {
    for (i, ExternalSource { name, .. }) in spec.alert_sources.iter().enumerate() {
        let key = "alertSources";
        let alerts = footprint::alerts_in(name, &spec.expect, [&spec.steady_state, &spec.abort_if]);
        let hint = format!("write alert: {name}/ALERTNAME in expect, abortIf or steadyState");
        if spec.alert_sources[..i].iter().any(|earlier| earlier.name == *name) {
            here.reject(errors, key, format!("two sources are named {name:?}"), "");
        } else if alerts.contains("") {
            here.reject(errors, key, format!("the alert \"{name}/\" has no name"), hint);
        } else if alerts.iter().map(|alert| alert.len()).sum::<usize>() > NAMES_BYTES_MAX {
            let message =
                format!("the alert names of {name} have more than {NAMES_BYTES_MAX} bytes");
            here.reject(errors, key, message, "name fewer alerts");
        }
    }
}
