//! Runs each GameDay and each Drill once, and writes its result into its status.
//!
//! The operator writes the phase `Starting` before it calls the coordinators, and never leaves a
//! final phase. So neither a repeated `kubectl apply` nor a restart starts a second run. A watch
//! only finds the unfinished objects: each look reads the object anew.

mod drill;
mod game_day;
mod orphans;
mod progress;
mod readiness;

use std::collections::HashMap;
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt, stream};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::DynamicObject;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Client, ResourceExt};
use probity_proto::text::shorten;
use probity_resources::manifests::{Experiment, ExperimentKind};
use probity_rpc::client::{Operator, cause};
use probity_rpc::v1::StartDrillRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::{Code, Status};

use crate::cluster::{LIST_RETRY, api_of, ask, is_deleted, write_status};
use crate::coordinators::is_final;
use crate::definitions::experiment_resource;
use crate::model::{Config, describe_problem};
use progress::{Case, Phase, Progress};
pub(crate) use readiness::Readiness;

const ABORT: &str = "probity.dev/abort";
const CONTINUE: &str = "probity.dev/continue";
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Time limit for the calls of one look.
const CALLS_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of objects that are looked at at the same time.
const LOOKS_MAX: usize = 16;
/// An older object does not start: its faults would surprise people.
const START_WITHIN: SignedDuration = SignedDuration::from_mins(2);

/// Runs until it is dropped.
pub(crate) async fn run(
    config: &Config,
    client: &Client,
    coordinators: Operator,
    readiness: watch::Receiver<Readiness>,
) {
    let orphans = orphans::abort_all(config, client, coordinators.clone());
    tokio::join!(orphans, follow(config, client, coordinators, readiness));
}

async fn follow(
    config: &Config,
    client: &Client,
    coordinators: Operator,
    readiness: watch::Receiver<Readiness>,
) {
    let watches = config.served().into_iter().flat_map(|namespace| {
        ExperimentKind::ALL.map(|kind| watch_kind(client, kind, namespace.as_deref()))
    });
    let mut changes = stream::select_all(watches);
    let mut open: HashMap<Option<String>, Open> = HashMap::new();
    let mut due = Instant::now();
    loop {
        tokio::select! {
            Some((kind, object)) = changes.next() => {
                if Progress::of(&object).is_some_and(|progress| !progress.phase.is_final()) {
                    let entry = open.entry(object.uid());
                    entry.or_insert(Open::new(config, kind, object, &coordinators));
                }
            }
            () = sleep_until(due) => {
                let looks = stream::iter(open.values_mut());
                looks.for_each_concurrent(LOOKS_MAX, |one| one.look(client, &readiness)).await;
                open.retain(|_, one| !one.is_done);
                due = Instant::now() + LOOK_EVERY;
            }
        }
    }
}

fn watch_kind(
    client: &Client,
    kind: ExperimentKind,
    namespace: Option<&str>,
) -> BoxStream<'static, (ExperimentKind, DynamicObject)> {
    let api = api_of(client, &experiment_resource(kind), namespace);
    let objects = watcher(api, watcher::Config::default()).applied_objects();
    let found = objects.filter_map(move |object| async move {
        if let Err(error) = &object {
            tracing::warn!(kind = kind.name(), %error, "could not watch Kubernetes");
            sleep(LIST_RETRY).await;
        }
        Some((kind, object.ok()?))
    });
    found.boxed()
}

/// An object that is not finished.
struct Open {
    kind: ExperimentKind,
    object: DynamicObject,
    owner: String,
    seen: Instant,
    coordinators: Operator,
    /// A status that Kubernetes has not taken yet.
    unwritten: Option<Progress>,
    /// Whether this process wrote `Starting`. The coordinators know a repeated request only if it
    /// comes from the same pod.
    is_starter: bool,
    is_done: bool,
}

impl Open {
    fn new(
        config: &Config,
        kind: ExperimentKind,
        object: DynamicObject,
        coordinators: &Operator,
    ) -> Open {
        Open {
            kind,
            owner: config.owner_of_run(&object.uid().unwrap_or_default()),
            object,
            seen: Instant::now(),
            coordinators: coordinators.clone(),
            unwritten: None,
            is_starter: false,
            is_done: false,
        }
    }

    async fn look(&mut self, client: &Client, readiness: &watch::Receiver<Readiness>) {
        if let Err(error) = self.update(client, readiness).await {
            tracing::warn!(object = self.object.name_any(), error, "could not follow an object");
        }
    }

