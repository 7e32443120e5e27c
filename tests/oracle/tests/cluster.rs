//! Takes the real core and real prober sessions through a history, without Raft and in simulated
//! time. The targets log each request, which is the truth. Receivers accept each message at once.

use probity_coordinator::config::CoordinatorConfig;
use probity_coordinator::fixed::{self, HistoryFiles, MEMBER, Preview};
use probity_core::desired::{desired_since, is_news};
use probity_core::{COMMAND_VERSION, State, rows};
use probity_proto::slots::EXTRA_RUNS;
use probity_proto::times::SECOND_US;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_session::{Config, RunDone, Session, SlotStart, WriteNeed};
use redb::backends::InMemoryBackend;

use crate::history::{ALL, Act, EPOCH_US, Errors, History, Set, TARGETS, ZONES};
use crate::resources;
use crate::truth::Truth;

const CLUSTER: &str = "oracle";
/// The shortest step, so that work which is always due cannot stop the clock.
const STEP_US: i64 = 1_000;
const REQUEST_US: u64 = 20_000;
/// The leader notices after this time that a prober is silent.
const SILENT_US: i64 = 3 * SECOND_US;

#[derive(Default)]
struct Prober {
    name: String,
    session: Option<Session>,
    starts: u32,
    sent_revision: u64,
    /// When the leader will notice that the prober has stopped.
    leaves_us: Option<i64>,
}

pub(crate) struct Cluster<'a> {
    history: &'a History,
    config: &'a CoordinatorConfig,
    pub(crate) state: State,
    pub(crate) truth: Truth<'a>,
    pub(crate) is_running: bool,
    index: u64,
    term: u64,
    probers: Vec<Prober>,
    /// The targets of each probe, and how often it was edited.
    versions: Vec<(Set, u32)>,
    /// The job, and when it next reports.
    job: Option<(usize, i64)>,
}

