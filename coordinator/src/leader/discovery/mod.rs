//! Discovers targets while this member leads: queries the source of each probe in turn, and
//! proposes the result if it differs from the state.
//!
//! The apply step decides which of the found targets are used ([`probity_core::discovery`]). This
//! module limits the number of concurrent queries, their duration, and the size of the answers.

mod dns;
mod file;
mod http;
#[cfg(any(feature = "kubernetes", feature = "fuzz"))]
#[cfg_attr(not(feature = "kubernetes"), allow(dead_code, reason = "only its parser is fuzzed"))]
mod kubernetes;
mod sources;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::look_timer::LookTimer;
use probity_coordinator_node::{Live, Node};
use probity_core::State;
use probity_error::Error;
use probity_otel::work::{WORK, fail};
use probity_proto::v1::command::Op;
use probity_proto::v1::discovery::Source;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_resources::discovery::{Inventory, targets_of};
use probity_rpc::address::AddressPolicy;
use probity_rpc::redact::Redactor;
pub(crate) use sources::Sources;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, Span, info_span, instrument};

use crate::egress::{Policy, attempt};
use crate::secrets::Secrets;

/// Maximum number of sources that are queried at the same time.
const ASKED_MAX: usize = 16;
/// Time limit for discovering the targets of one probe. If that takes several requests or DNS
/// lookups, they share this limit.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How often the leader checks which sources are due for a query.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How often the leader looks for targets from Kubernetes that have begun to fail.
const FAILURES_EVERY: Duration = Duration::from_secs(2);
/// Length limit for the error or note from querying a source. People read these texts, and errors
/// are also logged.
const ERROR_CHARS_MAX: usize = 512;

async fn query_source(
    sources: &Sources,
    source: &Source,
    #[cfg_attr(not(feature = "kubernetes"), allow(unused_variables))] spec: &ProbeSpec,
    refresh: Duration,
) -> Result<Inventory, Error> {
    match source {
        Source::Http(http) => http::query(sources, http, refresh).await,
        Source::File(file) => file::query(sources, file).await,
        Source::DnsSrv(srv) => dns::query(sources.policy, srv, TIMEOUT).await,
        #[cfg(feature = "kubernetes")]
        Source::Kubernetes(kubernetes) => kubernetes::query(sources, kubernetes, spec).await,
        #[cfg(not(feature = "kubernetes"))]
        Source::Kubernetes(_) => Err(NO_KUBERNETES.into()),
        Source::Mesh(_) => Err("the links of a mesh exist only in a cluster".into()),
    }
}

/// The error for a probe that discovers targets in Kubernetes, if this build lacks the `kubernetes`
/// feature.
#[cfg(not(feature = "kubernetes"))]
pub(crate) const NO_KUBERNETES: &str =
    "this build has no discovery in Kubernetes (cargo feature kubernetes)";

/// A probe whose targets are discovered.
#[derive(Debug, Clone)]
struct Job {
    namespace: String,
    probe: String,
    generation: u64,
    spec: Arc<ProbeSpec>,
}

#[derive(Debug)]
struct Planned {
    job: Job,
    due: Instant,
    /// When the newest failure of a target began, at the last look.
    failed_at_us: i64,
    /// The id of the task that is currently discovering the targets of this job's probe, if any.
    asked: Option<tokio::task::Id>,
}

