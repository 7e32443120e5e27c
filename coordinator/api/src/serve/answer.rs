//! Handles requests to the read API: calls the function for the request's path, and returns the
//! result as JSON text, or as typed objects for a web page.
//!
//! Most reads may take long, so they first wait for a permit (see `read_slots.rs`). A read of a
//! single object skips the wait, unless that object is a probe or a prober.

use std::sync::Arc;

use probity_api::{self as wire, AsOf, ErrorCode};
use probity_coordinator_node::ProposeError;

use super::request::{ReadRequest, parse_request};
use super::{listing, lists};
use crate::overview::zone_table;
use crate::overview::{response, totals};
use crate::read::error::ViewError;
use crate::read::incremental::StateReader;
use crate::read::item::Item;
use crate::read::page::{Content, Form, PageSize, to_json};
use crate::read::read_slots::{ReadSlots, Slot, WAITING_PER_CALLER_MAX};
use crate::read::scope::Scope;
use crate::slo::verify::source::MetricSources;
use crate::uptime::history;
use crate::{monthly, slo};

/// Maximum number of long API reads, such as lists, that this coordinator runs at once. Further
/// reads wait. Waiting callers are served in turn.
const READINGS: usize = 4;

static SLOTS: ReadSlots = ReadSlots::new(READINGS);

/// Waits for a permit to run a long API read, such as a list. Only a few long reads may run at
/// once.
pub async fn slot(scope: &Scope) -> Result<Slot, ViewError> {
    SLOTS.take(&scope.queue).await.ok_or_else(|| ViewError {
        code: ErrorCode::TooManyReads,
        message: format!(
            "{} has {WAITING_PER_CALLER_MAX} reads waiting at this coordinator, which is the \
             limit: send fewer at the same time",
            scope.who
        ),
    })
}

/// An answer as JSON text.
#[derive(Debug)]
pub struct Answer {
    /// The JSON of the answer without `asOf`, so that two reads with the same result have equal
    /// bodies.
    pub body: String,
    /// How recent the state was.
    pub as_of: AsOf,
}

impl Answer {
    /// The whole JSON object: a [`wire::Answer`].
    pub fn json(&self) -> String {
        let rest = self.body.strip_prefix('{').unwrap_or(&self.body);
        format!("{{\"asOf\":{},{rest}", to_json(&self.as_of))
    }
}

/// Answers a path such as `/api/v1/probes?namespace=shop`, limited to what `scope` may see. A list
/// ends at `whole`, unless the request asks for smaller pages. A verification also asks the
/// `host`.
pub(crate) async fn answer(
    node: &impl StateReader,
    host: Option<&dyn MetricSources>,
    path: &str,
    scope: &Scope,
    whole: PageSize,
) -> Result<Result<Answer, ViewError>, ProposeError> {
    let finish = |content: Content, as_of| Answer { body: content.json(), as_of };
    read(node, host, parse_request(path, scope, whole, Form::Json), scope, finish).await
}

/// Like [`answer`], but returns the objects at `path` themselves: a small page of a list, or a page
/// with the one object that the path names.
pub(crate) async fn objects(
    node: &impl StateReader,
    path: &str,
    scope: &Scope,
) -> Result<Result<wire::Page<Item>, ViewError>, ProposeError> {
    let asked = parse_request(path, scope, PageSize::SMALL, Form::Typed);
    read(node, None, asked, scope, |content, _| content.objects()).await
}

async fn read<T: Send + 'static>(
    node: &impl StateReader,
    host: Option<&dyn MetricSources>,
    asked: Result<ReadRequest, ViewError>,
    scope: &Scope,
    finish: fn(Content, AsOf) -> T,
) -> Result<Result<T, ViewError>, ProposeError> {
    let asked = match asked {
        Ok(asked) => asked,
        Err(e) => return Ok(Err(e)),
    };
    // A read of one object is short, so it does not wait for a slot.
    let _slot = match asked {
        ReadRequest::One(..) => None,
        _ => match slot(scope).await {
            Ok(slot) => Some(slot),
            Err(refused) => return Ok(Err(refused)),
        },
    };
    let read = match asked {
        ReadRequest::Status => {
            let status = totals::status(node, scope, totals::survey(node, scope)).await?;
            Ok((Content::Status(Box::new(status.body)), status.as_of))
        }
        ReadRequest::Probes(query) => listing::probes(node, Arc::new(query), None).await?,
        ReadRequest::Probe(query, namespace, name) => {
            listing::probes(node, Arc::new(query), Some((namespace, name))).await?
        }
        ReadRequest::History(of, period) => {
            let found = history::answer(node, of, period).await?;
            found.map(|history| (Content::History(Box::new(history.body)), history.as_of))
        }
        ReadRequest::Uptime(query) => {
            let found = monthly::read(node, scope, query).await?;
            found.map(|report| (Content::Json(to_json(&report.body)), report.as_of))
        }
        ReadRequest::Report(report, namespace, name) => {
            let sources = host.map(|host| host as &dyn MetricSources);
            slo::report(node, scope, sources, report, namespace, name).await?
        }
        ReadRequest::Compliance(asked) => match slo::compliance::list(node, scope, asked).await? {
            Ok(wire::Answer { as_of, body }) => {
                Ok((node.run_blocking(move || Content::Json(to_json(&body))).await?, as_of))
            }
            Err(refused) => Err(refused),
        },
        ReadRequest::Overview(words) => {
            let overview = response::answer(node, scope, words).await?;
            Ok((Content::Overview(overview.body), overview.as_of))
        }
        ReadRequest::Zones(query) => {
            let table = zone_table::read(node, scope, query).await?;
            Ok((Content::Json(to_json(&table.body)), table.as_of))
        }
        ReadRequest::Probers(query) => listing::probers(node, query).await?,
        ReadRequest::List(kind, query) => lists::list(node, kind, query).await?,
        ReadRequest::One(kind, path) => lists::read_one(node, kind, path, scope.clone()).await?,
    };
    match read {
        Ok((content, as_of)) => node.run_blocking(move || Ok(finish(content, as_of))).await,
        Err(e) => Ok(Err(e)),
    }
}
