//! Serves the web pages. Each page is made of a few answers of the read API, which
//! [`probity_pages`] turns into HTML.

use axum::Router;
use axum::extract::{Path, Query};
use axum::routing::get;
use jiff::Timestamp;
use probity_api::why::AlertStep;
use probity_api::{HealthState, Object, Probe, Slo, SloUnit};
use probity_coordinator_api as api;
use probity_coordinator_api::history::{HistoryOf, Period};
use probity_coordinator_api::slo::compliance::{self, Asked};
use probity_core::checks::records_of_probe;
use probity_pages::{FEW_PROBES, Grouping, Incident, Link, Overview, ProbePage, Search, SloPage};
use probity_proto::ResourceKind;
use probity_resources::hidden_fields;
use serde::Deserialize;

use super::past::{BUCKET_S, HOUR_S, LIVE_RANGE_MAX_S, RangeQuery, period_between};
use super::reader::{Reader, page};
use super::shared::Shared;
use super::viewers::Problem;
use crate::notify::links::Links;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route("/", get(overview))
        .route("/probes", get(overview))
        .route("/probes/{namespace}/{name}", get(probe))
        .route("/slos/report", get(slo_report))
        .route("/slos/{namespace}/{name}", get(slo))
        .route("/incidents/{namespace}/{number}", get(incident))
        .route("/gamedays/{*name}", get(game_day))
}

/// The query parameters of the overview page.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct SearchQuery {
    q: String,
    by: String,
    status: String,
    page: usize,
}

/// The overview shows the runs of each target only for probes with at most this many targets.
const TARGETS_IN_DETAIL: usize = 50;

/// Reads the probes for the overview page. If more than `FEW_PROBES` probes are all in one
/// namespace, the default grouping would give one group. So they are then grouped by service,
/// unless the viewer has chosen a grouping.
async fn read_wall(reader: &Reader, asked: &SearchQuery) -> Result<(Search, api::Wall), Problem> {
    let (node, scope) = (&reader.shared.node, &reader.scope);
    let _slot = api::slot(scope).await?;
    let search = Search { words: asked.q.trim().to_owned(), by: Grouping::parse(&asked.by) };
    let found = api::wall(node, scope, &search).await?;
    if asked.by.is_empty() && found.groups.len() == 1 && found.total > FEW_PROBES {
        let search = Search { by: Grouping::Service, ..search.clone() };
        let by_service = api::wall(node, scope, &search).await?;
        if by_service.groups.len() > 1 {
            return Ok((search, by_service));
        }
    }
    Ok((search, found))
}

page!(overview(reader, Query(asked) => Query<SearchQuery>) {
    let (search, found) = read_wall(&reader, &asked).await?;
    let mut affected = Vec::new();
    for api::Affected { namespace, name, checks, .. } in &found.affected {
        let query = if *checks > TARGETS_IN_DETAIL { "checks=false" } else { "" };
        // A probe that was deleted meanwhile is left out.
        affected.extend(reader.one(namespace, name, query).await.ok());
    }
    let api::Wall { total, affected_more, groups, ranked, .. } = found;
    let mut changes = reader.list("limit=50").await?;
    let scope = reader.scope.clone();
    let edits = reader.shared.node.query(move |state, _| api::probe_edits(state, &scope));
    changes.items.extend(edits.await?);
    let mut view = Overview {
        search,
        total,
        affected,
        affected_more,
        groups,
        alerts: reader.list("").await?,
        slos: reader.list("").await?,
        incidents: reader.list("limit=50").await?,
        game_days: reader.list("limit=20").await?,
        changes,
        maintenances: reader.list("").await?,
        ..Overview::default()
    };
    let status = probity_pages::parse_status(&asked.status);
    let query = api::RowQuery { status, page: asked.page };
    let slot = api::slot(&reader.scope).await?;
    view.table = api::probe_list(&reader.shared.node, ranked, query).await?;
    drop(slot);
    reader.add_uptimes(&mut view.table.rows).await?;
    Ok(probity_pages::overview(&reader.site, &view))
});

/// The chart of a probe with more targets has only the buckets of the history.
const TARGETS_WITH_RUNS_MAX: usize = 20;
/// The alert evaluation has room for the rules of only a few SLOs.
const SLOS_EXPLAINED_MAX: usize = 4;

/// Reads a probe, with the series of its checks unless they are too many.
async fn read_probe(
    reader: &Reader,
    namespace: &str,
    name: &str,
) -> Result<Object<Probe>, Problem> {
    let key = (namespace.to_owned(), name.to_owned());
    let is_large = reader.shared.node.query(move |state, _| {
        records_of_probe(state, &key.0, &key.1).nth(TARGETS_WITH_RUNS_MAX).is_some()
    });
    let query = if is_large.await? { "" } else { "runs=true" };
    reader.one(namespace, name, query).await
}

