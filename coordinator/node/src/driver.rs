//! The thread that owns the replica. It is a separate thread because redb blocks.
//!
//! [`Driver`] decides what the replica does, and this module does the I/O for it. The module
//! collects messages and requests as input for the driver's next step, and carries out the actions
//! that the step returns. It also answers queries, makes backups, and checks the state against the
//! design rules, because only this thread has the state.
//!
//! A slow command is applied on a second thread, which owns the state during that time.

mod follow_ups;

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use probity_core::desired;
use probity_core::invariants::Patrol;
use probity_proto::v1::*;
use probity_replica::{
    Actions, ApplyJob, Backup, Driver, EVENTS_MAX, Fatal, FormError, Leadership, Notice, Replica,
    Reply, Role,
};
use probity_rpc::refusal::Refusal;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::agenda::Agenda;
use crate::dates;
use crate::disk::SyncTimes;
use crate::rare_warning::RareWarning;
use crate::ticker::{TICK, Ticker};
use crate::{Caller, Event, Live, Node, Peers, ProposeError, Query, Request};

/// How often the disk's p99 sync time is read and passed to the replica, which reports it to the
/// leader.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// A step that takes longer than this is logged. This member sends no heartbeats during a step, and
/// the other members elect a new leader after twice this time.
const SLOW_STEP: Duration = Duration::from_millis(250);

/// How long one iteration of the main loop may spend on queries. Proposals can be slow too, so they
/// get a second budget of the same length. Any remaining work waits for the next iteration.
const LOOKS: Duration = Duration::from_millis(10);

/// How many records the patrol reads in each tick. The patrol scans the state in the background for
/// violations of the rules in ARCHITECTURE.md.
pub const PATROL_ROWS: usize = 200;
/// The pause between two patrols. A patrol scans the whole state for violations of the rules in
/// ARCHITECTURE.md.
const PATROL_REST: Duration = Duration::from_secs(15);

/// The channels between this thread and the rest of the process.
pub(crate) struct Channels {
    pub(crate) requests: mpsc::Receiver<Request>,
    /// Messages from other members, and events of the connections to them.
    pub(crate) messages: mpsc::Receiver<Event>,
    pub(crate) applied: watch::Sender<u64>,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) peers: Peers,
}

/// Starts the thread that applies large changes. Returns a function that sends a job to the thread.
fn start_applier(messages: mpsc::Sender<Event>) -> std::io::Result<impl FnMut(ApplyJob) + Send> {
    // A channel reserves room for 31 items at once, and a job takes about 30 kB.
    let (jobs, todo) = std::sync::mpsc::channel::<Box<ApplyJob>>();
    std::thread::Builder::new().name("apply".to_owned()).spawn(move || {
        for job in todo {
            let began = Instant::now();
            let applied = job.run();
            if began.elapsed() > SLOW_STEP {
                let took_ms = began.elapsed().as_millis() as u64;
                tracing::info!(took_ms, "applied a large change; requests waited for it");
            }
            if messages.blocking_send(Event::Applied(Box::new(applied))).is_err() {
                return;
            }
        }
    })?;
    // The thread ends only with the driver, or with the process if it panics.
    Ok(move |job| drop(jobs.send(Box::new(job))))
}

/// The state of the thread that owns the replica.
pub(crate) struct ReplicaThread {
    driver: Driver<Caller>,
    node: Node,
    channels: Channels,
    sync_times: SyncTimes,
    /// When the disk's sync time was last reported to the replica.
    reported_at: Instant,
    address_of: BTreeMap<u64, String>,
    /// The latest desired-set revision that the probers' streams have been notified of.
    woken_for: u64,
    /// The time of this member's last contact with the leader. The leader itself normally uses its
    /// last quorum check instead. Queries use this field to report how stale the state may be.
    current_at: Instant,
    /// Scans the cluster state for violations of the rules in ARCHITECTURE.md. Each tick advances
    /// the scan by a limited number of records.
    patrol: Patrol,
    patrol_from: Instant,
    /// Pending backups. Each waits until the state on disk has reached the given log index.
    backups: Vec<(u64, oneshot::Sender<Result<Backup, Fatal>>)>,
    /// Queries that wait for their turn to read the state.
    queries: VecDeque<Query>,
    slow_step: RareWarning,
    /// Number of invalid messages from other members since the start.
    invalid_messages: u64,
    invalid_message: RareWarning,
}