/// Discovers targets while this member leads.
pub(crate) async fn run(node: Node, sources: Sources, stop: CancellationToken) {
    let mut timer = LookTimer::new(&node, LOOK_EVERY);
    let mut planned: BTreeMap<(String, String), Planned> = BTreeMap::new();
    let mut seen_revision = None;
    let mut failures_due = Instant::now();
    let mut asked: JoinSet<()> = JoinSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            Some(done) = asked.join_next_with_id() => {
                let id = done.map_or_else(|e| e.id(), |(id, ())| id);
                planned.values_mut().filter(|p| p.asked == Some(id)).for_each(|p| p.asked = None);
            }
            () = timer.wait(!planned.is_empty()) => {}
        }
        if !node.leadership.borrow().leading {
            (planned, seen_revision) = (BTreeMap::new(), None);
            continue;
        }
        // Read the revision first, so that a change while the jobs are read causes another read.
        let Ok(revision) = node.query(|state, _| state.meta().resource_revision).await else {
            continue;
        };
        if seen_revision != Some(revision) {
            let Ok(jobs) = api::fold(&node, |state| &state.resources, Vec::new(), add_job).await
            else {
                continue;
            };
            seen_revision = Some(revision);
            plan(&mut planned, jobs);
        }
        let now = Instant::now();
        if now >= failures_due {
            failures_due = now + FAILURES_EVERY;
            hasten_after_failures(&node, &mut planned, now).await;
        }
        let room = ASKED_MAX.saturating_sub(asked.len());
        for p in due_in_turn(&mut planned, now).into_iter().take(room) {
            let refresh =
                Duration::from_micros(p.job.spec.discovery.as_ref().map_or(0, |d| d.refresh_us));
            p.due = now + refresh.max(Duration::from_secs(1));
            let (node, sources, job) = (node.clone(), sources.of(&p.job.namespace), p.job.clone());
            p.asked = Some(
                asked.spawn(async move { run_job(&node, &sources, &job, refresh).await }).id(),
            );
        }
    }
}

/// Asks Kubernetes at once when one of its targets begins to fail. Otherwise a deleted Service
/// could page before the next refresh.
async fn hasten_after_failures(
    node: &Node,
    planned: &mut BTreeMap<(String, String), Planned>,
    now: Instant,
) {
    for p in planned.values_mut() {
        let source = p.job.spec.discovery.as_ref().and_then(|d| d.source.as_ref());
        if !matches!(source, Some(Source::Kubernetes(_))) {
            continue;
        }
        let checks = probity_proto::key::prefix(&[&p.job.namespace, &p.job.probe]);
        let newest = move |state: &State, _: &Live<'_>| {
            state.voters.prefix(&checks).map(|vote| vote.failing_since_us).max()
        };
        if let Ok(Some(at_us)) = node.query(newest).await
            && at_us > p.failed_at_us
        {
            p.failed_at_us = at_us;
            p.due = p.due.min(now);
        }
    }
}

/// Returns the due sources, in the order in which to query them. The namespace with the fewest
/// running queries goes first, so sources that hang delay only their own namespace. Within a
/// namespace, the source that has waited longest goes first.
fn due_in_turn(
    planned: &mut BTreeMap<(String, String), Planned>,
    now: Instant,
) -> Vec<&mut Planned> {
    let mut queries: BTreeMap<String, usize> = BTreeMap::new();
    for p in planned.values().filter(|p| p.asked.is_some()) {
        *queries.entry(p.job.namespace.clone()).or_default() += 1;
    }
    let mut due: Vec<&mut Planned> =
        planned.values_mut().filter(|p| p.due <= now && p.asked.is_none()).collect();
    due.sort_by_key(|p| p.due);
    let mut turns: Vec<(usize, &mut Planned)> = due
        .into_iter()
        .map(|p| {
            let of_namespace = queries.entry(p.job.namespace.clone()).or_default();
            *of_namespace += 1;
            (*of_namespace, p)
        })
        .collect();
    turns.sort_by_key(|(turn, _)| *turn);
    turns.into_iter().map(|(_, p)| p).collect()
}

/// Adds a job for the resource if it is a probe whose targets the leader discovers.
fn add_job(jobs: &mut Vec<Job>, _: &State, _: &Live<'_>, r: &Resource) {
    if let Some(Spec::Probe(spec)) = &r.spec
        && spec.discovery.is_some()
        && !probity_proto::mesh::is_mesh(spec)
    {
        jobs.push(Job {
            namespace: r.namespace.clone(),
            probe: r.name.clone(),
            generation: r.generation,
            spec: Arc::new(spec.clone()),
        });
    }
}

