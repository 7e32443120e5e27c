//! Serves the list pages (zones, SLOs, incidents, game days and drills), the fleet page, and the
//! editor for an incident's news.

use axum::Router;
use axum::extract::{Path, Query};
use axum::routing::get;
use probity_api::{ErrorCode, Incident, List};
use probity_coordinator_api as api;
use probity_coordinator_api::TableQuery;
use probity_pages::Fleet;
use serde::Deserialize;

use super::forms::choices;
use super::reader::{Reader, page};
use super::shared::Shared;
use super::viewers::Problem;
use crate::status_page;

/// The list of incidents shows this many beside the open ones.
const LATEST_INCIDENTS_MAX: usize = 500;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route("/zones", get(zones))
        .route("/slos", get(slos))
        .route("/incidents", get(incidents))
        .route("/incidents/{namespace}/{number}/news", get(news))
        .route("/gamedays", get(game_days))
        .route("/drills", get(drills))
        .route("/fleet", get(fleet))
}

/// The query parameters in the URL of a list.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Filter {
    pub(super) q: String,
    page: usize,
}

page!(zones(reader, Query(filter) => Query<Filter>) {
    let alerts = reader.all().await?;
    let _slot = api::slot(&reader.scope).await?;
    let query = TableQuery { namespace: None, words: filter.q.clone(), page: filter.page };
    let table = api::zone_table(&reader.shared.node, &reader.scope, query).await?;
    Ok(probity_pages::zones(&reader.site, &table.body, &alerts, &filter.q))
});

page!(slos(reader, Query(filter) => Query<Filter>) {
    let (slos, alerts) = (reader.all().await?, reader.all().await?);
    Ok(probity_pages::slos(&reader.site, &slos, &alerts, &filter.q))
});

page!(incidents(reader, Query(filter) => Query<Filter>) {
    let found = match filter.q.as_str() {
        "" => latest_incidents(&reader).await?,
        _ => reader.all().await?,
    };
    Ok(probity_pages::incidents(&reader.site, &found, &filter.q))
});

/// Reads the latest incidents, and all open ones. A search also reads older ones.
async fn latest_incidents(reader: &Reader) -> Result<List<Incident>, Problem> {
    let mut latest = reader.list::<Incident>(&format!("limit={LATEST_INCIDENTS_MAX}")).await?;
    if latest.next.is_some() {
        let oldest = latest.items.last().map_or(0, |incident| incident.status.number);
        let open = reader.all_of::<Incident>("since=0s").await?.items;
        latest.items.extend(open.into_iter().filter(|incident| incident.status.number < oldest));
    }
    Ok(latest)
}

page!(game_days(reader, Query(filter) => Query<Filter>) {
    let scenarios = reader.all().await?;
    Ok(probity_pages::gamedays(&reader.site, &reader.all().await?, &scenarios, &filter.q))
});

page!(drills(reader, Query(filter) => Query<Filter>) {
    let namespaces = choices(&reader, &reader.site.may.drill, String::new()).await?.namespaces;
    Ok(probity_pages::drills(&reader.site, &reader.all().await?, &namespaces, &filter.q))
});

page!(fleet(reader, Query(filter) => Query<Filter>) {
    let (probers, members) = (reader.all().await?, reader.list("").await?);
    let _slot = api::slot(&reader.scope).await?;
    let newest_runs = api::newest_runs(&reader.shared.node).await?;
    let fleet = Fleet { words: filter.q, probers, newest_runs, members };
    Ok(probity_pages::fleet(&reader.site, &fleet))
});

page!(news(reader, Path((namespace, number)) => Path<(String, u64)>) {
    let Shared { node, operator, .. } = &reader.shared;
    let found = api::incident(node, &reader.scope, namespace, number).await??;
    let config = operator.config.status_page.clone();
    let editor = status_page::editor(node, config, found.asked).await?;
    let message = "no service of the status page has the probe of this incident";
    let missing = api::ViewError { code: ErrorCode::NotFound, message: message.to_owned() };
    let editor = editor.ok_or(missing)?;
    Ok(probity_pages::public::news_editor(&reader.site, &editor))
});
