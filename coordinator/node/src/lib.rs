//! A cloneable handle on a cluster member, for proposals and reads.
//!
//! The handle sends all requests through one bounded channel to the driver, which owns the replica.
//! Messages from other members use a separate channel, so that they never wait behind requests.
//!
//! The handle also delays the probers' reports while too many bytes of reports are uncommitted
//! (`REPORTED_BYTES`). Without this limit, Raft would reach its own limit and reject reports, and
//! the probers would retry. With 1,000 probers, such retries were measured at two thirds of the
//! leader's time.

pub mod agenda;
pub mod assembly;
pub mod clock;
mod commit_trace;
pub mod dates;
pub mod disk;
pub mod driver;
pub mod fixed;
pub mod fleet_memory;
pub mod format;
mod halt_latch;
mod halts;
pub mod history_files;
mod last_page;
mod late_sends;
mod leader_signs;
pub mod links;
pub mod look_timer;
mod outcome;
pub mod overdue;
pub mod own_resources;
pub mod packing;
mod peer_connections;
mod peer_line;
pub mod peer_runtime;
mod peers;
mod propose_error;
pub mod pulse;
pub mod query_times;
mod rare_warning;
mod shared;
pub mod span_exports;
pub mod tasks;
mod ticker;
pub mod trial_file;
mod trial_lines;
mod warnings;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use commit_trace::Committing;
use outcome::{applied, outcome_in_time};
pub use own_resources::OwnResources;
pub use peers::Peers;
use probity_core::{Revisions, State, bounds};
use probity_otel::work::WORK;
use probity_proto::v1::*;
pub use probity_replica::Leadership;
use probity_replica::{Backup, Draft, DriverEvent, Fatal, FormError, Proposal, Status};
use probity_rpc::refusal::Refusal;
pub use propose_error::ProposeError;
use query_times::function_name;
pub use shared::Shared;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::Span;
pub use warnings::{Warnings, has_lost_files};

use crate::links::LinkConfig;
use crate::tasks::{Untyped, typed};

/// Capacity of the request channel. When it is full, callers wait.
pub(crate) const REQUESTS: usize = 1_024;
/// Capacity of the channel for messages from other members.
///
/// These messages have their own channel, so that proposals and queries cannot delay them. A late
/// answer to a Raft heartbeat causes an election.
pub(crate) const MESSAGES: usize = 256;
/// Timeout for a proposal, after which its outcome counts as unknown. The timer does not run while
/// this member applies a large change, because all other work waits for that change.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The most bytes of probers' rows that may be proposed but not yet committed. Raft rejects
/// proposals when eight times as many bytes are uncommitted. Staying well below Raft's limit avoids
/// wasting time on retries.
pub(crate) const REPORTED_BYTES: u32 = 8 << 20;
/// Delay before a proposal that raft did not accept is retried.
const BUSY_RETRY: Duration = Duration::from_millis(200);
/// Timeout for one try of a linearizable read. Raft drops such reads silently during elections.
const READ_TRY: Duration = Duration::from_millis(500);

/// The status message that a member reports when its disk is full.
pub const DISK_FULL: &str = "its disk is full: it only serves --stale reads until space is freed";

/// Facts about the running member that are not in the replicated state, such as the current time. A
/// closure that reads the state gets these facts as its second argument.
#[derive(Debug)]
pub struct Live<'a> {
    /// The member's view of the group.
    pub status: &'a Status,
    /// Cluster time now.
    pub now_us: i64,
    /// An upper bound on how stale the state is. Every command that was committed at least `age_us`
    /// ago is in the state.
    pub age_us: u64,
    /// The problem that keeps a member from working in the cluster, such as a full disk. The key is
    /// the member's id. Only the leader collects these problems.
    pub conditions: &'a BTreeMap<u64, String>,
    /// The last message from each prober. Only the leader knows this.
    pub fleet: &'a HashMap<String, fleet_memory::LastHeartbeat>,
    /// How the members' exports of spans fare. Only the leader knows those of the others.
    pub span_exports: &'a span_exports::SpanExports,
    /// The notification that this leader has not sent because it is stuck.
    pub overdue: Option<&'a overdue::Overdue>,
    /// Number of broken design rules that the last full check of the state found.
    pub violations: usize,
    /// What `up` knows about its files.
    pub own_resources: &'a OwnResources,
    /// Makes the links to the traces that coordinators export. `None` if this member exports none.
    pub own_traces: Option<&'a LinkConfig>,
}