/// Leaves only the check of one target in a probe. Returns whether the probe has that target.
fn keep_target(probe: &mut Object<Probe>, target: &str) -> bool {
    let name = format!("{}/{}/{target}", probe.metadata.namespace, probe.metadata.name);
    let status = &mut probe.status;
    let Some(check) = status.checks().iter().find(|check| check.check == name).cloned() else {
        return false;
    };
    status.health = check.health.clone();
    status.target.clone_from(&check.target);
    status.nobody.clone_from(&check.nobody);
    status.prober_count = check.probers.len();
    status.check_count = 1;
    status.checks = Some(vec![check]);
    true
}

/// A probe without rules of its own pages only through its SLOs. Their list lacks the routing.
async fn read_slo_rules(reader: &Reader, view: &ProbePage) -> Vec<AlertStep> {
    let mut steps = Vec::new();
    if view.probe.status.alerts.is_some() {
        return steps;
    }
    let slos = Vec::from_iter(view.slos().take(SLOS_EXPLAINED_MAX));
    for Object { metadata, .. } in slos {
        // An SLO that was deleted meanwhile is left out.
        if let Ok(slo) = reader.one::<Slo>(&metadata.namespace, &metadata.name, "").await {
            let rules = slo.status.alerts.into_iter().flatten();
            steps.extend(rules.map(|rule| AlertStep::of_slo_rule(&metadata.name, rule)));
        }
    }
    steps
}

page!(probe(
    reader, Path((namespace, name)) => Path<(String, String)>, Query(asked) => Query<RangeQuery>
) {
    let mut probe = read_probe(&reader, &namespace, &name).await?;
    let target = asked.target.clone().filter(|key| keep_target(&mut probe, key));
    let mut spec = probe.spec.clone().unwrap_or_default();
    hidden_fields::hide(ResourceKind::Probe, "spec", &mut spec);
    let definition = serde_saphyr::to_string(&spec).unwrap_or_default();
    let mut view = ProbePage {
        source: reader.source_of(&probe.metadata),
        probe,
        definition,
        version: reader.stored_probe(&namespace, &name).await?.1,
        slos: reader.shared_list(&format!("namespace={namespace}")).await?,
        alerts: reader.shared_list(&format!("namespace={namespace}")).await?,
        around: reader.surroundings(&namespace, &name).await?,
        keeps_history: reader.keeps_history,
        zoom: asked.zoom(),
        target: target.clone(),
        ..ProbePage::default()
    };
    if view.probe.status.health.state == HealthState::Recovering {
        view.episodes = reader.shared_list(&format!("namespace={namespace}&limit=100")).await?;
    }
    view.slo_rules = read_slo_rules(&reader, &view).await;
    let of = HistoryOf { namespace: namespace.clone(), probe: name.clone(), target };
    let mut began = Timestamp::UNIX_EPOCH;
    if !view.keeps_history {
        let all = Period::newest(90 * 24 * HOUR_S, HOUR_S);
        view.hours = reader.history_of(of.clone(), all).await?;
        view.uptimes = reader.target_uptimes(&view.probe.status).await?;
        began = probity_pages::start_of_data(&view.hours, view.probe.metadata.created_at);
    }
    let age_s = reader.site.as_of.time.as_second() - began.as_second();
    let (range, period) = asked.period(view.around.interval_seconds as i64, age_s);
    view.range = range;
    let is_live = period.length_us <= LIVE_RANGE_MAX_S * 1_000_000
        && view.zoom.is_none()
        && view.probe.status.check_count <= TARGETS_WITH_RUNS_MAX;
    if is_live || !view.keeps_history {
        view.chosen = reader.history_of(of, period).await?;
    }
    Ok(probity_pages::probe(&reader.site, &view))
});

page!(slo(reader, Path((namespace, name)) => Path<(String, String)>) {
    let slo: Object<Slo> = reader.one(&namespace, &name, "").await?;
    let alerts = reader.list(&format!("namespace={namespace}")).await?;
    let mut spending = reader.spending(&namespace, &name).await?;
    if slo.status.unit == SloUnit::Runs && slo.status.period.is_none() {
        let period = Period::newest(2 * spending.window_hours * HOUR_S, HOUR_S);
        let history = reader.history(&namespace, &slo.status.probe, period).await?;
        api::spending::add_earlier(&mut spending, &history);
    }
    let around = reader.around_slo(&namespace, &name).await?;
    let asked = Asked { namespace: Some(namespace), name: Some(name), ..Asked::default() };
    let periods = api::compliance(&reader.shared.node, &reader.scope, asked).await??.body;
    Ok(probity_pages::slo(&reader.site, &SloPage { slo, alerts, spending, around, periods }))
});

/// The query parameters of the report about SLOs. An empty one filters nothing.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct PeriodsQuery {
    month: String,
    namespace: String,
}

