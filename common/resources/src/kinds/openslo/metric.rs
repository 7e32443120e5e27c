//! Defines the metrics of an indicator: a query to Prometheus, or the runs of a probe.
//!
//! Only `good` and `total` can name a probe, and each has its own options for it. So there are
//! three definitions, which share the fields of a query.

use probity_input::Node;
use probity_proto::v1::*;

use super::data_source::{self, SourceType, has_known_type};
use super::names::reference;
use crate::define::*;
use crate::promql::Query;
use crate::read::{self, At};

const QUERY_KEYS: &[&str] = &["query", "promql"];
const QUERY_OR_PROBE: &[&str] = &["query", "promql", "probe"];
const QUERY_OPTIONS: &[&str] = &["url", "tenant"];
/// Limit for `errorLabels`. A query selects its errors by one or two labels.
const ERROR_LABELS_MAX: usize = 8;

pub(super) enum Metric {
    Query(Box<MetricQuery>),
    /// Also has the place of the mapping that names the probe.
    Runs(ProbeIndicator, Here),
}

/// `ratioMetric.good`.
pub(super) fn good() -> Type<Metric> {
    object(|f: GoodMetricFields, _| f.metric_source).flatten().guard(has_metric_source)
}

/// `ratioMetric.total`.
pub(super) fn total() -> Type<Metric> {
    object(|f: TotalMetricFields, _| f.metric_source).flatten().guard(has_metric_source)
}

/// A metric that a probe cannot give.
pub(super) fn query() -> Type<MetricQuery> {
    object(|f: QueryMetricFields, _| f.metric_source).flatten().guard(has_metric_source)
}

/// Refuses the form of v1alpha with one message, instead of one for each of its keys.
fn has_metric_source(at: &At<'_>, errors: &mut ValidationErrors) -> bool {
    if at.node.get("metricSource").is_some() || at.node.get("query").is_none() {
        return true;
    }
    let hint = "write metricSource: {type: Prometheus, spec: {query: ...}}";
    errors.add_once(&at.path, at.place(), "has a query outside of metricSource", hint);
    false
}

fn is_not_a_probe(at: &At<'_>, errors: &mut ValidationErrors) -> bool {
    if at.node.get("type").and_then(Node::text).map(SourceType::parse)
        != Some(Ok(SourceType::Probe))
    {
        return true;
    }
    let (path, place) = at.locate("type");
    let hint = "write a ratioMetric with good and total; for a limit on latency, add maxDuration \
                to good";
    errors.add(&path, place, "a probe gives only good runs and all runs", hint);
    false
}

fields! {
    struct GoodMetricFields {
        /// The source of the good events.
        metric_source: Option<Metric> =
            object(|f: GoodSourceFields, errors| metric(f.source, f.spec?, errors))
                .flatten()
                .guard(has_known_type)
                .required(),
    }
}

fields! {
    struct TotalMetricFields {
        /// The source of all events.
        metric_source: Option<Metric> =
            object(|f: TotalSourceFields, errors| metric(f.source, f.spec?, errors))
                .flatten()
                .guard(has_known_type)
                .required(),
    }
}

fields! {
    struct QueryMetricFields {
        /// The source of the values. It cannot be a probe.
        metric_source: Option<MetricQuery> =
            object(|f: QuerySourceFields, m| Some(metric_query(&f.source?, f.spec?, m)))
                .flatten()
                .guard(has_known_type)
                .guard(is_not_a_probe)
                .required(),
    }
}

fields! {
    struct GoodSourceFields {
        source: Option<SourceFields> = inline(source),
        /// The query, or the probe and which of its runs are good.
        spec: Option<Selection> = object(good_selection).flatten().required(),
    }
}

fields! {
    struct TotalSourceFields {
        source: Option<SourceFields> = inline(source),
        /// The query, or the probe.
        spec: Option<Selection> = object(total_selection).flatten().required(),
    }
}

fields! {
    struct QuerySourceFields {
        source: Option<SourceFields> = inline(source),
        /// The query.
        spec: Option<QueryFields> = object(|f: OnlyQueryFields, _| f.query).required(),
    }
}

fields! {
    struct SourceFields {
        /// The type of the source: Prometheus, or probity for the runs of a probe. Case is ignored.
        r#type: Option<SourceType> = string(SourceType::parse, "Prometheus")
            .by_default("Prometheus, if metricSourceRef is set"),
        /// The name of a DataSource.
        metric_source_ref: Option<String> =
            reference("prometheus").by_default("the DataSource prometheus"),
    }
    rules [Rule::any_of(&["type", "metricSourceRef"], "is missing")
        .at("type")
        .hint("expected Prometheus or probity, or metricSourceRef instead")]
}

/// Returns nothing if an error leaves the type open.
fn source(f: SourceFields, _: &mut ValidationErrors) -> Option<SourceFields> {
    let is_valid = f.here.keeps_rules && f.r#type.is_some() == f.here.has("type");
    is_valid.then_some(f)
}

