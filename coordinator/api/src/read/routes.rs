//! The routes of the read API. The server finds a request's route in [`Route::all`], and the
//! OpenAPI document lists the same routes. So the document cannot lack one.

use probity_api::*;
use probity_proto::ResourceKind;
use schemars::{JsonSchema, Schema, SchemaGenerator};

use super::error::{ViewError, not_found};
use super::kind::Kind;

/// The start of each route's path.
pub const PREFIX: &str = "/api/v1/";

/// A route for GET.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// The health of the cluster.
    Status,
    /// The summary of all probes.
    Overview,
    /// The table of checks and zones.
    Zones,
    /// The past runs of a probe.
    History,
    /// The uptime of all probes in a month.
    Uptime,
    /// A report about one SLO.
    Report(SloReport),
    /// The periods of all SLOs.
    Compliance,
    /// The periods of one SLO.
    ComplianceOfOne,
    /// The objects of a kind.
    List(Kind),
    /// One object, by its name.
    One(Kind),
}

/// A report about one SLO.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SloReport {
    /// The error budget.
    Budget,
    /// Which failures the alerts would detect.
    Sensitivity,
    /// A comparison of the counts with their source.
    Verification,
}

impl Route {
    /// Lists the routes of the read API.
    pub fn all() -> impl Iterator<Item = Route> {
        let of_kinds = Kind::all().flat_map(|kind| [Route::List(kind), Route::One(kind)]);
        let of_kinds =
            of_kinds.filter(|route| !matches!(route, Route::One(kind) if kind.names().is_empty()));
        let reports = [SloReport::Budget, SloReport::Sensitivity, SloReport::Verification];
        [
            Route::Status,
            Route::Overview,
            Route::Zones,
            Route::History,
            Route::Uptime,
            Route::Compliance,
            Route::ComplianceOfOne,
        ]
        .into_iter()
        .chain(reports.map(Route::Report))
        .chain(of_kinds)
    }

    /// Finds the route for the segments of a path: `word` is the first one after [`PREFIX`], and
    /// `names` are the others.
    pub fn find(word: &str, names: &[String]) -> Result<Route, ViewError> {
        let fits = |route: &Route| route.names().is_empty() == names.is_empty();
        if let Some(route) = Route::all().filter(fits).find(|route| route.word() == word) {
            return Ok(route);
        }
        if word == Route::History.word() {
            return Err(not_found(HISTORY_EXPECTED));
        }
        if Route::all().any(|route| matches!(route, Route::Report(_)) && route.word() == word) {
            return Err(slo_expected(word));
        }
        let kind = Kind::parse(word)?;
        Err(not_found(format!("{word} can only be read as a list: {PREFIX}{}", kind.word())))
    }

