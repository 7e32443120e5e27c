//! Fetches the recording of a failed journey from its prober. The leader passes it on, and stores
//! nothing. An alert does not say which prober made its run, so the leader asks several.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use probity_core::{State, assign, checks};
use probity_proto::runner;
use probity_proto::v1::trial_result::Outcome;
use probity_proto::v1::*;
use probity_server::keyed_limit::KeyedLimit;
use tokio::task::JoinSet;
use tonic::{Request, Status};

use crate::grpc::service::OperatorService;

/// Limits the probers that are asked.
const PROBERS_MAX: usize = 256;
/// Limits the names in a request, which each prober gets.
const NAMES_BYTES_MAX: usize = 1_024;
/// Limits the recordings in memory, of up to 4 MiB each: in all, and for one caller.
static FETCHING: LazyLock<Arc<KeyedLimit<String>>> = LazyLock::new(|| KeyedLimit::new(16, 4));

impl OperatorService {
    pub(crate) async fn fetch_recording(
        &self,
        request: Request<RecordingRequest>,
    ) -> Result<Recording, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let asked = request.into_inner();
        if asked.probe.len() + asked.run.len() > NAMES_BYTES_MAX {
            return Err(Status::invalid_argument("expected the name of a probe, and a trace id"));
        }
        let _permit = FETCHING.take(admitted.caller.name.clone()).map_err(|_| {
            Status::failed_precondition("too many recordings are being fetched: try again")
        })?;
        let order = TrialOrder { recording: Some(asked.clone()), ..TrialOrder::default() };
        let probers = self.node.query(move |state, _| probers(state, &asked)).await?;
        let ask = |prober: &String| self.node.shared.fleet.trials.ask(prober, order.clone());
        let mut answers: JoinSet<_> = probers.iter().map(ask).collect();
        while let Some(answer) = answers.join_next().await {
            if let Ok(Outcome::Recording(recording)) = answer {
                return Ok(recording);
            }
        }
        Err(Status::not_found(
            "no connected prober has a recording of this run: the prober that made it is away, \
             could not write it, or has deleted it after 7 days or for room",
        ))
    }
}

/// The living probers that have a runner, with those of the probe first.
fn probers(state: &State, asked: &RecordingRequest) -> Vec<String> {
    let checks = checks::records_of_probe(state, &asked.namespace, &asked.probe);
    let assigned = checks.flat_map(|check| assign::of_check(state, &check.check));
    let assigned: BTreeSet<&String> = assigned.map(|a| &a.prober).collect();
    let has_runner =
        |p: &&ProberRecord| p.alive && p.capabilities.iter().any(|c| c.name == runner::CAPABILITY);
    let mut all: Vec<_> = state.probers.iter().filter(has_runner).map(|p| p.name.clone()).collect();
    all.sort_by_key(|name| !assigned.contains(name));
    all.truncate(PROBERS_MAX);
    all
}
