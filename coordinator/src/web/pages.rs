//! Serves the web pages. Each page is made of a few answers of the read API, which
//! [`probity_pages`] turns into HTML.

use std::collections::BTreeSet;

use axum::Router;
use axum::extract::{Path, Query};
use axum::routing::get;
use probity_api::{Object, Probe, Slo};
use probity_core::alerting::{AlertSource, HasSource};
use probity_pages::{FEW_PROBES, Grouping, Incident, Link, Overview, ProbePage, Search, SloPage};
use probity_proto::v1::EpisodeRecord;
use serde::Deserialize;

use super::past::{HOUR_S, RangeQuery, period_between};
use super::reader::{Reader, page};
use super::shared::Shared;
use super::viewers::Problem;
use crate::api;
use crate::api::history::Period;
use crate::leader::links::Links;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route("/", get(overview))
        .route("/probes/{namespace}/{name}", get(probe))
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
}

/// The overview shows the runs of each target only for probes with at most this many targets.
const TARGETS_IN_DETAIL: usize = 50;

/// Reads the probes for the overview page. If more than `FEW_PROBES` probes are all in one
/// namespace, the default grouping would give one long list. So they are then grouped by service,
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
    let (mut troubled, mut unnotified) = (Vec::new(), BTreeSet::new());
    for api::Troubled { namespace, name, checks, is_unnotified, .. } in &found.troubled {
        let query = if *checks > TARGETS_IN_DETAIL { "checks=false" } else { "" };
        // A probe that was deleted meanwhile is left out.
        troubled.extend(reader.one(namespace, name, query).await.ok());
        if *is_unnotified {
            unnotified.insert((namespace.clone(), name.clone()));
        }
    }
    let api::Wall { total, down, troubled_more, groups, trends, windows, watched_since, .. } =
        found;
    Ok(probity_pages::overview(&reader.site, &Overview {
        trends: reader.trends(trends, search.by).await?,
        windows,
        watched_since,
        search,
        total,
        down,
        troubled,
        troubled_more,
        unnotified,
        groups,
        alerts: reader.list("").await?,
        slos: reader.list("").await?,
        episodes: reader.list("limit=50").await?,
        game_days: reader.list("limit=20").await?,
        changes: reader.list("limit=50").await?,
        maintenances: reader.list("").await?,
    }))
});

page!(probe(
    reader, Path((namespace, name)) => Path<(String, String)>, Query(asked) => Query<RangeQuery>
) {
    let probe: Object<Probe> = reader.one(&namespace, &name, "").await?;
    let definition = serde_saphyr::to_string(&probe.spec).unwrap_or_default();
    let mut view = ProbePage {
        probe,
        definition,
        slos: reader.shared_list(&format!("namespace={namespace}")).await?,
        alerts: reader.shared_list(&format!("namespace={namespace}")).await?,
        around: reader.surroundings(&namespace, &name).await?,
        keeps_history: reader.keeps_history,
        ..ProbePage::default()
    };
    if !view.keeps_history {
        let all = Period::newest(90 * 24 * HOUR_S, HOUR_S);
        view.hours = reader.history(&namespace, &name, all).await?;
        let created = view.probe.metadata.created_at.unwrap_or_default();
        let age_s = reader.site.as_of.time.as_second() - created.as_second();
        let (range, period) = asked.period(age_s);
        view.range = range;
        view.chosen = reader.history(&namespace, &name, period).await?;
    }
    Ok(probity_pages::probe(&reader.site, &view))
});

page!(slo(reader, Path((namespace, name)) => Path<(String, String)>) {
    let slo: Object<Slo> = reader.one(&namespace, &name, "").await?;
    let alerts = reader.list(&format!("namespace={namespace}")).await?;
    let (mut spending, probe) = (reader.spending(&namespace, &name).await?, &slo.status.probe);
    let period = Period::newest(2 * spending.window_hours * HOUR_S, HOUR_S);
    api::spending::add_earlier(&mut spending, &reader.history(&namespace, probe, period).await?);
    let around = reader.surroundings(&namespace, probe).await?;
    Ok(probity_pages::slo(&reader.site, &SloPage { slo, alerts, spending, around }))
});

page!(incident(reader, Path((namespace, number)) => Path<(String, String)>) {
    // Incident numbers begin with 1, so an invalid number becomes 0 and is not found.
    let number = number.parse().unwrap_or(0);
    let Reader { shared, scope, .. } = &reader;
    let found = api::incident(&shared.node, scope, namespace.clone(), number).await??;
    let links = Links::of(&reader.shared.operator.config.links, &found.episode);
    let links = links.named().filter(|(name, _)| *name != "Incident");
    let links = links.map(|(name, url)| Link { name: name.to_owned(), url: url.to_owned() });
    let view = Incident {
        links: links.chain(reader.news_link(&found.episode).await?).collect(),
        episode: found.item,
        held_by: found.held_by,
        notes: found.notes,
        ..about_probe(&reader, &found.episode).await?
    };
    Ok(probity_pages::incident(&reader.site, &view))
});

/// Reads the data about the probe and the SLO for an incident's page. Leaves out a probe or SLO
/// that no longer exists.
async fn about_probe(reader: &Reader, episode: &EpisodeRecord) -> Result<Incident, Problem> {
    let (mut view, namespace) = (Incident::default(), &episode.namespace);
    let probe = match episode.source() {
        AlertSource::Slo(name) => {
            let Ok(slo) = reader.one::<Slo>(namespace, name, "").await else { return Ok(view) };
            let (slo, _) = view.slo.insert((slo, reader.spending(namespace, name).await?));
            slo.status.probe.clone()
        }
        AlertSource::Probe { probe, .. } => probe.to_owned(),
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Targets(_) => {
            return Ok(view);
        }
    };
    view.probe = reader.one(namespace, &probe, "").await.ok();
    view.around = reader.surroundings(namespace, &probe).await?;
    view.steps = reader.steps(episode, &probe).await?;
    if episode.resolved_at_us != 0 {
        let [fired_s, resolved_s] =
            [episode.fired_at_us, episode.resolved_at_us].map(|us| us / 1_000_000);
        let period = period_between(fired_s - 2 * HOUR_S, resolved_s + HOUR_S);
        view.history = reader.history(namespace, &probe, period).await?;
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
    if asked.report {
        return Ok(probity_pages::gameday_report(&day, reader.site.as_of.time));
    }
    let all = reader.list(&format!("namespace={namespace}&limit=50")).await?;
    Ok(probity_pages::gameday(&reader.site, &day, &all))
});
