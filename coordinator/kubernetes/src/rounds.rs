//! The operator's loop. A round reads the coordinators, plans changes, and writes the statuses.
//!
//! Changes are carried out beside the rounds, one plan for each namespace at a time. So a slow
//! change does not let any status grow old.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use probity_rpc::client::Operator;
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::cluster::{self, Objects};
use crate::conditions::Finding;
use crate::coordinators;
use crate::errands::{self, Errand};
use crate::experiments::{self, Readiness};
use crate::health_checks::{self, LatestRound, RoundOutcome};
use crate::model::{Config, Failure, Key, Stored};
use crate::plan::{self, Plan};
use crate::status::{self, Evidence};

/// The longest pause between two rounds.
const REFRESH: Duration = Duration::from_secs(5);
/// The pause after a change, in which the other objects of the same `kubectl apply` arrive.
const SETTLE: Duration = Duration::from_millis(500);
/// When a refused plan is tried again although its namespace is unchanged.
const RETRY: Duration = Duration::from_secs(60);
/// The number of namespaces that are changed at the same time.
const PLANS_MAX: usize = 4;
/// How often [`mark_all`] reads all objects, and writes those that are left.
const PASSES_MAX: usize = 10;

/// A plan that was carried out.
struct Attempt {
    plan: Plan,
    failures: HashMap<Key, Failure>,
    at: Instant,
}

/// The queues of these messages hold at most one for each namespace.
type Job = (String, Plan, Operator);
type Done = (String, Result<Attempt, String>);
/// The queues of these hold at most one for each object.
type Asked = (Key, Errand, Operator);
type Answered = (Key, Option<Finding>);

/// Runs the operator until `stop` is cancelled. Fails only if it has no settings for Kubernetes.
pub async fn run(
    config: &Config,
    coordinators: Operator,
    health_listener: Option<TcpListener>,
    stop: &CancellationToken,
) -> Result<(), String> {
    let client = cluster::connect().await?;
    tracing::info!(name = config.name, "operator started");
    let ((jobs, queued), (done, results)) = (unbounded_channel(), unbounded_channel());
    let (errands, asked) = unbounded_channel();
    let (answered, answers) = unbounded_channel();
    let (readiness, ready) = watch::channel(Readiness::default());
    let (latest_round, latest) = watch::channel(LatestRound::new(RoundOutcome::Starting));
    if let Some(listener) = health_listener {
        tokio::spawn(health_checks::serve(listener, latest, stop.clone()));
    }
    let mut rounds = Rounds {
        config,
        client: &client,
        coordinators: coordinators.clone(),
        jobs,
        errands,
        asking: HashSet::new(),
        readiness,
        latest_round,
        objects: Objects::default(),
        busy: HashSet::new(),
        attempts: HashMap::new(),
        outage: None,
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = rounds.repeat(results, answers) => {}
        () = run_errands(asked, &answered) => {}
        () = Box::pin(experiments::run(config, &client, coordinators, ready)) => {}
        () = work(&client, queued, &done) => {}
    }
    report(config, &client, &mut rounds.objects, |_| Evidence::Stopping).await;
    tracing::info!(name = config.name, "operator stopped");
    Ok(())
}

/// Writes the statuses of a stopped operator, for one that could not do so itself.
pub async fn mark_stopped(config: &Config) -> Result<(), String> {
    mark_all(config, Evidence::Stopping).await
}

/// Writes the statuses of an operator that cannot begin its rounds.
pub async fn mark_unreachable(config: &Config, why: &str) -> Result<(), String> {
    mark_all(config, Evidence::Unreachable(why)).await
}

async fn mark_all(config: &Config, evidence: Evidence<'_>) -> Result<(), String> {
    let client = cluster::connect().await?;
    for _ in 0..PASSES_MAX {
        let mut objects = Objects::list(&client, config).await?;
        if report(config, &client, &mut objects, |_| evidence).await == 0 {
            tracing::info!(objects = objects.all.len(), "set the statuses to unknown");
            return Ok(());
        }
    }
    Err("some statuses could not be written, or a running operator changed them back".to_owned())
}

async fn work(client: &Client, mut jobs: UnboundedReceiver<Job>, done: &UnboundedSender<Done>) {
    let run_job = |(namespace, plan, mut operator): Job| async move {
        let attempt = async {
            cluster::confirm(client, &plan.deletes).await?;
            let failures = coordinators::carry_out(&mut operator, &plan).await?;
            Ok(Attempt { plan, failures, at: Instant::now() })
        };
        let _ = done.send((namespace, attempt.await));
    };
    stream::poll_fn(|context| jobs.poll_recv(context))
        .for_each_concurrent(PLANS_MAX, run_job)
        .await;
}

async fn run_errands(mut asked: UnboundedReceiver<Asked>, answered: &UnboundedSender<Answered>) {
    let run = |(key, errand, mut operator): Asked| async move {
        let _ = answered.send((key.clone(), errands::run(&mut operator, key, errand).await));
    };
    stream::poll_fn(|context| asked.poll_recv(context)).for_each_concurrent(PLANS_MAX, run).await;
}

