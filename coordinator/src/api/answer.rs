//! Handles requests to the read API: calls the function for the request's path, and turns the
//! result into JSON text.
//!
//! Most reads may take long, so they first wait for a permit (see `read_slots.rs`). A read of a
//! single object skips the wait, unless that object is a probe or a prober.

use std::sync::Arc;

use super::as_of::AsOf;
use super::error::ViewError;
use super::incremental::StateReader;
use super::page::{Content, PageSize};
use super::read_slots::{ReadSlots, Slot, WAITING_PER_CALLER_MAX};
use super::request::{ReadRequest, parse_request};
use super::scope::Scope;
use super::survey::Survey;
use super::{history, listing, lists, overview_json, totals};
use crate::node::ProposeError;

/// Maximum number of long API reads, such as lists, that this coordinator runs at once. Further
/// reads wait. Waiting callers are served in turn.
const READINGS: usize = 4;

static SLOTS: ReadSlots = ReadSlots::new(READINGS);

/// Waits for a permit to run a long API read, such as a list. Only a few long reads may run at
/// once.
pub(crate) async fn slot(scope: &Scope) -> Result<Slot, ViewError> {
    SLOTS.take(&scope.queue).await.ok_or_else(|| ViewError {
        code: "too_many_reads",
        message: format!(
            "{} has {WAITING_PER_CALLER_MAX} reads waiting at this coordinator, which is the \
             limit: send fewer at the same time",
            scope.who
        ),
    })
}

/// An answer as JSON text.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The JSON of the answer without `asOf`, so that two reads with the same result have equal
    /// bodies.
    pub(crate) body: String,
    pub(crate) as_of: AsOf,
}

impl Answer {
    fn of(content: Content, as_of: AsOf) -> Answer {
        let body = match content {
            Content::Page(page) => page.finish(),
            Content::Object(value) => value.to_string(),
        };
        Answer { body, as_of }
    }

    /// The whole JSON object, with `asOf`.
    pub(crate) fn json(&self) -> String {
        let rest = self.body.strip_prefix('{').unwrap_or(&self.body);
        let comma = if rest == "}" { "" } else { "," };
        format!("{{\"asOf\":{}{comma}{rest}", self.as_of.value)
    }
}

/// Builds the response for `/api/v1/status`. Reading all probes is slow, so this function reuses
/// `survey`, the result of an earlier read.
pub(crate) async fn status_with(
    node: &impl StateReader,
    scope: &Scope,
    survey: Survey,
) -> Result<Answer, ProposeError> {
    let (value, as_of) = totals::status(node, scope, std::future::ready(Ok(survey))).await?;
    Ok(Answer::of(Content::Object(value), as_of))
}

/// Answers a path such as `/api/v1/probes?namespace=shop`, limited to what `scope` may see. A list
/// ends at `whole`, unless the request asks for smaller pages.
pub(crate) async fn answer(
    node: &impl StateReader,
    path: &str,
    scope: &Scope,
    whole: PageSize,
) -> Result<Result<Answer, ViewError>, ProposeError> {
    let asked = match parse_request(path, scope, whole) {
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
    let object = |(value, as_of)| (Content::Object(value), as_of);
    let read = match asked {
        ReadRequest::Status => {
            Ok(object(totals::status(node, scope, totals::survey(node, scope)).await?))
        }
        ReadRequest::Probes(query) => listing::probes(node, Arc::new(query), None).await?,
        ReadRequest::Probe(query, namespace, name) => {
            listing::probes(node, Arc::new(query), Some((namespace, name))).await?
        }
        ReadRequest::History(of, period) => history::answer(node, of, period).await?.map(object),
        ReadRequest::Overview(words) => {
            Ok(object(overview_json::answer(node, scope, words).await?))
        }
        ReadRequest::Probers(query) => listing::probers(node, query).await?,
        ReadRequest::List(kind, query) => lists::list(node, kind, query).await?,
        ReadRequest::One(kind, path) => lists::read_one(node, kind, path).await?,
    };
    match read {
        Ok((content, as_of)) => node.run_blocking(move || Ok(Answer::of(content, as_of))).await,
        Err(e) => Ok(Err(e)),
    }
}
