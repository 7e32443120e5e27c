//! Aborts the game days and drills whose objects were deleted while no operator ran.
//!
//! Objects have no finalizers, so only the coordinators still know of these runs.

use std::collections::BTreeSet;
use std::time::Duration;

use kube::api::ListParams;
use kube::{Client, ResourceExt};
use probity_api::{Drill, GameDay, Object};
use probity_resources::manifests::ExperimentKind;
use probity_rpc::client::{Operator, cause, request_id};
use probity_rpc::v1::{AbortDrillRequest, AbortGameDayRequest};
use tokio::time::{sleep, timeout};
use tonic::Status;

use crate::cluster::{api_of, ask, is_deleted};
use crate::coordinators::read_pages;
use crate::definitions::experiment_resource;
use crate::model::Config;

const SWEEP_EVERY: Duration = Duration::from_secs(30);

/// An unfinished run that an operator has started.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Run {
    namespace: String,
    owner: String,
    id: Id,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Id {
    GameDay(String),
    Drill(u64),
}

/// Ends when none of this operator's runs goes on: it follows later ones from their start.
pub(super) async fn abort_all(config: &Config, client: &Client, mut coordinators: Operator) {
    loop {
        let swept = timeout(SWEEP_EVERY, sweep(config, client, &mut coordinators)).await;
        match swept.unwrap_or_else(|late| Err(late.to_string())) {
            Ok(0) => return,
            Ok(_) => {}
            Err(error) => tracing::warn!(error, "could not look for the runs of deleted objects"),
        }
        sleep(SWEEP_EVERY).await;
    }
}

/// Returns the number of this operator's runs.
async fn sweep(
    config: &Config,
    client: &Client,
    coordinators: &mut Operator,
) -> Result<usize, String> {
    let mut count = 0;
    for namespace in config.served() {
        for run in unfinished(coordinators, namespace).await.map_err(|status| cause(&status))? {
            let Some(uid) = run.owner.strip_prefix(&config.owner_of_run("")) else { continue };
            count += 1;
            if !has_object(client, &run, uid).await? {
                abort(coordinators, run).await.map_err(|status| cause(&status))?;
            }
        }
    }
    Ok(count)
}

async fn unfinished(
    client: &mut Operator,
    namespace: Option<String>,
) -> Result<BTreeSet<Run>, Status> {
    let filter = namespace.map(|name| format!("namespace={name}")).unwrap_or_default();
    let days: Vec<Object<GameDay>> = read_pages(client, &format!("gamedays?{filter}")).await?;
    let drills: Vec<Object<Drill>> = read_pages(client, &format!("drills?{filter}")).await?;
    let days = days.into_iter().filter_map(|Object { metadata, status, .. }| {
        let owner = status.plan.owner.filter(|_| status.result.is_none())?;
        Some(Run { namespace: metadata.namespace, owner, id: Id::GameDay(metadata.name) })
    });
    let drills = drills.into_iter().filter_map(|Object { metadata, status, .. }| {
        let owner = status.owner.filter(|_| status.result.is_none())?;
        Some(Run { namespace: metadata.namespace, owner, id: Id::Drill(status.number) })
    });
    Ok(days.chain(drills).collect())
}

async fn has_object(client: &Client, run: &Run, uid: &str) -> Result<bool, String> {
    let kind = match run.id {
        Id::GameDay(_) => ExperimentKind::GameDay,
        Id::Drill(_) => ExperimentKind::Drill,
    };
    let api = api_of(client, &experiment_resource(kind), Some(&run.namespace));
    match ask(api.list_metadata(&ListParams::default())).await {
        Ok(all) => Ok(all.iter().any(|object| object.uid().as_deref() == Some(uid))),
        Err(_) if is_deleted(client, Some(&run.namespace)).await => Ok(false),
        Err(error) => Err(error),
    }
}

async fn abort(client: &mut Operator, Run { namespace, id, .. }: Run) -> Result<(), Status> {
    let request_id = request_id();
    match id {
        Id::GameDay(name) => {
            let reason = "its object was deleted while no operator ran".to_owned();
            let request = AbortGameDayRequest { request_id, namespace, name, reason };
            client.call(async |mut c| c.abort_game_day(request.clone()).await).await.map(drop)
        }
        Id::Drill(number) => {
            let request = AbortDrillRequest { request_id, namespace, probes: Vec::new(), number };
            client.call(async |mut c| c.abort_drill(request.clone()).await).await.map(drop)
        }
    }
}