fields! {
    struct QueryFields {
        /// The query in PromQL. It can contain {{.window}}, as the queries of Sloth do.
        query: String = promql(),
        /// Another name for query.
        promql: String = promql(),
        /// The URL of the server, instead of metricSourceRef.
        url: Option<String> = data_source::url(),
        /// With url: the tenant in Mimir, Cortex or Thanos.
        tenant: String = crate::credentials::tenant(),
        /// For good, bad and raw: the labels that the metric has only on errors. The query may
        /// select them, and error_type, although no series has them yet.
        error_labels: Vec<String> = list_of(1..=ERROR_LABELS_MAX, "labels", text_like("reason")),
        /// A key of OpenSLO v1alpha. It has no effect, and gets a warning.
        _query_type: () = note(),
        /// A key of OpenSLO v1alpha. It has no effect, and gets a warning.
        _source: () = note(),
        _auth: () = only_in_data_source(),
        _tls: () = only_in_data_source(),
        _proxy: () = only_in_data_source(),
    }
}

fn only_in_data_source() -> Type<()> {
    refused("{key} belongs into a DataSource", "name that DataSource in metricSourceRef")
}

/// A query with valid syntax.
pub(crate) fn promql() -> Type<String> {
    let parse = |text: &str| match text.trim() {
        "" => Err("the query is empty".to_owned()),
        query => Query::parse(query).map(|_| query.to_owned()),
    };
    parsed(parse, "sum(http_requests_total)")
}

fn query_fields(f: QueryFields, errors: &mut ValidationErrors) -> QueryFields {
    f.here.warn_unused(errors, &["queryType", "source"], "because metricSource has the type");
    f
}

fields! {
    struct OnlyQueryFields {
        query: QueryFields = inline(query_fields),
    }
    rules [Rule::one_of("query", QUERY_KEYS)]
}

fields! {
    struct GoodFields {
        query: QueryFields = inline(query_fields),
        /// Name of the probe.
        probe: String = text_like("web"),
        /// The outcome of the runs.
        _outcome: () = words(&[("good", ())]).or("good"),
        /// A run that takes longer does not count as good.
        max_duration: u64 = duration(),
    }
    rules [Rule::one_of("query or probe", QUERY_OR_PROBE)]
}

fields! {
    struct TotalFields {
        query: QueryFields = inline(query_fields),
        /// Name of the probe; the same as for good.
        probe: String = text_like("web"),
        /// What is counted for a probe.
        _unit: () =
            words(&[("run", ())]).hint("unit round is not supported by this version").or("run"),
    }
    rules [Rule::one_of("query or probe", QUERY_OR_PROBE)]
}

/// The `spec` of a source that can be a probe.
struct Selection {
    here: Here,
    query: QueryFields,
    runs: ProbeIndicator,
    /// The keys that only a probe uses.
    probe_options: &'static [&'static str],
}

fn good_selection(f: GoodFields, _: &mut ValidationErrors) -> Option<Selection> {
    let runs = ProbeIndicator { probe: f.probe, max_duration_us: f.max_duration };
    let probe_options = &["outcome", "maxDuration"];
    let selection = Selection { here: f.here, query: f.query, runs, probe_options };
    Some(selection).filter(|selection| selection.here.keeps_rules)
}

fn total_selection(f: TotalFields, _: &mut ValidationErrors) -> Option<Selection> {
    let runs = ProbeIndicator { probe: f.probe, max_duration_us: 0 };
    let selection = Selection { here: f.here, query: f.query, runs, probe_options: &["unit"] };
    Some(selection).filter(|selection| selection.here.keeps_rules)
}

fn metric(
    source: Option<SourceFields>,
    spec: Selection,
    errors: &mut ValidationErrors,
) -> Option<Metric> {
    let source = source?;
    let (path, place) = source.here.at().locate("type");
    match (source.r#type.unwrap_or(SourceType::Prometheus), spec.here.has("probe")) {
        (SourceType::Probe, true) => {
            source.here.warn_unused(errors, &["metricSourceRef"], "with a probe");
            spec.here.warn_unused(errors, QUERY_OPTIONS, "with a probe");
            spec.here.warn_unused(errors, &["errorLabels"], "with a probe");
            return Some(Metric::Runs(spec.runs, spec.here));
        }
        (SourceType::Prometheus, false) => {
            spec.here.warn_unused(errors, spec.probe_options, "with a query");
            return Some(Metric::Query(Box::new(metric_query(&source, spec.query, errors))));
        }
        (SourceType::Probe, false) => {
            errors.add_once(&path, place, "a query needs another type", "expected Prometheus");
        }
        (SourceType::Prometheus, true) => {
            errors.add_once(&path, place, "a probe needs another type", "expected probity");
        }
    }
    None
}

fn metric_query(
    source: &SourceFields,
    f: QueryFields,
    errors: &mut ValidationErrors,
) -> MetricQuery {
    let query = if f.query.is_empty() { f.promql } else { f.query };
    let error_labels = f.error_labels;
    if let Some(name) = &source.metric_source_ref {
        if let Err(message) = read::name(name) {
            let (path, place) = source.here.at().locate("metricSourceRef");
            errors.add_once(&path, place, &message, "");
        }
        f.here.warn_unused(errors, QUERY_OPTIONS, "beside metricSourceRef");
        return MetricQuery { query, source: name.clone(), connection: None, error_labels };
    }
    if !f.here.has("url") {
        f.here.warn_unused(errors, &["tenant"], "without url");
    }
    let connection =
        f.url.map(|url| DataSourceSpec { url, tenant: f.tenant, ..DataSourceSpec::default() });
    MetricQuery { query, source: String::new(), connection: connection.map(Box::new), error_labels }
}
