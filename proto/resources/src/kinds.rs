//! Connects each kind of resource to the definition of its fields, and defines `metadata`.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use probity_proto::v1::resource::Spec;
use probity_proto::{ResourceKind, names};

use crate::define::*;
use crate::stored_document::SERVER_METADATA;
use crate::{
    alerting, maintenance, probe, receivers, route, scenario, scenario_options, slo, status_page,
};

/// The definition of the documents of one kind.
pub(crate) struct Definition {
    /// What such a resource is.
    pub(crate) text: &'static str,
    pub(crate) metadata: Type<Metadata>,
    pub(crate) spec: Type<Spec>,
}

/// Returns the definition of a kind. It is built when it is first needed.
pub(crate) fn definition(kind: ResourceKind) -> &'static Definition {
    const COUNT: usize = ResourceKind::ALL.len();
    static ALL: [OnceLock<Definition>; COUNT] = [const { OnceLock::new() }; COUNT];
    ALL[kind as usize].get_or_init(|| define(kind))
}

fn define(kind: ResourceKind) -> Definition {
    let (text, spec) = match kind {
        ResourceKind::Probe => (
            "Checks targets: what to check, how often, from where, and what counts as good.",
            probe::spec().map(Spec::Probe),
        ),
        ResourceKind::Slo => (
            "A service level objective in the format of OpenSLO v1, whose metric source is a \
             probe.",
            slo::spec().map(Spec::Slo),
        ),
        ResourceKind::BurnRatePolicy => (
            "Rules for alerts on burn rates, with several windows and rates (SRE workbook, chapter \
             5).",
            alerting::policy_spec().map(Spec::BurnRatePolicy),
        ),
        ResourceKind::Receiver => {
            ("A destination for alert notifications.", receivers::spec().map(Spec::Receiver))
        }
        ResourceKind::Route => (
            "Selects alerts and sends them to receivers. If several routes match an alert, all of \
             them deliver it.",
            route::spec().map(Spec::Route),
        ),
        ResourceKind::Maintenance => (
            "Planned work on some probes and SLOs of its namespace, once or at regular times.",
            maintenance::spec().map(Spec::Maintenance),
        ),
        ResourceKind::Scenario => (
            "A game day: the steady state, the faults to inject, and the expected effects.",
            scenario::spec().map(Spec::Scenario),
        ),
        ResourceKind::GameDayPolicy => (
            "Rules for all game days of its namespace. Only an admin can change or delete it.",
            scenario_options::policy_spec().map(Spec::GameDayPolicy),
        ),
        ResourceKind::Service => (
            "OpenSLO's Service.",
            slo::described()
                .map(|description| Spec::Service(probity_proto::v1::ServiceSpec { description })),
        ),
        ResourceKind::Sli => (
            "OpenSLO's Sli.",
            slo::described().map(|description| {
                Spec::Sli(probity_proto::v1::IndicatorSpec { description, ..Default::default() })
            }),
        ),
        ResourceKind::DataSource => (
            "OpenSLO's DataSource.",
            slo::described().map(|description| {
                Spec::DataSource(probity_proto::v1::DataSourceSpec {
                    description,
                    ..Default::default()
                })
            }),
        ),
        ResourceKind::AlertPolicy => (
            "OpenSLO's AlertPolicy.",
            slo::described().map(|description| {
                Spec::AlertPolicy(probity_proto::v1::AlertPolicySpec {
                    description,
                    ..Default::default()
                })
            }),
        ),
        ResourceKind::AlertCondition => (
            "OpenSLO's AlertCondition.",
            slo::described().map(|description| {
                Spec::AlertCondition(probity_proto::v1::AlertConditionSpec {
                    description,
                    ..Default::default()
                })
            }),
        ),
        ResourceKind::AlertNotificationTarget => (
            "OpenSLO's AlertNotificationTarget.",
            slo::described().map(|description| {
                Spec::AlertNotificationTarget(probity_proto::v1::NotificationTargetSpec {
                    description,
                    ..Default::default()
                })
            }),
        ),
        ResourceKind::StatusPage => (
            "What the public status page shows. A coordinator serves it if statusPage.resource in \
             coordinator.yaml names it.",
            status_page::spec().map(Spec::StatusPage),
        ),
    };
    let metadata = if kind.api_version() == probity_proto::OPENSLO_VERSION {
        object(|f: OpenSloMetadataFields, _| f.metadata)
    } else {
        object(metadata)
    };
    Definition { text, metadata, spec }
}

#[derive(Default)]
pub(crate) struct Metadata {
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

fields! {
    struct MetadataFields {
        /// The name, of a-z, 0-9 and -.
        name: String = name().required(),
        /// The namespace.
        namespace: Option<String> = name().by_default("the annotation probity/namespace, or -n"),
        /// Labels, by which commands and maintenances select resources.
        labels: BTreeMap<String, String> = text_map(),
        /// Annotations, such as runbook_url.
        annotations: BTreeMap<String, String> = text_map(),
        _server: () = ignored(SERVER_METADATA),
    }
}

fields! {
    struct OpenSloMetadataFields {
        metadata: Metadata = inline(metadata),
        /// A name for people. It is only stored.
        _display_name: () = note(),
    }
}

fn metadata(f: MetadataFields, mistakes: &mut Mistakes) -> Metadata {
    for (label, value) in &f.labels {
        let (bytes, max) = (value.len(), names::LABEL_BYTES_MAX);
        if bytes > max {
            let message = format!("the value has {bytes} bytes: expected at most {max}");
            f.here.mistake(mistakes, &format!("labels.{label}"), message, "");
        }
    }
    Metadata { name: f.name, namespace: f.namespace, labels: f.labels, annotations: f.annotations }
}