type LookFn = dyn FnOnce(&State, &Live<'_>) + Send;

/// A closure that reads the state, with a name for timing it (see `query_times.rs`). The name is
/// that of the function in which the closure is written.
pub(crate) struct Query {
    pub(crate) name: &'static str,
    pub(crate) look: Box<LookFn>,
}
/// Receives the outcome of a proposal.
pub type Outcome = oneshot::Sender<Result<CommandResult, ProposeError>>;

/// A caller that waits for a reply from the replica.
#[derive(Debug)]
pub enum Caller {
    /// Waits for the outcome of a proposal.
    Change(Outcome),
    /// Waits for a linearizable read.
    Read(oneshot::Sender<Result<(), ProposeError>>),
}

impl Caller {
    pub(crate) fn still_waits(&self) -> bool {
        match self {
            Caller::Change(reply) => !reply.is_closed(),
            Caller::Read(reply) => !reply.is_closed(),
        }
    }
}

/// An event for the driver of the replica.
pub type Event = DriverEvent<Caller>;

pub(crate) enum Request {
    Propose(Proposal, Outcome),
    Read(oneshot::Sender<Result<(), ProposeError>>),
    Query(Query),
    Form(Formation, oneshot::Sender<Result<(), FormError>>),
    Join(String, oneshot::Sender<Result<(), FormError>>),
    Configure(Box<Command>, Outcome),
    Backup(oneshot::Sender<Result<Backup, Fatal>>),
    Transfer(u64, Outcome),
    Campaign,
}

/// A handle on this member; clones share the same replica.
#[derive(Debug, Clone)]
pub struct Node {
    pub(crate) requests: mpsc::Sender<Request>,
    /// Messages from other members, and events of the connections to them.
    pub messages: mpsc::Sender<Event>,
    /// The index of the last entry that this member has applied.
    pub applied: watch::Receiver<u64>,
    /// Who leads, as far as this member knows.
    pub leadership: watch::Receiver<Leadership>,
    /// The data that needs no request to the replica's thread.
    pub shared: Arc<Shared>,
}

impl Node {
    /// Proposes a command, and waits until it is committed and applied here. A retry with the same
    /// request id is safe.
    pub async fn propose(&self, command: Command) -> Result<Applied, ProposeError> {
        let proposal = Proposal::Command(draft(command)?);
        let committing = Committing::begin(&Span::current());
        let outcome = self.outcome(|tx| Request::Propose(proposal, tx)).await;
        self.shared.apply_times.end(committing, &outcome);
        outcome
    }

    /// Proposes a command that adds or removes a cluster member. Works like [`Node::propose`], but
    /// Raft treats the command as a change of its configuration.
    pub async fn configure(&self, command: Command) -> Result<Applied, ProposeError> {
        let command = bounds::fit(command).map_err(ProposeError::Refused)?;
        self.outcome(|tx| Request::Configure(Box::new(command), tx)).await
    }

    /// Starts to hand leadership over to another voter.
    pub async fn transfer(&self, to: u64) -> Result<Applied, ProposeError> {
        self.outcome(|tx| Request::Transfer(to, tx)).await
    }

    /// Proposes a command like [`Node::propose`], but waits for as long as this member is the
    /// leader. The probers' streams use this method.
    ///
    /// A timeout would do harm here. While this member leads, a slow proposal is still pending and
    /// is not lost. A caller that timed out would send a duplicate, which adds load to an already
    /// slow cluster.
    pub async fn propose_while_leading(&self, command: Command) -> Result<Applied, ProposeError> {
        self.while_leading(draft(command)?, None).await
    }

    /// Proposes a prober's rows, and waits for the commit like [`Node::propose_while_leading`]. At
    /// most `REPORTED_BYTES` of rows may be uncommitted at a time. Further calls wait their turn,
    /// which slows the probers down. Small, urgent commands skip this queue, for example the
    /// command that registers a prober.
    pub async fn report(&self, rows: AcceptRows) -> Result<Applied, ProposeError> {
        let draft = draft(Node::command(command::Op::AcceptRows(rows)))?;
        let bytes = u32::try_from(draft.bytes()).unwrap_or(u32::MAX).clamp(1, REPORTED_BYTES);
        self.while_leading(draft, Some(bytes)).await
    }

    async fn while_leading(
        &self,
        draft: Draft,
        room: Option<u32>,
    ) -> Result<Applied, ProposeError> {
        let mut leadership = self.leadership();
        let term = leadership.borrow().term;
        let committed = async {
            let _room = match room {
                Some(bytes) => Some(
                    self.shared
                        .reported
                        .acquire_many(bytes)
                        .await
                        .map_err(|_| ProposeError::Stopping)?,
                ),
                None => None,
            };
            loop {
                let proposal = Proposal::Command(draft.clone());
                match self.answer(|tx| Request::Propose(proposal, tx)).await {
                    // Leadership is being handed over, so nothing was proposed.
                    Err(ProposeError::Refusal(Refusal::NoQuorum)) => {
                        tokio::time::sleep(BUSY_RETRY).await
                    }
                    answer => return answer,
                }
            }
        };
        tokio::select! {
            answer = committed => answer,
            _ = leadership.wait_for(|l| !l.leading || l.term != term) => {
                Err(Refusal::Unknown.into())
            }
        }
    }

    async fn outcome(
        &self,
        request: impl FnOnce(Outcome) -> Request,
    ) -> Result<Applied, ProposeError> {
        let applying = self.shared.applying.subscribe();
        outcome_in_time(applying, self.stretched(PROPOSE_TIMEOUT), self.answer(request)).await
    }

    async fn answer(
        &self,
        request: impl FnOnce(Outcome) -> Request,
    ) -> Result<Applied, ProposeError> {
        applied(self.call(request).await?)
    }

    /// Sends a request to the replica's thread. Returns the receiver for the reply.
    async fn send<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<oneshot::Receiver<T>, ProposeError> {
        let (tx, rx) = oneshot::channel();
        self.requests.send(request(tx)).await.map_err(|_| ProposeError::Stopping)?;
        Ok(rx)
    }

    /// Sends a request to the replica's thread, and waits for the reply.
    async fn call<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, ProposeError> {
        self.send(request).await?.await.map_err(|_| ProposeError::Stopping)
    }

    /// Runs `look` on the leader's state. `look` returns a value and an optional command, and this
    /// method proposes that command. Both steps happen in one request to the replica's thread.
    /// Returns the value, and the outcome of the proposal. On a member that does not lead, `look`
    /// does not run.
    pub async fn propose_from_state<T: Send + 'static>(
        &self,
        look: impl FnOnce(&State) -> (T, Option<Draft>) + Send + 'static,
    ) -> Result<(T, Option<Result<Applied, ProposeError>>), ProposeError> {
        let (found_tx, found) = oneshot::channel();
        let (name, shared, work) = (function_name(&look), self.shared.clone(), Span::current());
        let read = move |state: &State| {
            let look = || shared.looks.time(name, || look(state));
            let (found, draft) = part_of(&work).in_scope(look);
            let committing = draft.as_ref().and_then(|_| Committing::begin(&work));
            let _ = found_tx.send((found, committing, draft.is_some()));
            draft
        };
        let proposal = Proposal::FromState(Box::new(read));
        let done = async {
            let outcome = self.call(|tx| Request::Propose(proposal, tx)).await;
            match (outcome, found.await) {
                (Ok(outcome), Ok((found, committing, _))) => {
                    let outcome = applied(outcome);
                    self.shared.apply_times.end(committing, &outcome);
                    Ok((found, Some(outcome)))
                }
                // This member does not lead, so `look` did not run.
                (Ok(outcome), Err(_)) => {
                    Err(applied(outcome).err().unwrap_or(ProposeError::Stopping))
                }
                // Nothing was proposed, so there is no outcome.
                (Err(_), Ok((found, _, false))) => Ok((found, None)),
                (Err(_), _) => Err(ProposeError::Stopping),
            }
        };
        outcome_in_time(self.shared.applying.subscribe(), self.stretched(PROPOSE_TIMEOUT), done)
            .await
    }

    /// A command with only its operation set. The driver adds the version and the time.
    pub fn command(op: command::Op) -> Command {
        Command { op: Some(op), ..Command::default() }
    }

    /// Runs a closure on the state, on the replica's thread. This blocks Raft. So if a read takes
    /// longer as the state grows, the caller must split it into several queries
    /// (`api/src/read/incremental.rs`).
    pub async fn query<T: Send + 'static>(
        &self,
        look: impl FnOnce(&State, &Live<'_>) -> T + Send + 'static,
    ) -> Result<T, ProposeError> {
        self.query_as(function_name(&look), look).await
    }

    /// Runs a closure on the state, like [`Node::query`]. If the closure is slow, logs and metrics
    /// report it under `name`. By default, they would use the name of the calling function.
    pub async fn query_as<T: Send + 'static>(
        &self,
        name: &'static str,
        look: impl FnOnce(&State, &Live<'_>) -> T + Send + 'static,
    ) -> Result<T, ProposeError> {
        let (tx, found) = oneshot::channel::<Untyped>();
        let look = Box::new(move |state: &State, live: &Live<'_>| {
            let _ = tx.send(Box::new(look(state, live)));
        });
        self.run_query(Query { name, look }, found).await.map(typed)
    }

    /// The non-generic part of a query. It is a separate function so that it is compiled only once.
    async fn run_query(
        &self,
        query: Query,
        found: oneshot::Receiver<Untyped>,
    ) -> Result<Untyped, ProposeError> {
        self.requests.send(Request::Query(query)).await.map_err(|_| ProposeError::Stopping)?;
        found.await.map_err(|_| ProposeError::Stopping)
    }

    /// Waits until this member has applied everything that was committed before the call
    /// (ReadIndex).
    pub async fn read_index(&self) -> Result<(), ProposeError> {
        let mut last = ProposeError::Refusal(Refusal::NoQuorum);
        for _ in 0..4 {
            let reply = self.send(Request::Read).await?;
            match tokio::time::timeout(self.stretched(READ_TRY), reply).await {
                Ok(Ok(Ok(()))) => return Ok(()),
                Ok(Ok(Err(e))) => {
                    last = e;
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
                _ => {}
            }
        }
        Err(last)
    }

    /// Whether a quorum confirms that this member has led since `term`. After a freeze, a member
    /// believes that it leads until it hears of its successor.
    pub async fn still_leads(&self, term: u64) -> bool {
        // A follower can read too, so the role is checked afterwards.
        let leads = move |_: &State, live: &Live<'_>| {
            live.status.role == probity_replica::Role::Leader && live.status.term == term
        };
        self.read_index().await.is_ok() && self.query(leads).await.unwrap_or(false)
    }

    /// Adapts a time-out that suits a LAN to the network between the members.
    pub fn stretched(&self, timeout: Duration) -> Duration {
        self.shared.stretch.borrow().time(timeout)
    }

    /// The work that the state has for the leader's tasks.
    pub fn agenda(&self) -> agenda::Agenda {
        *self.shared.agenda.borrow()
    }

    /// The current revisions of the tables.
    pub fn revisions(&self) -> Revisions {
        *self.shared.revisions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a channel that holds the index of the last Raft log entry that this member has
    /// applied. Wait on the channel to learn when the state changes.
    pub fn changed(&self) -> watch::Receiver<u64> {
        self.applied.clone()
    }

    /// The warnings of this member.
    pub fn warnings(&self) -> &Warnings {
        &self.shared.warnings
    }

    /// What `up` knows about its files.
    pub fn own_resources(&self) -> &OwnResources {
        &self.shared.own_resources
    }

    /// Call this before a failure ends the process. If the disk is full, it pages the receivers of
    /// urgent alerts, and waits a short time for their answers.
    pub async fn page_if_disk_is_full(&self) {
        self.shared.last_page.ask().await;
    }

    /// Watches the leadership.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Cluster time now.
    pub fn now_us(&self) -> i64 {
        self.shared.clock.now_us()
    }

    /// Makes this member one of the first members of a new cluster.
    pub async fn form(&self, formation: Formation) -> Result<Result<(), FormError>, ProposeError> {
        self.call(|tx| Request::Form(formation, tx)).await
    }

    /// Starts an election at once. A member that is stopping ignores the call.
    pub async fn campaign(&self) {
        let _ = self.requests.send(Request::Campaign).await;
    }

    /// Prepares this empty member to be added to the cluster with this id.
    pub async fn join(&self, cluster_id: String) -> Result<Result<(), FormError>, ProposeError> {
        self.call(|tx| Request::Join(cluster_id, tx)).await
    }

    /// Returns a backup of the state that this member has applied. The caller can read it without
    /// blocking the replica.
    pub async fn backup(&self) -> Result<Result<Backup, Fatal>, ProposeError> {
        self.call(Request::Backup).await
    }

    /// Returns the reason why this member cannot join its configured cluster. Returns `None` if no
    /// such problem is known.
    pub fn membership_error(&self) -> Option<String> {
        self.shared.stranger.lock().ok().and_then(|text| text.clone())
    }

    /// Sets or clears the result of [`Node::membership_error`].
    pub fn set_membership_error(&self, text: Option<String>) {
        if let Ok(mut stranger) = self.shared.stranger.lock() {
            *stranger = text;
        }
    }
}

/// Creates a child span of `work` for a closure that runs on the replica's thread. The span is
/// disabled if `work` is not traced.
fn part_of(work: &Span) -> Span {
    if work.is_disabled() {
        return Span::none();
    }
    tracing::info_span!(target: WORK, parent: work, "judge")
}

/// Prepares a command for the log. Rejects a command with a field that is too long.
fn draft(command: Command) -> Result<Draft, ProposeError> {
    bounds::fit(command).map(Draft::of).map_err(ProposeError::Refused)
}