    /// The first segment of the path after [`PREFIX`].
    pub fn word(self) -> &'static str {
        match self {
            Route::Status => "status",
            Route::Overview => "overview",
            Route::Zones => "zones",
            Route::History => "history",
            Route::Uptime => "uptime",
            Route::Report(SloReport::Budget) => "budget",
            Route::Report(SloReport::Sensitivity) => "sensitivity",
            Route::Report(SloReport::Verification) => "verification",
            Route::Compliance | Route::ComplianceOfOne => "compliance",
            Route::List(kind) | Route::One(kind) => kind.word(),
        }
    }

    /// The parameters that the further segments of the path stand for.
    pub fn names(self) -> &'static [&'static str] {
        match self {
            Route::Status
            | Route::Overview
            | Route::Zones
            | Route::Uptime
            | Route::Compliance
            | Route::List(_) => &[],
            Route::Report(_) | Route::ComplianceOfOne => &["namespace", "slo"],
            Route::History => &["namespace", "probe"],
            Route::One(kind) => kind.names(),
        }
    }

    /// The route's line in the OpenAPI document.
    pub fn summary(self) -> String {
        match self {
            Route::Status => "Get the status of the cluster".to_owned(),
            Route::Overview => "Get a summary of the probes".to_owned(),
            Route::Zones => "Get how each check stands in each zone".to_owned(),
            Route::History => "Get the history of a probe".to_owned(),
            Route::Uptime => {
                "Get the uptime, the SLOs and the longest incidents of a month".to_owned()
            }
            Route::Report(SloReport::Budget) => "Get what spent the budget of an SLO".to_owned(),
            Route::Report(SloReport::Sensitivity) => "Get the outages that would page".to_owned(),
            Route::Report(SloReport::Verification) => "Recompute the counts of an SLO".to_owned(),
            Route::Compliance => "List the periods of SLOs, and their results".to_owned(),
            Route::ComplianceOfOne => "Get the periods of an SLO, and their results".to_owned(),
            Route::List(kind) => format!("List {}", kind.word()),
            Route::One(kind) => format!("Get one {}", kind.singular()),
        }
    }

    /// The schema of a successful answer.
    pub fn answer(self, schemas: &mut SchemaGenerator) -> Schema {
        let kind = match self {
            Route::Status => return schemas.subschema_for::<Answer<Status>>(),
            Route::Overview => return schemas.subschema_for::<Answer<Overview>>(),
            Route::Zones => return schemas.subschema_for::<Answer<ZoneTable>>(),
            Route::History => return schemas.subschema_for::<Answer<History>>(),
            Route::Uptime => return schemas.subschema_for::<Answer<MonthlyReport>>(),
            Route::Report(SloReport::Budget) => return list::<BudgetUse>(schemas),
            Route::Report(SloReport::Sensitivity) => return list::<Sensitivity>(schemas),
            Route::Report(SloReport::Verification) => return list::<Verification>(schemas),
            Route::Compliance | Route::ComplianceOfOne => return list::<Compliance>(schemas),
            Route::List(kind) | Route::One(kind) => kind,
        };
        let schema = match kind {
            Kind::Resources(ResourceKind::Probe) => list_or_one::<ProbePart, OneProbe<ProbePart>>,
            Kind::Resources(ResourceKind::Slo) => objects::<Slo>,
            Kind::Resources(ResourceKind::Maintenance) => objects::<Maintenance>,
            Kind::Resources(ResourceKind::Scenario) => objects::<Scenario>,
            Kind::Resources(_) => list_or_one::<Document, Document>,
            Kind::Probers => objects::<Prober>,
            Kind::Members => objects::<Member>,
            Kind::Alerts => objects::<Alert>,
            Kind::Episodes => objects::<Episode>,
            Kind::Incidents => objects::<Incident>,
            Kind::Drills => objects::<Drill>,
            Kind::Silences => objects::<Silence>,
            Kind::Undelivered => objects::<Undelivered>,
            Kind::GameDays => objects::<GameDay>,
            Kind::Faults => objects::<Fault>,
            Kind::Events => objects::<Event>,
            Kind::Audit => objects::<Audit>,
            Kind::Annotations => objects::<Annotation>,
            Kind::Tokens => objects::<Token>,
            Kind::Revocations => objects::<Revocation>,
            Kind::Grants => objects::<SecretGrant>,
        };
        schema(self, schemas)
    }
}

pub(crate) const HISTORY_EXPECTED: &str = "expected /api/v1/history/NAMESPACE/PROBE";

pub(crate) fn slo_expected(word: &str) -> ViewError {
    not_found(format!("expected {PREFIX}{word}/NAMESPACE/SLO"))
}

fn list<S: JsonSchema>(schemas: &mut SchemaGenerator) -> Schema {
    schemas.subschema_for::<Answer<List<S>>>()
}

fn objects<S: JsonSchema>(route: Route, schemas: &mut SchemaGenerator) -> Schema {
    list_or_one::<Object<S>, Object<S>>(route, schemas)
}

fn list_or_one<Item: JsonSchema, One: JsonSchema>(
    route: Route,
    schemas: &mut SchemaGenerator,
) -> Schema {
    match route.names() {
        [] => schemas.subschema_for::<Answer<Page<Item>>>(),
        _ => schemas.subschema_for::<Answer<One>>(),
    }
}
