//! Serves the report about a month's uptime, as a page and as CSV files.

use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use axum::{Extension, Router};
use jiff::tz::TimeZone;
use probity_api::UptimeReport;
use probity_coordinator_api::slo::compliance::parse_month;
use probity_coordinator_api::{self as api, Scope, UptimeQuery};
use serde::Deserialize;

use super::reader::page;
use super::shared::Shared;
use super::viewers::{Problem, Viewer};

/// A page has about 500 checks. The CSV of more would exceed the limit of an answer.
const PAGES_MAX: usize = 40;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route("/probes/uptime", get(report))
        .route("/probes/uptime.csv", file("uptime", UptimeReport::csv))
        .route("/probes/outages.csv", file("outages", UptimeReport::outages_csv))
}

/// The fields of the report's form. An empty one has its default.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Form {
    month: String,
    namespace: String,
    selector: String,
    time_zone: String,
}

page!(report(reader, Query(mut form) => Query<Form>) {
    // The report's own default is the last month, which is empty for a new user.
    if form.month.is_empty() {
        let zone = TimeZone::get(&form.time_zone).unwrap_or(TimeZone::UTC);
        form.month = reader.site.as_of.time.to_zoned_datetime(zone).strftime("%Y-%m").to_string();
    }
    let uptime = read(&reader.shared, &reader.scope, &form).await?;
    let query = query_of(&form)?;
    let _slot = api::slot(&reader.scope).await?;
    let report = api::monthly_report(&reader.shared.node, &reader.scope, query, uptime).await??;
    Ok(probity_pages::monthly_report(&reader.site, &report, &form.namespace, &form.selector))
});

fn file(name: &'static str, lines: fn(&UptimeReport) -> Vec<String>) -> MethodRouter<Shared> {
    get(move |shared: State<Shared>, viewer: Extension<Viewer>, form: Query<Form>| async move {
        match read(&shared, &viewer.scope, &form).await {
            Ok(report) => attachment(&format!("{name}-{}.csv", report.month), &lines(&report)),
            Err(problem) => (problem.status, problem.message).into_response(),
        }
    })
}

fn attachment(name: &str, lines: &[String]) -> Response {
    let disposition = format!("attachment; filename=\"{name}\"");
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, &disposition),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, lines.join("\r\n") + "\r\n").into_response()
}

fn query_of(form: &Form) -> Result<UptimeQuery, Problem> {
    Ok(UptimeQuery {
        namespace: Some(form.namespace.clone()).filter(|namespace| !namespace.is_empty()),
        selector: api::parse_selector(&form.selector)?,
        month: (!form.month.is_empty()).then(|| parse_month(&form.month)).transpose()?,
        time_zone: form.time_zone.clone(),
        from: None,
    })
}

/// Reads all pages of the report. Other reads get their turn between two of them.
async fn read(shared: &Shared, scope: &Scope, form: &Form) -> Result<UptimeReport, Problem> {
    let mut query = query_of(form)?;
    let mut items = Vec::new();
    for _ in 0..PAGES_MAX {
        let _slot = api::slot(scope).await?;
        let mut page = api::uptime(&shared.node, scope, query.clone()).await??.body;
        items.append(&mut page.items);
        if page.next.is_none() {
            return Ok(UptimeReport { items, ..page });
        }
        query.month = Some(parse_month(&page.month)?);
        query.from = page.next;
    }
    let message = "the report has too many checks for a page: add ?namespace=NAME, or run \
                   `probity uptime -A`";
    Err(Problem { status: StatusCode::BAD_REQUEST, message: message.to_owned() })
}