impl<'a> Cluster<'a> {
    pub(crate) fn start(history: &'a History, config: &'a CoordinatorConfig) -> Cluster<'a> {
        let prober = |index| Prober { name: format!("p{index}"), ..Prober::default() };
        let job = history.probes.iter().position(|probe| probe.is_job());
        let mut cluster = Cluster {
            history,
            config,
            state: State::new(),
            truth: Truth::new(history),
            is_running: false,
            index: 0,
            term: 0,
            probers: (0..history.probers.len()).map(prober).collect(),
            versions: vec![(ALL, 0); history.probes.len()],
            job: job.map(|probe| (probe, 7 * SECOND_US)),
        };
        let member = MemberRecord {
            id: MEMBER,
            name: config.name.clone(),
            max_command_version: COMMAND_VERSION,
            ..MemberRecord::default()
        };
        cluster.apply(Op::InitCluster(InitCluster {
            cluster_id: CLUSTER.to_owned(),
            cluster_name: CLUSTER.to_owned(),
            version: COMMAND_VERSION,
            members: vec![member],
        }));
        cluster.act(Act::StartCoordinator);
        for prober in 0..history.probers.len() {
            cluster.act(Act::StartProber { prober });
        }
        cluster.put(resources::receivers());
        cluster
    }

    fn time_us(&self) -> i64 {
        EPOCH_US + self.truth.now_us
    }

    fn apply(&mut self, op: Op) {
        self.index += 1;
        let command = Command { time_us: self.time_us(), op: Some(op), ..Command::default() };
        let result = probity_core::apply(&mut self.state, self.index, &command).result;
        assert!(!matches!(result, Some(command_result::Result::Refused(_))), "{result:?}");
        for segment in probity_core::history::take_sealed(&mut self.state) {
            let files = HistoryFiles::new(&self.config.data_dir);
            files.write_whole(segment.hash, &segment.data).expect("a history file");
        }
    }

    /// Brings the time of the state up to date.
    pub(crate) fn tick(&mut self) {
        self.apply(Op::Tick(Tick {}));
    }

    fn put(&mut self, put: Vec<Resource>) {
        let base_revision = self.state.meta().resource_revision;
        self.apply(Op::ApplyResources(ApplyResources { base_revision, put, ..Default::default() }));
    }

    fn put_probe(&mut self, probe: usize) {
        let (targets, edits) = self.versions[probe];
        self.put(resources::probe(&self.history.probes[probe], targets, edits));
    }

    pub(crate) fn act(&mut self, act: Act) {
        match act {
            Act::Add { probe } => self.put_probe(probe),
            Act::Edit { probe } => {
                self.versions[probe].1 += 1;
                self.put_probe(probe);
            }
            Act::RemoveTarget { probe, target } => {
                self.versions[probe].0 &= !(1 << target);
                self.put_probe(probe);
            }
            Act::StopProber { prober } => self.stop_prober(prober),
            Act::StartProber { prober } => self.start_prober(prober),
            Act::StopCoordinator => self.is_running = false,
            Act::StartCoordinator => {
                self.is_running = true;
                self.term += 1;
                let (term, command_version) = (self.term, COMMAND_VERSION);
                self.apply(Op::LeaderStarted(LeaderStarted {
                    member: MEMBER,
                    term,
                    command_version,
                }));
                (0..self.probers.len()).for_each(|prober| self.connect(prober));
            }
            Act::Browse | Act::BrowseAndType => {}
        }
    }

    fn stop_prober(&mut self, index: usize) {
        let now_us = self.time_us();
        if let Some(session) = &mut self.probers[index].session {
            session.stop(now_us);
        }
        self.report(index);
        self.probers[index].session = None;
        self.probers[index].leaves_us = Some(self.truth.now_us + SILENT_US);
    }

    /// The prober starts with an empty disk, as a pod does.
    fn start_prober(&mut self, index: usize) {
        let now_us = self.time_us();
        let prober = &mut self.probers[index];
        prober.starts += 1;
        prober.leaves_us = None;
        let config = Config {
            prober: prober.name.clone(),
            new_spool_id: format!("{}-{}", prober.name, prober.starts),
            spool_bytes_max: 1 << 20,
            flush_us: self.config.flush.as_micros() as u64,
            unsteady_flush_us: 200_000,
            ahead_us: 0,
        };
        let db = redb::Database::builder().create_with_backend(InMemoryBackend::new());
        prober.session = Some(Session::open(db.expect("a store"), config, now_us).expect("opens"));
        self.connect(index);
    }

    fn connect(&mut self, index: usize) {
        let prober = &mut self.probers[index];
        let Some(session) = &mut prober.session else { return };
        let extra_runs =
            Capability { name: EXTRA_RUNS.to_owned(), available: true, ..Capability::default() };
        let hello = ProberHello {
            name: prober.name.clone(),
            labels: [("zone".to_owned(), ZONES[self.history.probers[index]].to_owned())].into(),
            spool_id: session.spool_id().to_owned(),
            desired_revision: session.revision(),
            capabilities: vec![extra_runs],
            ..ProberHello::default()
        };
        prober.sent_revision = session.revision();
        session.on_connected();
        session.on_welcome(CLUSTER);
        session.set_sends_unwritten(true);
        let joined = vec![ProberJoined { hello: Some(hello) }];
        self.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));
        self.acknowledge(index);
    }

    fn acknowledge(&mut self, index: usize) {
        let Prober { name, session: Some(session), .. } = &mut self.probers[index] else { return };
        let position = rows::position(&self.state, name, session.spool_id());
        assert!(session.on_ack(&position).is_none(), "the spool of {name} is outdated");
    }

    /// Advances to the next event, but not beyond `until_us`. Returns the messages of that moment.
    pub(crate) fn step(&mut self, until_us: i64) -> Vec<Preview> {
        let sessions = self.probers.iter().filter_map(|prober| prober.session.as_ref());
        let mut wakeups = Vec::from_iter(sessions.filter_map(Session::next_wakeup));
        let mut deadline_us = None;
        if self.is_running {
            deadline_us = probity_core::next_deadline(&self.state);
            let is_due = |row: &&OutboxRecord| probity_core::alerting::outbox::due(row, i64::MAX);
            let due = self.state.outbox.iter().filter(is_due);
            wakeups.extend(due.map(|row| row.next_attempt_at_us).chain(deadline_us));
            wakeups.extend(self.probers.iter().filter_map(|p| Some(EPOCH_US + p.leaves_us?)));
        }
        wakeups.extend(self.job.map(|(_, at_us)| EPOCH_US + at_us));
        let next_us = wakeups.into_iter().min().map_or(until_us, |at_us| at_us - EPOCH_US);
        self.truth.now_us = next_us.max(self.truth.now_us + STEP_US).min(until_us);

        self.run_job();
        (0..self.probers.len()).for_each(|prober| self.run_prober(prober));
        if !self.is_running {
            return Vec::new();
        }
        self.notice_silence();
        if deadline_us.is_some_and(|at_us| at_us <= self.time_us()) {
            self.tick();
        }
        (0..self.probers.len()).for_each(|prober| self.send_orders(prober));
        self.deliver()
    }

    fn notice_silence(&mut self) {
        let now_us = self.truth.now_us;
        let mut left = Vec::new();
        for prober in &mut self.probers {
            if prober.leaves_us.take_if(|at_us| *at_us <= now_us).is_some() {
                left.push(prober.name.clone());
            }
        }
        if !left.is_empty() {
            self.apply(Op::FleetChange(FleetChange { left, ..FleetChange::default() }));
        }
    }

    fn run_job(&mut self) {
        let Some((probe, at_us)) = self.job.filter(|(_, at)| *at <= self.truth.now_us) else {
            return;
        };
        let job = &self.history.probes[probe];
        self.job = Some((probe, at_us + job.interval_us));
        if !self.is_running {
            return;
        }
        let mut report = PushReport {
            check: format!("default/{}", job.name),
            id: self.index,
            ..PushReport::default()
        };
        match self.truth.request(probe, 0, 0) {
            Some(Errors::Silence) => return,
            Some(Errors::All | Errors::Percent(_) | Errors::Once) => {
                report.set_signal(JobSignal::Failure);
                report.message = "disk full".to_owned();
            }
            None => {}
        }
        self.apply(Op::PushReport(report));
    }

    fn run_prober(&mut self, index: usize) {
        let now_us = self.time_us();
        let Some(session) = &mut self.probers[index].session else { return };
        for slot in session.due(now_us) {
            let run = run(&mut self.truth, index, &slot);
            session.on_run_done(slot.assignment, slot.n, run, now_us);
        }
        session.close_rows(now_us);
        self.report(index);
    }

    fn report(&mut self, index: usize) {
        let now_us = self.time_us();
        while let Some(session) = self.probers[index].session.as_mut().filter(|_| self.is_running) {
            if session.write_need(now_us) != WriteNeed::None {
                session.commit().expect("stored");
            }
            let rows = session.rows_to_send();
            if rows.is_empty() {
                return;
            }
            self.apply(Op::AcceptRows(AcceptRows { rows }));
            self.acknowledge(index);
        }
    }

    fn send_orders(&mut self, index: usize) {
        let now_us = self.time_us();
        let Prober { name, session: Some(session), sent_revision, .. } = &mut self.probers[index]
        else {
            return;
        };
        if is_news(&self.state, name, *sent_revision) {
            let set = desired_since(&self.state, name, *sent_revision, 0);
            *sent_revision = set.revision;
            session.on_desired(set, now_us);
        }
    }

    fn deliver(&mut self) -> Vec<Preview> {
        let at_us = self.time_us();
        let messages = fixed::due_messages(&self.state, &self.config.links, at_us);
        let done = messages.iter().flat_map(|message| &message.rows).map(|row| EffectDone {
            episode: row.episode.clone(),
            receiver: row.receiver.clone(),
            revision: row.revision,
            delivered: true,
            status: 200,
            at_us,
            ..EffectDone::default()
        });
        let done = Vec::from_iter(done);
        if !done.is_empty() {
            self.apply(Op::EffectsDone(EffectsDone { done }));
        }
        messages
    }
}

/// Makes the request of a slot.
fn run(truth: &mut Truth<'_>, prober: usize, slot: &SlotStart) -> RunDone {
    let check = slot.spec().expect("an assignment").check;
    let probe = truth.history.probes.iter().position(|probe| check.contains(probe.name));
    let target = TARGETS.iter().position(|target| check.contains(target)).unwrap_or(0);
    let mut run = RunDone {
        reason: Reason::Good,
        started_at_us: EPOCH_US + truth.now_us,
        duration_us: REQUEST_US,
        ..RunDone::default()
    };
    if truth.request(probe.expect("a probe of the history"), target, prober).is_some() {
        run.reason = Reason::StatusMismatch;
        run.http_status = 502;
        run.message = "status 502, want 200-299".to_owned();
    }
    run
}