/// Writes the statuses that are out of date, and returns how many there were.
async fn report<'e>(
    config: &Config,
    client: &Client,
    objects: &mut Objects,
    evidence: impl Fn(&Key) -> Evidence<'e>,
) -> usize {
    let now = Timestamp::now();
    let updates = objects.all.iter().filter_map(|(key, wanted)| {
        Some((key.clone(), status::update(config, key, wanted, evidence(key), now)?))
    });
    let updates: Vec<_> = updates.collect();
    let count = updates.len();
    objects.write(client, config, updates).await;
    count
}

struct Rounds<'a> {
    config: &'a Config,
    client: &'a Client,
    coordinators: Operator,
    jobs: UnboundedSender<Job>,
    errands: UnboundedSender<Asked>,
    /// The objects whose errand is under way.
    asking: HashSet<Key>,
    readiness: watch::Sender<Readiness>,
    latest_round: watch::Sender<LatestRound>,
    objects: Objects,
    /// The namespaces whose plan is being carried out.
    busy: HashSet<String>,
    /// The last attempt of each namespace that still has differences.
    attempts: HashMap<String, Attempt>,
    /// Why the coordinators cannot be read, and when that was found. The text is kept for a while,
    /// because each new text rewrites all statuses.
    outage: Option<(String, Instant)>,
}

impl Rounds<'_> {
    async fn repeat(
        &mut self,
        mut results: UnboundedReceiver<Done>,
        mut answers: UnboundedReceiver<Answered>,
    ) {
        let mut changes = cluster::watch(self.client, self.config);
        let mut due = Instant::now() + REFRESH;
        loop {
            let is_news = tokio::select! {
                Some(change) = changes.next() => self.objects.record(self.config, change),
                Some(done) = results.recv() => self.finish(done),
                Some(answer) = answers.recv() => self.finish_errand(answer),
                () = sleep_until(due) => {
                    let began = Instant::now();
                    let outcome = self.round().await;
                    self.latest_round.send_replace(LatestRound::new(outcome));
                    self.readiness.send_replace(Readiness::of(&self.objects.all, began));
                    due = Instant::now() + REFRESH;
                    false
                }
            };
            if is_news {
                due = due.min(Instant::now() + SETTLE);
            }
        }
    }

    /// Records the end of a plan, and returns whether it was carried out.
    fn finish(&mut self, (namespace, result): Done) -> bool {
        self.busy.remove(&namespace);
        match result {
            Ok(attempt) => {
                self.attempts.insert(namespace, attempt);
                true
            }
            Err(error) => {
                tracing::warn!(namespace, error, "could not change resources; trying again");
                false
            }
        }
    }

    /// Records the end of an errand, and returns whether a status must show it.
    fn finish_errand(&mut self, (key, tested): Answered) -> bool {
        self.asking.remove(&key);
        let Some(wanted) = self.objects.all.get_mut(&key) else { return false };
        wanted.tested = tested;
        wanted.tested.is_some()
    }

    fn begin_errands(&mut self, stored: &HashMap<Key, Stored>) {
        for (key, wanted) in &self.objects.all {
            if let Some(errand) = stored.get(key).and_then(|s| errands::find(key, wanted, s))
                && self.asking.insert(key.clone())
            {
                let _ = self.errands.send((key.clone(), errand, self.coordinators.clone()));
            }
        }
    }

    async fn round(&mut self) -> RoundOutcome {
        let Rounds { config, client, objects, attempts, outage, .. } = self;
        let stored = match coordinators::read_all(&mut self.coordinators, config).await {
            Ok(stored) => stored,
            Err(error) => {
                outage.take_if(|(_, since)| since.elapsed() >= RETRY);
                let (why, _) = &*outage.get_or_insert_with(|| {
                    tracing::warn!(error, "could not read from the coordinators");
                    (error, Instant::now())
                });
                report(config, client, objects, |_| Evidence::Unreachable(why)).await;
                return RoundOutcome::NoCoordinators;
            }
        };
        if outage.take().is_some() {
            tracing::info!("reached the coordinators again");
        }
        let plans = plan::plans(config, &objects.all, &stored, |key| objects.is_listed(key));
        attempts.retain(|namespace, _| plans.contains_key(namespace));
        for (namespace, plan) in &plans {
            let is_repeat = |last: &Attempt| last.plan == *plan && last.at.elapsed() < RETRY;
            if !attempts.get(namespace).is_some_and(is_repeat)
                && self.busy.insert(namespace.clone())
            {
                let _ =
                    self.jobs.send((namespace.clone(), plan.clone(), self.coordinators.clone()));
            }
        }
        let attempts = &*attempts;
        let waiting = plan::waiting_renames(config, &objects.all, &stored);
        let evidence = |key: &Key| {
            // A failure belongs to the version that was tried.
            let is_same =
                |last: &&Attempt| last.plan.puts.get(key) == plans[&key.namespace].puts.get(key);
            let last = attempts.get(&key.namespace).filter(is_same);
            Evidence::Read {
                stored: stored.get(key),
                failure: waiting.get(key).or(last.and_then(|l| l.failures.get(key))),
            }
        };
        report(config, client, objects, evidence).await;
        self.begin_errands(&stored);
        // A watch does not notice that the API server has stopped responding.
        if self.objects.has_any_list() && cluster::confirm(self.client, &[]).await.is_ok() {
            RoundOutcome::Complete
        } else {
            RoundOutcome::NoKubernetes
        }
    }
}