/// Sends the caller the outcome of forming or joining a cluster. If the store failed, also returns
/// a fatal error, because every store failure stops this member.
fn reply_form_result(
    outcome: Result<(), FormError>,
    reply: oneshot::Sender<Result<(), FormError>>,
) -> Result<(), Fatal> {
    match outcome {
        Err(FormError::Fatal(fatal)) => {
            let _ = reply.send(Err(FormError::Fatal(Fatal::Damaged(
                "the store failed; start this member again".to_owned(),
            ))));
            Err(fatal)
        }
        outcome => {
            let _ = reply.send(outcome);
            Ok(())
        }
    }
}

impl ReplicaThread {
    pub(crate) fn new(
        mut replica: Replica,
        sync_times: SyncTimes,
        node: Node,
        channels: Channels,
    ) -> ReplicaThread {
        let peers = channels.peers.clone();
        replica.send_early(move |message| peers.send(message));
        match start_applier(node.messages.clone()) {
            Ok(run) => replica.apply_beside(run),
            Err(error) => tracing::warn!(
                %error,
                "could not start the thread for large changes: this member may lose its leadership \
                 while it applies one"
            ),
        }
        let now = Instant::now();
        ReplicaThread {
            driver: Driver::new(replica, node.shared.clock.host_time()),
            node,
            channels,
            sync_times,
            reported_at: now,
            address_of: BTreeMap::new(),
            woken_for: 0,
            current_at: now,
            patrol: Patrol::default(),
            patrol_from: now,
            backups: Vec::new(),
            queries: VecDeque::new(),
            slow_step: RareWarning::default(),
            invalid_messages: 0,
            invalid_message: RareWarning::default(),
        }
    }

