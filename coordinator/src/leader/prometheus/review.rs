//! Tries the queries of a change against their sources, before the change is applied.
//!
//! A query that the source cannot parse rejects the change, and so does a bucket bound or a label
//! that does not exist. A source that fails and a query without series only give warnings, because
//! both may be temporary. Resources that are stored as they are cause no queries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use probity_coordinator_node::dates;
use probity_core::slo::feed;
use probity_core::{Key, Record, State};
use probity_proto::text::{printable, shorten};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_resources::promql::{Counter, LabelUse, Query, Selector, label_uses};
use probity_resources::{Parsed, ParsedResource, Problem};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::answer::{Failure, FailureKind, Series};
use super::client::{Client, Purpose};
use super::labels::{self, Presence, UnknownLabel};
use super::plan::rate_as_counter;
use super::{groups, trial_read};

/// The time for all queries of a change.
const TIME_MAX: Duration = Duration::from_secs(4);
/// How many queries of a change are tried at once. Reads for alerts wait in the same queue.
const AT_ONCE_MAX: usize = 4;
/// Limit for the errors of a change, and for its warnings.
const REPORTED_MAX: usize = 100;
/// Limit for the list of bucket bounds in a message.
const BOUNDS_BYTES_MAX: usize = 600;
/// The value of `{{.window}}`. It holds two samples even of rare scrapes.
const WINDOW: &str = "10m";
/// Each server can answer this query.
const ANY_QUERY: &str = "vector(1)";

/// The resources of a change that have queries or are sources.
#[derive(Default)]
pub(crate) struct Questions(Vec<Asking>);

struct Asking {
    key: Key,
    document_json: String,
    questions: Vec<Question>,
}

struct Question {
    namespace: String,
    /// `connection` is also set if the same change brings the source.
    query: MetricQuery,
    /// Whether the indicator has no data if this query has no series.
    needs_series: bool,
    /// For a query of events: whether its SLO says that it gives counters.
    is_counter: Option<bool>,
    group_by: Vec<String>,
    /// For a query of a ratio: the resource and the path of its indicator, and its own field.
    of_ratio: Option<(String, &'static str)>,
    /// For the good or bad events of a ratio: the labels that must exist.
    label_uses: Vec<LabelUse>,
    /// A problem with only the place of the query.
    place: Problem,
}

/// The questions of a change that are worth asking, each with its source in `connection`.
#[derive(Default)]
pub(crate) struct Trials(Vec<Question>);

/// What the sources say about a change.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) errors: Vec<Problem>,
    pub(crate) warnings: Vec<Problem>,
}