/// Replaces the discovery schedule with `jobs`. Each job discovers the targets of one probe. If the
/// probe is new or has changed, its job is due at once. All other jobs keep their due time.
fn plan(planned: &mut BTreeMap<(String, String), Planned>, jobs: Vec<Job>) {
    let now = Instant::now();
    let mut old = std::mem::take(planned);
    for job in jobs {
        let key = (job.namespace.clone(), job.probe.clone());
        let known = old.remove(&key);
        let due =
            known.as_ref().filter(|p| p.job.generation == job.generation).map_or(now, |p| p.due);
        let failed_at_us = known.as_ref().map_or(0, |p| p.failed_at_us);
        planned.insert(key, Planned { due, failed_at_us, asked: known.and_then(|p| p.asked), job });
    }
}

/// Drops each target that contains a secret. A discovery server can echo a secret from the request
/// in its answer, and anyone with read access can see the targets.
///
/// Redacting the secret is not an option, because two different targets could end up with the same
/// identifier.
fn without_secrets(
    hidden: &Redactor,
    mut targets: Vec<Target>,
    mut note: String,
) -> Result<(Vec<Target>, String), String> {
    let found = targets.len();
    let shows_none = |text: &String| !hidden.is_in(text);
    targets.retain(|t| [&t.key, &t.address].into_iter().chain(t.labels.values()).all(shows_none));
    let left_out = found - targets.len();
    if left_out > 0 {
        let separator = if note.is_empty() { "" } else { "; " };
        note.push_str(&format!(
            "{separator}{left_out} targets contain a secret of the request, and are left out"
        ));
    }
    if left_out > 0 && targets.is_empty() { Err(note) } else { Ok((targets, note)) }
}

/// Asks the source of a probe. Returns its targets, and a note on those that were left out.
async fn find_targets(
    sources: &Sources,
    probe: Arc<ProbeSpec>,
    refresh: Duration,
) -> Result<(Vec<Target>, String), Error> {
    let source = probe.discovery.as_ref().and_then(|d| d.source.as_ref());
    let source = source.ok_or("this release does not know the source of the targets")?;
    let spec = probe.clone();
    let targets = async {
        let query = info_span!(target: WORK, "query the source", otel.kind = "client");
        let mut found = query_source(sources, source, &spec, refresh).instrument(query).await?;
        let hidden = sources.hidden.clone();
        let targets = move || {
            let mut notes = std::mem::take(&mut found.gaps);
            let (targets, note) = targets_of(&spec, found.into_targets())?;
            if !note.is_empty() {
                notes.push(note);
            }
            Ok(without_secrets(&hidden, targets, notes.join("; "))?)
        };
        sources.parse(targets).instrument(info_span!(target: WORK, "read the targets")).await
    };
    let asked = tokio::time::timeout(TIMEOUT, attempt("data source", targets)).await;
    asked.unwrap_or_else(|_| Err(format!("no response within {} s", TIMEOUT.as_secs()).into()))
}

/// Discovers targets from this host, without a cluster.
#[derive(Debug)]
pub struct LocalDiscovery(Sources);

impl LocalDiscovery {
    /// The directories are those that a coordinator has as `secretsDir` and `targetsDir`.
    pub fn new(secrets_dir: Option<PathBuf>, targets_dir: PathBuf) -> LocalDiscovery {
        let secrets = Secrets::new(secrets_dir, Default::default(), false);
        let policy = Policy(AddressPolicy::Anywhere);
        LocalDiscovery(Sources::new(secrets, Some(targets_dir), policy, Default::default()))
    }

    /// Returns the targets of a probe, and a note on those that were left out.
    pub async fn targets(
        &self,
        namespace: &str,
        probe: &ProbeSpec,
    ) -> Result<(Vec<Target>, String), String> {
        let sources = self.0.of(namespace);
        let refresh = Duration::from_micros(probe.discovery.as_ref().map_or(0, |d| d.refresh_us));
        match find_targets(&sources, Arc::new(probe.clone()), refresh).await {
            Ok((targets, note)) => Ok((targets, sources.hidden.text(note))),
            Err(error) => Err(sources.hidden.text(error.to_string())),
        }
    }
}

