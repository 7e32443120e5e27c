//! Connects each kind of resource to the definition of its fields, and defines `metadata`.

mod burn_rate_policy;
pub(crate) mod maintenance;
pub(crate) mod openslo;
pub(crate) mod probe;
pub(crate) mod receiver;
mod route;
mod scenario;
pub(crate) mod status_page;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use probity_proto::v1::resource::Spec;
use probity_proto::{ResourceKind, names};

use crate::define::*;
use crate::stored_document::SERVER_METADATA;
use openslo::names::openslo_name;
use openslo::{alert_policy, data_source, indicator, labels, service, slo};
use scenario::options;

/// The definition of the documents of one kind.
pub(crate) struct Definition {
    /// What such a resource is.
    pub(crate) text: &'static str,
    pub(crate) metadata: Type<Metadata>,
    pub(crate) spec: Type<Spec>,
    /// Whether a document must have a `spec`. If not, an absent one is empty.
    pub(crate) needs_spec: bool,
}

/// Returns the definition of a kind. It is built when it is first needed.
pub(crate) fn definition(kind: ResourceKind) -> &'static Definition {
    const COUNT: usize = ResourceKind::ALL.len();
    static ALL: [OnceLock<Definition>; COUNT] = [const { OnceLock::new() }; COUNT];
    ALL[kind as usize].get_or_init(|| define(kind))
}

fn define(kind: ResourceKind) -> Definition {
    let (text, spec) = spec(kind);
    let metadata = if kind.api_version() == probity_proto::OPENSLO_VERSION {
        object(|f: OpenSloMetadataFields, m| metadata(f.name, f.shared, f.labels, f.annotations, m))
    } else if kind == ResourceKind::Probe {
        object(|ProbeMetadataFields { usual: f, .. }, m| {
            metadata(f.name, f.shared, f.labels, f.annotations, m)
        })
    } else {
        object(|f: MetadataFields, m| metadata(f.name, f.shared, f.labels, f.annotations, m))
    };
    Definition { text, metadata, spec, needs_spec: kind != ResourceKind::Service }
}

/// What a resource of this kind is, and the type of its `spec`.
fn spec(kind: ResourceKind) -> (&'static str, Type<Spec>) {
    match kind {
        ResourceKind::Probe => (
            "Checks targets: what to check, how often, from where, and what counts as good.",
            probe::spec().map(Spec::Probe),
        ),
        ResourceKind::Slo => (
            "A service level objective in the format of OpenSLO v1. It counts the runs of a probe, \
             or events in Prometheus.",
            slo::spec().map(Spec::Slo),
        ),
        ResourceKind::BurnRatePolicy => (
            "Rules for alerts on burn rates, with several windows and rates (SRE workbook, chapter \
             5).",
            burn_rate_policy::policy_spec().map(Spec::BurnRatePolicy),
        ),
        ResourceKind::Receiver => {
            ("A destination for alert notifications.", receiver::spec().map(Spec::Receiver))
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
            options::policy_spec().map(Spec::GameDayPolicy),
        ),
        ResourceKind::Service => (
            "Describes a service, in the format of OpenSLO v1. An SLO does not need one.",
            service::spec().map(Spec::Service),
        ),
        ResourceKind::Sli => (
            "An indicator that SLOs name in indicatorRef, in the format of OpenSLO v1.",
            indicator::spec().map(Spec::Sli),
        ),
        ResourceKind::DataSource => (
            "A server from which SLOs read metrics, in the format of OpenSLO v1.",
            data_source::spec().map(Spec::DataSource),
        ),
        ResourceKind::AlertPolicy => (
            "An alert rule that SLOs name in alertPolicyRef, in the format of OpenSLO v1.",
            alert_policy::policy_spec().map(Spec::AlertPolicy),
        ),
        ResourceKind::AlertCondition => (
            "When an AlertPolicy fires, in the format of OpenSLO v1.",
            alert_policy::condition_spec().map(Spec::AlertCondition),
        ),
        ResourceKind::AlertNotificationTarget => (
            "A recipient of the alerts of an AlertPolicy, in the format of OpenSLO v1.",
            alert_policy::target_spec().map(Spec::AlertNotificationTarget),
        ),
        ResourceKind::StatusPage => (
            "What the public status page shows. A coordinator serves it if statusPage.resource in \
             coordinator.yaml names it.",
            status_page::spec().map(Spec::StatusPage),
        ),
    }
}

type Texts = BTreeMap<String, String>;

#[derive(Default)]
pub(crate) struct Metadata {
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    pub(crate) labels: Texts,
    pub(crate) annotations: Texts,
}

fields! {
    struct SharedFields {
        /// The namespace.
        namespace: Option<String> = name().by_default("the annotation probity/namespace, or -n"),
        _server: () = ignored(SERVER_METADATA),
    }
}

fields! {
    struct MetadataFields {
        /// The name. It may contain a-z, 0-9 and -.
        name: String = name().required(),
        shared: SharedFields = inline(as_written::<SharedFields>),
        /// Labels, by which commands and maintenance windows select resources.
        labels: Texts = text_map(),
        /// Annotations, such as runbook_url.
        annotations: Texts = text_map(),
    }
}

fields! {
    struct ProbeMetadataFields {
        usual: MetadataFields = inline(as_written::<MetadataFields>),
        /// A display name, in any Unicode characters.
        _display_name: String = text_like("Acme Shop").then(|text, at, errors| {
            let max = names::DISPLAY_NAME_CHARS_MAX;
            if text.chars().count() > max || text.contains(char::is_control) {
                let hint = format!("expected one line of at most {max} characters");
                at.reject(errors, "is not a short line", hint);
            }
            Some(text)
        }),
    }
}

fields! {
    struct OpenSloMetadataFields {
        /// The name. It may contain a-z, 0-9 and -. Capitals become lower case, and _ and spaces
        /// become -.
        name: String = openslo_name().required(),
        shared: SharedFields = inline(as_written::<SharedFields>),
        /// Labels, by which commands and maintenance windows select resources. The items of a list
        /// are joined with commas to one value.
        labels: Texts = labels::labels(),
        /// Annotations, such as probity/namespace. In an SLO, probity/group-by lists labels; each
        /// of their values gets its own budget and alerts.
        annotations: Texts = text_map(),
        /// A display name. It is stored, but has no effect.
        _display_name: () = note(),
    }
}

fn metadata(
    name: String,
    f: SharedFields,
    labels: Texts,
    annotations: Texts,
    errors: &mut ValidationErrors,
) -> Metadata {
    for (label, value) in &labels {
        let (bytes, max) = (value.len(), names::LABEL_BYTES_MAX);
        if bytes > max {
            let message = format!("the value has {bytes} bytes: expected at most {max}");
            f.here.reject(errors, &format!("labels.{label}"), message, "");
        }
    }
    Metadata { name, namespace: f.namespace, labels, annotations }
}