    async fn update(
        &mut self,
        client: &Client,
        readiness: &watch::Receiver<Readiness>,
    ) -> Result<(), String> {
        let exists = self.read_again(client).await?;
        let Some(written) = Progress::of(&self.object).filter(|p| !p.phase.is_final()) else {
            self.is_done = true;
            return Ok(());
        };
        let mut abort = self.object.annotations().get(ABORT).map(|reason| shorten(reason, 200));
        if !exists {
            abort = Some("its object was deleted".to_owned());
        }
        let mut progress = self.unwritten.take().unwrap_or(written.clone());
        match self.kind.parse(&self.object.data) {
            _ if progress.phase.is_final() => {}
            Err(problems) => {
                let all = problems.iter().map(|p| describe_problem(&p.path, &p.message, &p.hint));
                progress.enter(Phase::NotStarted, Vec::from_iter(all).join("; "));
            }
            Ok(experiment) if written.phase == Phase::Pending => {
                self.admit(&experiment, &readiness.borrow(), abort, &mut progress);
            }
            Ok(experiment) => self.advance(experiment, abort, &mut progress).await,
        }
        if progress != written {
            self.unwritten = Some(progress.clone());
        }
        if exists && progress != written {
            let (kind, status) = (experiment_resource(self.kind), progress.to_status(&self.object));
            self.object = ask(write_status(client, &kind, &self.object, &status)).await?;
            self.unwritten = None;
            self.is_starter |= written.phase == Phase::Pending;
        }
        self.is_done = progress.phase.is_final();
        Ok(())
    }

    /// Returns whether the object still exists.
    async fn read_again(&mut self, client: &Client) -> Result<bool, String> {
        let namespace = self.object.namespace();
        let api = api_of(client, &experiment_resource(self.kind), namespace.as_deref());
        let name = self.object.name_any();
        match ask(async { Ok(api.get(&name).await) }).await? {
            Ok(object) if object.uid() == self.object.uid() => {
                self.object = object;
                Ok(true)
            }
            Ok(_) => Ok(false),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(false),
            Err(_) if is_deleted(client, namespace.as_deref()).await => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    }

    fn is_older_than(&self, age: SignedDuration) -> bool {
        let created = self.object.metadata.creation_timestamp.as_ref();
        created.is_none_or(|created| Timestamp::now().duration_since(created.0) > age)
    }

    fn admit(
        &self,
        experiment: &Experiment,
        readiness: &Readiness,
        abort: Option<String>,
        progress: &mut Progress,
    ) {
        let namespace = self.object.namespace().unwrap_or_default();
        if let Some(reason) = abort {
            progress.enter(Phase::Aborted, format!("before its start: {reason}"));
        } else if self.is_older_than(START_WITHIN) {
            let why =
                if progress.message.is_empty() { "no operator ran" } else { &progress.message };
            progress.enter(Phase::NotStarted, format!("gave up after {START_WITHIN:#}: {why}"));
        } else if let Some(why) = readiness.obstacle(&namespace, experiment, self.seen) {
            progress.enter(Phase::Pending, why);
        } else {
            progress.enter(Phase::Starting, "asking the coordinators");
        }
    }

    async fn advance(
        &mut self,
        experiment: Experiment,
        abort: Option<String>,
        progress: &mut Progress,
    ) {
        let is_starting = progress.phase == Phase::Starting;
        let is_late = self.is_older_than(START_WITHIN * 2);
        let metadata = &self.object.metadata;
        let mut case = Case {
            namespace: metadata.namespace.as_deref().unwrap_or_default(),
            uid: metadata.uid.as_deref().unwrap_or_default(),
            owner: &self.owner,
            abort: abort.map(|reason| format!("aborted with kubectl: {reason}")),
            gate: self.object.annotations().get(CONTINUE),
            progress,
        };
        if is_starting && is_late {
            case.abort.get_or_insert("its start was not confirmed in time".to_owned());
        }
        let calls = async {
            match experiment {
                Experiment::GameDay { scenario, parameters } => {
                    game_day::advance(&mut self.coordinators, &mut case, &scenario, &parameters)
                        .await
                }
                Experiment::Drill { .. } if is_starting && (is_late || !self.is_starter) => {
                    case.progress.enter(Phase::Inconclusive, "its start was not confirmed");
                    Ok(())
                }
                Experiment::Drill { probes, quick, deliver } => {
                    let options =
                        StartDrillRequest { probes, quick, deliver, ..Default::default() };
                    drill::advance(&mut self.coordinators, &mut case, options).await
                }
            }
        };
        let late = |_| Err(Status::deadline_exceeded("no response"));
        if let Err(status) = timeout(CALLS_TIMEOUT, calls).await.unwrap_or_else(late) {
            note_error(progress, &status);
        }
    }
}

/// A refused start is final: a halt that is lifted later must not let faults begin.
fn note_error(progress: &mut Progress, status: &Status) {
    let is_gone = status.code() == Code::NotFound;
    let is_refused = is_final(status) || status.code() == Code::AlreadyExists;
    if progress.phase == Phase::Starting && (is_gone || is_refused) {
        progress.enter(Phase::NotStarted, cause(status));
    } else if is_gone {
        progress.enter(Phase::Inconclusive, cause(status));
    } else {
        progress.enter(progress.phase, format!("cannot ask the coordinators: {}", cause(status)));
    }
}