/// Reads the current targets of a probe that discovers Services. `None` if the read fails.
async fn read_known_services(node: &Node, job: &Job) -> Option<Vec<Target>> {
    let source = job.spec.discovery.as_ref().and_then(|d| d.source.as_ref());
    if !matches!(source, Some(Source::Kubernetes(kubernetes)) if kubernetes.role == "service") {
        return Some(Vec::new());
    }
    let key = probity_core::path_key([&job.namespace, &job.probe]);
    let read = move |state: &State, _: &Live<'_>| {
        state.discoveries.get(&key).map(|known| known.targets.clone()).unwrap_or_default()
    };
    node.query(read).await.ok()
}

#[instrument(
    target = WORK,
    name = "discovery",
    skip_all,
    fields(probity.namespace = job.namespace, probity.probe = job.probe)
)]
async fn run_job(node: &Node, sources: &Sources, job: &Job, refresh: Duration) {
    let Some(known_targets) = read_known_services(node, job).await else { return };
    let sources = Sources { known_targets, ..sources.clone() };
    let found = find_targets(&sources, job.spec.clone(), refresh).await;
    let (targets, note, error) = match found {
        Ok((targets, note)) => (targets, note, String::new()),
        Err(error) => (Vec::new(), String::new(), error.to_string()),
    };
    // The source can send a secret back. Redact before cutting the text, because the redactor would
    // not recognise a secret that is cut in half.
    let cut =
        |text: String| sources.hidden.text(text).chars().take(ERROR_CHARS_MAX).collect::<String>();
    let op = DiscoverTargets {
        namespace: job.namespace.clone(),
        probe: job.probe.clone(),
        generation: job.generation,
        targets,
        error: cut(error),
        note: cut(note),
    };
    if !op.error.is_empty() {
        fail(&Span::current(), &op.error);
    }
    let news = node
        .query(move |state, _| probity_core::discovery::is_news(state, &op).then_some(op))
        .await;
    if let Ok(Some(op)) = news {
        if !op.error.is_empty() {
            tracing::warn!(
                probe = format!("{}/{}", op.namespace, op.probe),
                error = op.error,
                "targets not discovered"
            );
        }
        // If this is not committed, the result still differs from the state, and is proposed again.
        let _ = node.propose(Node::command(Op::DiscoverTargets(op))).await;
    }
}

/// The entry point through which tests/fuzz fuzzes the Kubernetes discovery.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz_kubernetes(bytes: &[u8]) {
    kubernetes::fuzz(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_with_a_secret_of_the_request_are_left_out() {
        let hidden = Redactor::default();
        hidden.add("K9vTq2LmXw81");
        let target = |key: &str, store: &str| Target {
            key: key.to_owned(),
            address: "shop.example.com:443".to_owned(),
            labels: [("store".to_owned(), store.to_owned())].into(),
        };
        let clean = target("a", "berlin");
        let found = vec![clean.clone(), target("b", "K9vTq2LmXw81"), target("K9vTq2LmXw81", "x")];

        let kept = without_secrets(&hidden, found, "one note".to_owned());
        let none = without_secrets(&hidden, vec![target("c", "K9vTq2LmXw81")], String::new());

        let note = "one note; 2 targets contain a secret of the request, and are left out";
        assert_eq!(kept, Ok((vec![clean], note.to_owned())));
        assert!(none.is_err_and(|error| error.starts_with("1 targets contain a secret")));
    }

    #[tokio::test]
    async fn hanging_sources_delay_only_their_own_namespace() {
        let source = |namespace: &str, number: u64| Job {
            namespace: namespace.to_owned(),
            probe: format!("p{number}"),
            generation: 1,
            spec: Arc::default(),
        };
        let query = tokio::spawn(async {}).id();
        let mut planned = BTreeMap::new();
        let jobs = (0..40).map(|i| source("slow", i)).chain([source("shop", 1)]);
        plan(&mut planned, jobs.collect());
        let now = Instant::now() + Duration::from_secs(60);
        for (n, p) in planned.values_mut().filter(|p| p.job.namespace == "slow").enumerate() {
            // These sources have waited longer than the one in the namespace `shop`.
            p.due -= Duration::from_secs(1);
            p.asked = (n < ASKED_MAX - 1).then_some(query);
        }

        let due = due_in_turn(&mut planned, now);

        assert_eq!(due.len(), 26);
        assert_eq!(due[0].job.namespace, "shop");
    }
}
