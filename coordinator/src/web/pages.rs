//! Serves the web pages. Each page is made of a few answers of the read API, which
//! [`probity_pages`] turns into HTML.

use axum::Router;
use axum::extract::{Path, Query};
use axum::routing::get;
use probity_pages::view::{self, Object};
use probity_pages::{Grouping, Incident, Link, Overview, ProbePage, Search};
use serde::Deserialize;

use super::reader::{Reader, page, unreadable};
use super::shared::Shared;
use crate::api;
use crate::leader::links::Links;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route("/", get(overview))
        .route("/probes/{namespace}/{name}", get(probe))
        .route("/slos/{namespace}/{name}", get(slo))
        .route("/incidents/{namespace}/{number}", get(incident))
        .route("/gamedays/{*name}", get(game_day))
}

/// What the address of the first page can contain.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct SearchQuery {
    q: String,
    by: String,
}

/// A probe with more targets is shown without their runs.
const TARGETS_IN_DETAIL: usize = 50;

page!(overview(reader, Query(asked) => Query<SearchQuery>) {
    let search = Search { words: asked.q.trim().to_owned(), by: Grouping::parse(&asked.by) };
    let found = {
        let _slot = api::slot(&reader.scope).await?;
        api::wall(&reader.shared.node, &reader.scope, &search).await?
    };
    let mut troubled = Vec::new();
    for api::Troubled { namespace, name, checks, .. } in &found.troubled {
        let query = if *checks > TARGETS_IN_DETAIL { "?checks=false" } else { "" };
        // A probe that was deleted meanwhile is left out.
        troubled.extend(reader.probe(namespace, &format!("{name}{query}")).await.ok());
    }
    let api::Wall { total, down, troubled_more, groups, .. } = found;
    Ok(probity_pages::overview(&reader.site, &Overview {
        search,
        total,
        down,
        troubled,
        troubled_more,
        groups,
        alerts: reader.read("alerts").await?,
        slos: reader.read("slos").await?,
        episodes: reader.read("episodes?limit=50").await?,
        game_days: reader.read("gamedays?limit=20").await?,
        changes: reader.read("annotations?limit=50").await?,
        maintenances: reader.read("maintenances").await?,
    }))
});

page!(probe(reader, Path((namespace, name)) => Path<(String, String)>) {
    let item = reader.read_value(&format!("probes/{namespace}/{name}")).await?;
    let definition = serde_saphyr::to_string(&item["spec"]).unwrap_or_default();
    Ok(probity_pages::probe(&reader.site, &ProbePage {
        probe: serde_json::from_value(item).map_err(|e| unreadable("probes", &e))?,
        definition,
        slos: reader.read(&format!("slos?namespace={namespace}")).await?,
        alerts: reader.read(&format!("alerts?namespace={namespace}")).await?,
        episodes: reader.read(&format!("episodes?namespace={namespace}&limit=100")).await?,
    }))
});

page!(slo(reader, Path((namespace, name)) => Path<(String, String)>) {
    let slo = reader.read(&format!("slos/{namespace}/{name}")).await?;
    let alerts = reader.read(&format!("alerts?namespace={namespace}")).await?;
    Ok(probity_pages::slo(&reader.site, &slo, &alerts))
});

page!(incident(reader, Path((namespace, number)) => Path<(String, String)>) {
    // Numbers begin with 1, so an invalid one is not found.
    let number = number.parse().unwrap_or(0);
    let Reader { shared, scope, .. } = &reader;
    let found = api::incident(&shared.node, scope, namespace.clone(), number).await??;
    let links = Links::of(&reader.shared.operator.config.links, &found.episode);
    let links = links.named().filter(|(name, _)| *name != "Incident");
    let links = links.map(|(name, url)| Link { name: name.to_owned(), url: url.to_owned() });
    Ok(probity_pages::incident(&reader.site, &Incident {
        links: links.chain(reader.news_link(&found.episode).await?).collect(),
        episode: serde_json::from_value(found.item).map_err(|e| unreadable("episodes", &e))?,
        held_by: serde_json::from_value(found.held_by).unwrap_or_default(),
        probe: match probe_of(&reader, &found.episode).await {
            Some(name) => reader.probe(&namespace, &name).await.ok(),
            None => None,
        },
        changes: reader.read(&format!("annotations?namespace={namespace}&limit=50")).await?,
    }))
});

/// The name of the probe that an incident is about.
async fn probe_of(reader: &Reader, episode: &probity_proto::v1::EpisodeRecord) -> Option<String> {
    use probity_core::alerting::AlertSource;
    match AlertSource::parse(&episode.slo) {
        AlertSource::Slo(slo) => {
            let slo: Object<view::Slo> =
                reader.read(&format!("slos/{}/{slo}", episode.namespace)).await.ok()?;
            Some(slo.status.probe)
        }
        AlertSource::Probe { probe, .. } => Some(probe.to_owned()),
        _ => None,
    }
}

page!(game_day(reader, Path(name) => Path<String>) {
    let name = if name.contains('/') { name } else { format!("default/{name}") };
    let day = reader.read(&format!("gamedays/{name}")).await?;
    Ok(probity_pages::gameday(&reader.site, &day))
});