impl Questions {
    pub(crate) fn of(parsed: &Parsed) -> Questions {
        if !parsed.problems.is_empty() {
            return Questions::default();
        }
        let mut sources = BTreeMap::new();
        for ParsedResource { resource, .. } in &parsed.resources {
            if let Some(Spec::DataSource(source)) = &resource.spec {
                sources.insert((resource.namespace.clone(), resource.name.clone()), source);
            }
        }
        let asking = |parsed: &ParsedResource| {
            let mut questions = questions(parsed);
            for Question { namespace, query, .. } in &mut questions {
                let name =
                    feed::source_name(query).map(|name| (namespace.clone(), name.to_owned()));
                if let Some(source) = name.and_then(|name| sources.get(&name)) {
                    query.connection = Some(DataSourceSpec::clone(source).into());
                }
            }
            (!questions.is_empty()).then(|| Asking {
                key: parsed.resource.key(),
                document_json: parsed.resource.document_json.clone(),
                questions,
            })
        };
        Questions(parsed.resources.iter().filter_map(asking).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the trials for before the change, and those for after it. A secret goes only to a
    /// source that is stored, so that each use of it has an audit record.
    pub(crate) fn trials(self, state: &State) -> [Trials; 2] {
        let [mut before, mut after] = [Trials::default(), Trials::default()];
        let is_changed = |asking: &Asking| {
            let stored = state.resources.get(&asking.key);
            stored.is_none_or(|stored| stored.document_json != asking.document_json)
        };
        for mut question in self.0.into_iter().filter(is_changed).flat_map(|a| a.questions) {
            let by_name =
                MetricQuery { source: question.query.source.clone(), ..Default::default() };
            let stored = feed::source(state, &question.namespace, &by_name);
            let own = feed::source(state, &question.namespace, &question.query);
            // The review of the change names a source that does not exist.
            let Some(source) = own.cloned() else { continue };
            let has_secrets = source.auth.is_some()
                || source.tls.is_some()
                || source.proxy.is_some()
                || source.oauth2.is_some()
                || !source.secret_headers.is_empty();
            let trials =
                if has_secrets && stored != Some(&source) { &mut after } else { &mut before };
            question.query.connection = Some(source.into());
            trials.0.push(question);
        }
        [before, after]
    }
}

fn questions(parsed: &ParsedResource) -> Vec<Question> {
    let question = |path: &str, query: MetricQuery, needs_series| Question {
        namespace: parsed.resource.namespace.clone(),
        query,
        needs_series,
        is_counter: None,
        of_ratio: None,
        label_uses: Vec::new(),
        group_by: match &parsed.resource.spec {
            Some(Spec::Slo(slo)) => slo.group_by.clone(),
            _ => Vec::new(),
        },
        place: parsed.problem(path, "", ""),
    };
    let mut indicators: Vec<(String, &IndicatorSpec)> = Vec::new();
    if let Some(Spec::DataSource(_)) = &parsed.resource.spec {
        let source = parsed.resource.name.clone();
        let query = MetricQuery { query: ANY_QUERY.to_owned(), source, ..MetricQuery::default() };
        return vec![question("spec.connectionDetails.url", query, false)];
    } else if let Some(Spec::Sli(sli)) = &parsed.resource.spec {
        indicators.push(("spec".to_owned(), sli));
    } else if let Some(Spec::Slo(slo)) = &parsed.resource.spec {
        if let Some(own) = &slo.indicator {
            indicators.push(("spec.indicator.spec".to_owned(), own));
        }
        for (i, objective) in slo.objectives.iter().enumerate() {
            if let Some(own) = &objective.indicator {
                indicators.push((format!("spec.objectives[{i}].indicator.spec"), own));
            }
        }
    }
    let mut found = Vec::new();
    for (prefix, indicator) in indicators {
        for (field, query) in feed::queries(indicator) {
            // A quotient is written as one query, and read as two.
            let raw = format!("{prefix}.ratioMetric.raw");
            let written = if parsed.has(&raw) { raw } else { format!("{prefix}.{field}") };
            let path = format!("{written}.metricSource.spec.query");
            let mut question = question(&path, query.clone(), field != "ratioMetric.bad");
            if let Some(indicator_spec::Kind::Ratio(ratio)) = &indicator.kind {
                question.is_counter = Some(ratio.counter);
                question.of_ratio = Some((format!("{} {prefix}", parsed.resource.key()), field));
                if field != "ratioMetric.total" {
                    question.label_uses = label_uses(ratio);
                }
            }
            found.push(question);
        }
    }
    found
}

enum Finding {
    Error {
        message: String,
        hint: String,
    },
    Warning(String),
    /// All queries of a source share this warning.
    SourceFails(String),
}

impl Trials {
    /// The ratios of which both queries are here, each with the index of its total.
    fn ratios(&self) -> Vec<(usize, String, RatioIndicator)> {
        let ratio = |(index, pair): (usize, &[Question])| {
            let [part, total] = pair else { return None };
            let (indicator, field) = part.of_ratio.as_ref()?;
            total.of_ratio.as_ref().filter(|(other, _)| other == indicator)?;
            let mut ratio = RatioIndicator {
                total: Some(total.query.clone()),
                counter: total.is_counter?,
                ..RatioIndicator::default()
            };
            let own = if *field == "ratioMetric.good" { &mut ratio.good } else { &mut ratio.bad };
            *own = Some(part.query.clone());
            Some((index + 1, total.namespace.clone(), ratio))
        };
        self.0.windows(2).enumerate().filter_map(ratio).collect()
    }

    pub(crate) async fn run(self, client: &Client) -> Findings {
        let deadline = Instant::now() + TIME_MAX;
        let places: Vec<Problem> = self.0.iter().map(|question| question.place.clone()).collect();
        let ratios = self.ratios();
        let (mut waiting, mut running) = (self.0.into_iter().enumerate(), JoinSet::new());
        let mut results = BTreeMap::new();
        loop {
            while running.len() < AT_ONCE_MAX
                && let Some((index, question)) = waiting.next()
            {
                let client = client.clone();
                running.spawn(async move { (index, question.ask(&client).await) });
            }
            match tokio::time::timeout_at(deadline, running.join_next()).await {
                Ok(Some(result)) => results.extend(result),
                Ok(None) | Err(_) => break,
            }
        }
        // These reads take only the time that is left, because the leader repeats them anyway.
        for (index, namespace, ratio) in ratios {
            let Some(finding @ None) = results.get_mut(&index) else { continue };
            let read = Box::pin(trial_read::warning(client, namespace, ratio));
            let Ok(warning) = tokio::time::timeout_at(deadline, read).await else { break };
            *finding = warning.map(Finding::Warning);
        }
        let late = Finding::SourceFails(format!(
            "the sources did not respond within {TIME_MAX:?}; queries that were not tried: {}",
            places.len() - results.len()
        ));
        let (mut findings, mut said) = (Findings::default(), BTreeSet::new());
        for (index, place) in places.into_iter().enumerate() {
            match results.get(&index).map_or(Some(&late), Option::as_ref) {
                None => {}
                Some(Finding::Error { message, hint }) => {
                    let (message, hint) = (message.clone(), hint.clone());
                    findings.errors.push(Problem { message, hint, ..place });
                }
                Some(Finding::SourceFails(message)) if !said.insert(message) => {}
                Some(Finding::Warning(message) | Finding::SourceFails(message)) => {
                    findings.warnings.push(Problem { message: message.clone(), ..place });
                }
            }
        }
        findings.errors.truncate(REPORTED_MAX);
        findings.warnings.truncate(REPORTED_MAX);
        findings
    }
}

impl Question {
    async fn ask(&self, client: &Client) -> Option<Finding> {
        match self.find(client).await {
            Ok(finding) => finding,
            Err(Failure { kind: FailureKind::Invalid, text }) => {
                Some(Finding::Error { message: text, hint: String::new() })
            }
            Err(Failure {
                kind: FailureKind::TooLarge | FailureKind::Refused | FailureKind::Unavailable,
                text,
            }) => Some(Finding::SourceFails(format!("the source cannot be read now: {text}"))),
        }
    }

    async fn find(&self, client: &Client) -> Result<Option<Finding>, Failure> {
        let (Some(source), Ok(query)) = (&self.query.connection, Query::parse(&self.query.query))
        else {
            return Ok(None);
        };
        if let Some(error) = rate_as_counter(&query, self.is_counter == Some(true)) {
            return Ok(Some(Finding::Warning(error)));
        }
        let found = client.ask_now(&self.namespace, source, &self.as_read(&query, source)).await?;
        if !found.partial.is_empty() {
            return Ok(Some(Finding::SourceFails(format!(
                "the source returns partial responses now: {}",
                found.partial
            ))));
        }
        for selector in query.selectors() {
            let Some(bound) = selector.equal_to("le") else { continue };
            let all = format!("count by (le) ({})", selector.without("le"));
            let buckets = client.ask_now(&self.namespace, source, &all).await?.series;
            let bounds = buckets.iter().map(|bucket| bucket.label("le"));
            let bounds: Vec<&str> = bounds.filter(|bound| !bound.is_empty()).collect();
            let is_same = |known: &&str| {
                *known == bound || number(bound).is_finite() && number(known) == number(bound)
            };
            if !bounds.iter().any(is_same) {
                return Ok(Some(unknown_bound(&selector, bound, bounds)));
            }
        }
        if let Presence::Missing(UnknownLabel { message, hint }) =
            self.find_labels(client, source).await?
        {
            return Ok(Some(Finding::Error { message, hint }));
        }
        if !self.needs_series {
            for selector in query.selectors() {
                let Some(metric) = selector.whole_metric() else { continue };
                if client
                    .ask_now(&self.namespace, source, &format!("count({metric})"))
                    .await?
                    .series
                    .is_empty()
                {
                    let why = "if it is misspelt, the budget stays full";
                    return Ok(Some(Finding::Warning(format!(
                        "{metric} has no series now; {why}"
                    ))));
                }
            }
        }
        Ok(self.doubt(&found.series).map(Finding::Warning))
    }

    async fn find_labels(
        &self,
        client: &Client,
        source: &DataSourceSpec,
    ) -> Result<Presence, Failure> {
        let _turn = client.turn(&self.namespace, source, Purpose::Present).await?;
        let server = client.open(&self.namespace, source).await?;
        let now_us = jiff::Timestamp::now().as_microsecond() + dates::ahead_us();
        labels::find(&server, &self.label_uses, now_us).await
    }

    /// A query whose series have the labels that the leader will see.
    fn as_read(&self, query: &Query, source: &DataSourceSpec) -> String {
        let query = query.with_any_spelling();
        let Some(is_counter) = self.is_counter else { return query.with_window(WINDOW) };
        let query = query.without_invented_events().unguarded();
        let terms = query.terms(is_counter).unwrap_or_default();
        match terms.first().map(|term| &term.counter) {
            Some(counter) if source.aggregate => counter.rate(WINDOW, &self.group_by),
            Some(Counter::Stored(selector)) if !self.group_by.is_empty() => selector.to_string(),
            Some(Counter::Computed(expression)) if !self.group_by.is_empty() => expression.clone(),
            Some(_) | None => query.with_window(WINDOW),
        }
    }

    fn doubt(&self, found: &[Series]) -> Option<String> {
        if found.is_empty() {
            return self.needs_series.then(|| "the query returns no series now".to_owned());
        }
        if found.iter().all(|series| series.samples.is_empty()) {
            return Some(
                "the query returns native histograms; wrap it in histogram_count".to_owned(),
            );
        }
        let label = groups::lacking(&self.group_by, found)?;
        Some(format!("the query returns no label {label} to group by"))
    }
}

fn number(text: &str) -> f64 {
    text.parse().unwrap_or(f64::NAN)
}

fn unknown_bound(selector: &Selector, bound: &str, mut known: Vec<&str>) -> Finding {
    let metric = selector.metric().unwrap_or("the histogram");
    if known.is_empty() {
        return Finding::Warning(format!("{metric} has no buckets with these labels now"));
    }
    known.sort_by(|a, b| number(a).total_cmp(&number(b)));
    let hint = format!("its bounds are {}", known.join(", "));
    Finding::Error {
        message: format!("{metric} has no bucket with le=\"{}\"", printable(bound)),
        hint: shorten(&printable(&hint), BOUNDS_BYTES_MAX),
    }
}