page!(slo_report(reader, Query(query) => Query<PeriodsQuery>) {
    let PeriodsQuery { month, namespace } = query;
    let asked = Asked {
        namespace: Some(namespace.clone()).filter(|namespace| !namespace.is_empty()),
        month: (!month.is_empty()).then(|| compliance::parse_month(&month)).transpose()?,
        ..Asked::default()
    };
    let _slot = api::slot(&reader.scope).await?;
    let periods = api::compliance(&reader.shared.node, &reader.scope, asked).await??.body;
    Ok(probity_pages::slo_report(&reader.site, &periods, &month, &namespace))
});

page!(incident(reader, Path((namespace, number)) => Path<(String, String)>) {
    // Incident numbers begin with 1, so an invalid number becomes 0 and is not found.
    let number = number.parse().unwrap_or(0);
    let Reader { shared, scope, .. } = &reader;
    let found = api::incident(&shared.node, scope, namespace, number).await??;
    let (links, rest) = (links(&reader, &found).await?, about_probe(&reader, &found).await?);
    let mut view = Incident {
        whole: found.whole,
        episode: found.main,
        affected: found.affected,
        affected_more: found.affected_more,
        links,
        ..rest
    };
    // With a runbook, Probity's own next step is to follow it. The page has a link for that.
    let own = &found.related[0].annotations;
    if view.links.iter().any(|link| link.name == "Runbook")
        && !own.contains_key("next_step")
        && let Some(words) = &mut view.episode.status.explanation
    {
        words.next_step = None;
    }
    Ok(probity_pages::incident(&reader.site, &view))
});

/// The links of an incident's alerts, one of each kind, and the link to the editor of its news.
async fn links(reader: &Reader, found: &api::Incident) -> Result<Vec<Link>, Problem> {
    let mut all: Vec<Link> = Vec::new();
    let config = &reader.shared.operator.config.links;
    for episode in &found.related {
        // The message of a resolve has no trace, but people look for it in a review.
        let trace = config.trace(&episode.trace_id).unwrap_or_default();
        for (name, url) in (Links { trace, ..Links::of(config, episode) }).named() {
            if name != "Incident" && all.iter().all(|link| link.name != name) {
                all.push(Link { name: name.to_owned(), url: url.to_owned() });
            }
        }
    }
    // All viewers should get the same editor, if the incident's first probe is a public one.
    let first = found.related.iter().min_by_key(|e| (e.incident != found.asked.incident, e.number));
    for episode in first.into_iter().chain([&found.asked]) {
        if let Some(link) = reader.news_link(episode).await? {
            all.push(link);
            break;
        }
    }
    Ok(all)
}

/// Reads the data about the probe and the SLO for an incident's page. Leaves out a probe or SLO
/// that no longer exists.
async fn about_probe(reader: &Reader, found: &api::Incident) -> Result<Incident, Problem> {
    let (mut view, namespace) = (Incident::default(), &found.main.metadata.namespace);
    let slos = reader.shared_list::<Slo>(&format!("namespace={namespace}")).await?.items;
    let is_quiet = |slo: &&Object<Slo>| found.related.iter().all(|e| e.slo != slo.metadata.name);
    let is_related =
        |slo: &&Object<Slo>| !is_quiet(slo) || Some(&slo.status.probe) == found.probe.as_ref();
    let objectives = slos.iter().flat_map(Object::with_objectives);
    let slo = objectives.filter(is_related).min_by_key(is_quiet).cloned();
    let probe = found.probe.as_deref().unwrap_or_default();
    if let Some(slo) = slo {
        let spending = reader.spending(namespace, &slo.metadata.name).await?;
        view.around = reader.around_slo(namespace, &slo.metadata.name).await?;
        view.slo = Some((slo, spending));
    } else {
        view.around = reader.surroundings(namespace, probe).await?;
    }
    view.steps = reader.steps(&found.related, probe).await?;
    if probe.is_empty() {
        return Ok(view);
    }
    view.probe = read_probe(reader, namespace, probe).await.ok();
    if let Some((from, to)) = Incident::past(&found.whole.status) {
        let period = period_between(from.as_second() - BUCKET_S, to.as_second() + BUCKET_S);
        view.history = reader.history(namespace, probe, period).await?;
    }
    Ok(view)
}

/// The query parameters of a game day's page.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ReportQuery {
    /// Requests the report as a file to save, instead of the page.
    report: bool,
}

page!(game_day(reader, Path(name) => Path<String>, Query(asked) => Query<ReportQuery>) {
    let (namespace, name) = name.split_once('/').unwrap_or(("default", &name));
    let day = reader.one(namespace, name, "").await?;
    let all = reader.list(&format!("namespace={namespace}&limit=50")).await?;
    if asked.report {
        return Ok(probity_pages::gameday_report(&day, &all, reader.site.as_of.time));
    }
    Ok(probity_pages::gameday(&reader.site, &day, &all))
});
