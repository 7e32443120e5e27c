//! The answers about SLOs: their status, and the reports that are read by name.
//!
//! A report has one item for each objective. Each objective is read in a step of its own, so that
//! an SLO with many objectives does not hold up the replica's thread.

mod budget;
mod causes;
pub mod compliance;
pub(crate) mod events;
mod freshness;
pub mod spending;
pub mod status;
pub(crate) mod verify;

use std::time::Duration;

use probity_api::{self as wire, AsOf, Page, Sensitivity};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::State;
use tokio::time::Instant;

use crate::fleet::as_of::as_of;
use crate::read::error::ViewError;
use crate::read::incremental::StateReader;
use crate::read::page::{Content, to_json};
use crate::read::routes::SloReport;
use crate::read::scope::Scope;
use verify::source::MetricSources;

/// How long a verification reads sources. An HTTP request ends after 10 s.
const VERIFY_FOR: Duration = Duration::from_secs(8);

/// Reads a report about an SLO, or about one objective. The caller checks the access rights.
pub(crate) async fn report(
    node: &impl StateReader,
    scope: &Scope,
    sources: Option<&dyn MetricSources>,
    report: SloReport,
    namespace: String,
    name: String,
) -> Result<Result<(Content, AsOf), ViewError>, ProposeError> {
    let (of, missing) = (namespace.clone(), status::no_slo(&namespace, &name));
    let look = move |state: &State, live: &Live<'_>| {
        // Groups share their rules and their source, so only their budgets are listed.
        let is_listed = |objective: &String| {
            matches!(report, SloReport::Budget)
                || *objective == name
                || probity_core::slo::split_group(objective).is_none()
        };
        let names =
            status::objectives(state, &of, &name).map(|(r, _)| r.name.clone()).filter(is_listed);
        (names.collect::<Vec<_>>(), as_of(state, live))
    };
    let (names, as_of) = node.read_state("api::slos::objectives", look).await?;
    if names.is_empty() {
        return Ok(Err(missing));
    }
    let json = match report {
        SloReport::Budget => budgets(node, scope, &namespace, &names).await?,
        SloReport::Sensitivity => sensitivities(node, &namespace, &names).await?,
        SloReport::Verification => {
            let (mut items, deadline) = (Vec::new(), Instant::now() + VERIFY_FOR);
            for name in &names {
                let found =
                    verify::objective(node, sources, [namespace.clone(), name.clone()], deadline)
                        .await?;
                items.extend(found.map(|found| status::object(&namespace, name, found)));
            }
            to_json(&Page { items, next: None })
        }
    };
    Ok(Ok((Content::Json(json), as_of)))
}

/// Reads the budget of each objective in `names`, and returns their list as JSON.
async fn budgets(
    node: &impl StateReader,
    scope: &Scope,
    namespace: &str,
    names: &[String],
) -> Result<String, ProposeError> {
    let mut all = Vec::new();
    for name in names {
        let (namespace, name) = (namespace.to_owned(), name.clone());
        let causes = causes::read(node, scope.clone(), namespace.clone(), name.clone()).await?;
        let look = move |state: &State, live: &Live<'_>| {
            let found = budget::read(state, &namespace, &name, causes, live.now_us)?;
            Some((namespace, name, found))
        };
        all.extend(node.read_state("api::slos::report", look).await?);
    }
    node.run_blocking(move || {
        let items = all
            .into_iter()
            .map(|(of, name, found)| status::object(&of, &name, budget::divide(found)));
        to_json(&Page { items: items.collect(), next: None })
    })
    .await
}

/// Like [`budgets`], for the sensitivity.
async fn sensitivities(
    node: &impl StateReader,
    namespace: &str,
    names: &[String],
) -> Result<String, ProposeError> {
    let mut items = Vec::new();
    for name in names {
        let (namespace, name) = (namespace.to_owned(), name.clone());
        let look = move |state: &State, _: &Live<'_>| {
            Some(status::object(&namespace, &name, sensitivity(state, &namespace, &name)?))
        };
        items.extend(node.read_state("api::slos::report", look).await?);
    }
    node.run_blocking(move || to_json(&Page { items, next: None })).await
}

/// A composite has no item of its own. Its rules are applied to each of its objectives.
fn sensitivity(state: &State, namespace: &str, name: &str) -> Option<Sensitivity> {
    let own = status::of(state, namespace, name).filter(|s| s.unit != wire::SloUnit::Composite)?;
    let composite = status::composite_of(state, namespace, name);
    let composite = composite.and_then(|(r, _)| status::of(state, namespace, &r.name));
    Some(Sensitivity::of(&own, composite.as_ref().unwrap_or(&own)))
}