    /// Runs until `stop`, or until the store fails.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<(), Fatal> {
        let mut ticks = Ticker::new(Instant::now().into());
        // Whether the last step left work to do.
        let mut more = false;
        self.learn_addresses();
        let mut held = Vec::new();
        while let Some(mut events) = self.gather(&stop, &mut ticks, more).await? {
            let has_ticked = matches!(events.first(), Some(Event::Tick));
            let has_work = more || !events.is_empty() || !self.backups.is_empty();
            events.splice(..0, held);
            let began = Instant::now();
            probity_server::panics::panic_if_tested("replica");
            more = self.step(events)?;
            if has_work {
                ticks.put_off(self.driver.ticks_to_spare());
            }
            if has_ticked && let Some(us) = self.driver.rest_us(self.node.now_us()) {
                ticks.rest(Duration::from_micros(us));
            }
            self.node.shared.pulse.beat();
            let is_applying = self.driver.replica().is_applying();
            self.node.shared.applying.send_if_modified(|applying| {
                std::mem::replace(applying, is_applying) != is_applying
            });
            self.answer_backups();
            held = self.answer_with_follow_ups(began.elapsed()).await?;
            more |= !held.is_empty();
            more |= !self.queries.is_empty() && !self.driver.replica().is_applying();
        }
        self.driver.replica_mut().flush()
    }

    /// Waits for an event, and also takes those that are already queued. Returns `None` when this
    /// member has to stop.
    async fn gather(
        &mut self,
        stop: &CancellationToken,
        ticks: &mut Ticker,
        more: bool,
    ) -> Result<Option<Vec<Event>>, Fatal> {
        // Requests need the state, so they wait in their channel while a large change is applied.
        // Ticks and messages do not wait.
        let applying = self.driver.replica().is_applying();
        let mut events = Vec::new();
        let mut requests = self.queries.len();
        tokio::select! {
            biased;
            () = stop.cancelled() => return Ok(None),
            () = tokio::time::sleep_until(ticks.wake_at()) => {}
            Some(message) = self.channels.messages.recv() => events.push(message),
            request = self.channels.requests.recv(), if !applying => match request {
                Some(request) => {
                    requests += 1;
                    self.take_request(request, &mut events)?;
                }
                None => return Ok(None),
            },
            () = std::future::ready(()), if more => {}
        }
        (0..ticks.take_due(Instant::now().into())).for_each(|_| self.tick(&mut events));
        for _ in events.len()..EVENTS_MAX {
            let Ok(message) = self.channels.messages.try_recv() else { break };
            events.push(message);
        }
        while !applying && requests < EVENTS_MAX {
            requests += 1;
            let Ok(request) = self.channels.requests.try_recv() else { break };
            self.take_request(request, &mut events)?;
        }
        Ok(Some(events))
    }

    fn tick(&mut self, events: &mut Vec<Event>) {
        events.insert(0, Event::Tick);
        self.driver.forget_callers(Caller::still_waits);
        self.check_rules();
        if self.reported_at.elapsed() >= REPORT_EVERY {
            self.reported_at = Instant::now();
            events.extend(self.sync_times.p99_us().map(|p99_us| Event::Persistence { p99_us }));
        }
    }

    /// Turns a request into an event for the driver's next step. A request that needs no step is
    /// handled here instead.
    fn take_request(&mut self, request: Request, events: &mut Vec<Event>) -> Result<(), Fatal> {
        let replica = self.driver.replica_mut();
        match request {
            Request::Propose(proposal, reply) => {
                events.push(Event::Propose(proposal, Caller::Change(reply)));
            }
            Request::Read(reply) => events.push(Event::Read(Caller::Read(reply))),
            Request::Configure(command, reply) => {
                events.push(Event::Configure(command, Caller::Change(reply)));
            }
            Request::Transfer(to, reply) => {
                events.push(Event::Transfer(to, Caller::Change(reply)));
            }
            Request::Query(query) => self.queries.push_back(query),
            Request::Form(formation, reply) => {
                reply_form_result(replica.form(&formation), reply)?;
                self.learn_addresses();
            }
            Request::Join(cluster_id, reply) => {
                reply_form_result(replica.join(&cluster_id), reply)?;
            }
            Request::Backup(reply) => {
                replica.write_soon();
                self.backups.push((replica.applied(), reply));
            }
            Request::Campaign => replica.campaign()?,
        }
        Ok(())
    }

    /// Runs one step and carries out its actions. Returns whether another step is needed at once.
    fn step(&mut self, events: Vec<Event>) -> Result<bool, Fatal> {
        let began = Instant::now();
        let now = self.node.shared.clock.host_time();
        let actions = self.driver.step(now, events, || began.elapsed() < LOOKS)?;
        let took = began.elapsed();
        if took > self.node.stretched(SLOW_STEP) && self.slow_step.is_due() {
            tracing::warn!(
                took_ms = took.as_millis() as u64,
                "a step of the replica was slow: this host is busy, or its disk is slow; in a \
                 cluster on a LAN, the others elect a new leader after 500 ms"
            );
        }
        let more = actions.more;
        self.node.shared.stretch.send_replace(self.driver.replica().stretch());
        self.dispatch(actions);
        if let Some(ticks) = self.driver.replica().silent_ticks() {
            let silence = TICK.saturating_mul(u32::try_from(ticks).unwrap_or(u32::MAX));
            let heard_at = Instant::now().checked_sub(silence).unwrap_or(self.current_at);
            self.current_at = self.current_at.max(heard_at);
        }
        Ok(more)
    }

    /// Carries out the actions of a step.
    fn dispatch(&mut self, actions: Actions<Caller>) {
        for notice in actions.notices {
            self.handle_notice(notice);
        }
        if let Some(clock) = actions.clock {
            self.node.shared.clock.set(clock);
        }
        if actions.applied {
            self.publish_state();
        }
        for message in actions.messages {
            self.channels.peers.send(message);
        }
        for (caller, reply) in actions.replies {
            let result = self.result_of(reply);
            match caller {
                Caller::Change(tx) => drop(tx.send(result)),
                Caller::Read(tx) => drop(tx.send(result.map(|_| ()))),
            }
        }
        if let Some(leadership) = actions.leadership {
            if leadership.leading {
                tracing::info!(term = leadership.term, "became leader");
            }
            self.channels.leadership.send_replace(leadership);
        }
    }

    /// Announces a change of the cluster state to the async tasks that wait for one.
    fn publish_state(&mut self) {
        if self.driver.replica().is_applying() {
            // The state is on the other thread. It is published when it comes back.
            return;
        }
        self.learn_addresses();
        let (state, shared) = (self.driver.replica().state(), &self.node.shared);
        dates::follow(state.calendar());
        let revision = state.meta().desired_revision;
        if revision != self.woken_for {
            shared.fleet.wake(&desired::touched_since(state, self.woken_for));
            self.woken_for = revision;
        }
        shared.fleet.forget_deleted(state, Instant::now());
        if let Ok(mut revisions) = shared.revisions.lock() {
            *revisions = state.revisions();
        }
        shared.publish_grants(state);
        let agenda = Agenda::of(state);
        shared.agenda.send_if_modified(|known| std::mem::replace(known, agenda) != agenda);
        self.channels.applied.send_replace(self.driver.replica().applied());
    }

    fn handle_notice(&mut self, notice: Notice) {
        match notice {
            Notice::StartsToLead { .. } => self.node.shared.fleet.start_grace(),
            Notice::ClocksDisagree => {
                self.node.shared.fleet.start_grace();
                tracing::warn!(
                    "the wall clocks of a quorum do not agree within 1 s: leading anyway"
                );
            }
            Notice::HandsOver(handover) => tracing::warn!(
                to = self.address_of.get(&handover.to),
                reason = %handover.reason,
                "handing over leadership"
            ),
            Notice::Repaired(repaired) => tracing::warn!(
                from = self.address_of.get(&repaired.from),
                index = repaired.index,
                "replaced the state of this member with that of another, because they differed"
            ),
            Notice::DiskFull => tracing::error!(
                "the disk is full: this member cannot work in the cluster until space is freed"
            ),
            Notice::DiskHasSpace => tracing::info!("the disk has space again"),
            Notice::InvalidMessage { from, why } => {
                // A member may send such messages endlessly.
                self.invalid_messages += 1;
                if self.invalid_message.is_due() {
                    tracing::error!(
                        from = format!("{from:x}"),
                        why,
                        dropped = self.invalid_messages,
                        "dropped an invalid message from another member: check the memory and the \
                         disk of its host"
                    );
                }
            }
        }
    }

    /// Answers each backup request once the state on disk has reached the request's log index. If
    /// the disk is full, answers all requests without waiting.
    ///
    /// A backup has to wait because the state is written to disk gradually. Writing a large state
    /// at once would block this thread for longer than an election timeout.
    fn answer_backups(&mut self) {
        if self.backups.is_empty() || self.driver.replica().is_applying() {
            return;
        }
        let replica = self.driver.replica_mut();
        let written = replica.status().hashed;
        let no_more = replica.disk_full();
        let ready = self.backups.extract_if(.., |(index, _)| *index <= written || no_more);
        for (_, reply) in ready {
            let _ = reply.send(replica.backup_written());
        }
    }

    /// Runs queued queries until their time budget (`LOOKS`, 10 ms) is used up. The rest stay in
    /// the queue.
    fn answer_queries(&mut self) {
        if self.queries.is_empty() || self.driver.replica().is_applying() {
            return;
        }
        let replica = self.driver.replica();
        dates::follow(replica.state().calendar());
        let status = replica.status();
        let shared = &self.node.shared;
        let conditions = shared.conditions.lock().map(|c| c.clone()).unwrap_or_default();
        let (fleet, overdue) = (shared.fleet.lock(), shared.overdue.borrow().clone());
        let live = Live {
            overdue: overdue.as_ref(),
            status: &status,
            now_us: self.node.now_us(),
            age_us: self.current_at.elapsed().as_micros() as u64,
            conditions: &conditions,
            fleet: &fleet,
            span_exports: &shared.span_exports,
            own_resources: &shared.own_resources,
            violations: self.patrol.found().count(),
            own_traces: shared.own_traces.as_ref(),
        };
        let began = Instant::now();
        while began.elapsed() < LOOKS
            && let Some(Query { name, look }) = self.queries.pop_front()
        {
            shared.looks.time(name, || look(replica.state(), &live));
        }
    }

    /// Scans the state for violations of the rules in ARCHITECTURE.md. Each call reads a limited
    /// number of records, and the next call continues from there. Logs the violations when the scan
    /// is complete.
    fn check_rules(&mut self) {
        if self.patrol_from > Instant::now() || self.driver.replica().is_applying() {
            return;
        }
        let (patrol, state) = (&mut self.patrol, self.driver.replica().state());
        let looks = &self.node.shared.looks;
        if looks.time("driver::check_rules", || patrol.walk(state, PATROL_ROWS)) {
            self.patrol_from = Instant::now() + PATROL_REST;
            for violation in self.patrol.found() {
                tracing::error!(
                    "rule {} is broken, which is a bug: {}",
                    violation.rule,
                    violation.detail
                );
            }
        }
    }

    /// Updates the addresses of the cluster's members. The addresses come from the state, or from
    /// the `Formation` of a new cluster. A removed member keeps its send queue, because Raft may
    /// still have messages for it.
    fn learn_addresses(&mut self) {
        let replica = self.driver.replica();
        let founders = replica.formation().into_iter().flat_map(|f| &f.members);
        for member in founders.chain(replica.state().members.iter()) {
            if self.address_of.get(&member.id) != Some(&member.address) {
                self.address_of.insert(member.id, member.address.clone());
                self.channels.peers.set_address(member.id, &member.address);
            }
        }
    }

    fn result_of(&self, reply: Reply) -> Result<CommandResult, ProposeError> {
        match reply {
            Reply::Applied { result, .. } => Ok(result),
            Reply::ReadReady => Ok(CommandResult::default()),
            Reply::Busy => Err(Refusal::NoQuorum.into()),
            Reply::NotLeader { .. } if self.driver.replica().role() == Role::Unformed => {
                Err(Refusal::NotInitialized.into())
            }
            Reply::NotLeader { leader } => {
                let address = leader.and_then(|id| self.address_of.get(&id)).cloned();
                Err(Refusal::NotLeader(address).into())
            }
        }
    }
}
