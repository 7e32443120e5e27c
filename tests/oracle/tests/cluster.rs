//! Takes the real core and real prober sessions through a history, without Raft and in simulated
//! time. The targets log each request, which is the truth. Receivers accept each message at once.

use std::ops::Range;
use std::path::Path;

use probity_coordinator::config::CoordinatorConfig;
use probity_coordinator::fixed::{self, HistoryFiles, MEMBER, Preview};
use probity_core::desired::{desired_since, is_news};
use probity_core::restore::{INDEX_JUMP, into_new_cluster};
use probity_core::{COMMAND_VERSION, State, rows};
use probity_proto::slots::EXTRA_RUNS;
use probity_proto::times::SECOND_US;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_session::{Config, RunDone, Session, SlotStart, WriteNeed};
use redb::backends::InMemoryBackend;

use crate::history::{ALL, Act, EPOCH_US, Errors, History, NEW_NAME, TARGETS, ZONES};
use crate::resources::{self, Version};
use crate::truth::Truth;

const CLUSTER: &str = "oracle";
/// The shortest step, so that work which is always due cannot stop the clock.
const STEP_US: i64 = 1_000;
const REQUEST_US: u64 = 20_000;
const SLOW_REQUEST_US: u64 = 2_000_000;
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
    dir: &'a Path,
    config: CoordinatorConfig,
    pub(crate) state: State,
    pub(crate) truth: Truth<'a>,
    pub(crate) is_running: bool,
    index: u64,
    term: u64,
    probers: Vec<Prober>,
    versions: Vec<Version>,
    /// The job, and when it next reports.
    job: Option<(usize, i64)>,
}

impl<'a> Cluster<'a> {
    pub(crate) fn start(history: &'a History, dir: &'a Path) -> Cluster<'a> {
        let names = Vec::from_iter(history.probes.iter().map(|probe| probe.name));
        let prober = |index| Prober { name: format!("p{index}"), ..Prober::default() };
        let job = history.probes.iter().position(|probe| probe.is_job());
        let mut cluster = Cluster {
            history,
            dir,
            config: resources::configuration(history, &names, dir),
            state: State::new(),
            truth: Truth::new(history),
            is_running: false,
            index: 0,
            term: 0,
            probers: (0..history.probers.len()).map(prober).collect(),
            versions: names.iter().map(|&name| Version { name, targets: ALL, edits: 0 }).collect(),
            job: job.map(|probe| (probe, 7 * SECOND_US)),
        };
        let member = cluster.member();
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

    fn member(&self) -> MemberRecord {
        MemberRecord {
            id: MEMBER,
            name: self.config.name.clone(),
            max_command_version: COMMAND_VERSION,
            ..MemberRecord::default()
        }
    }

    pub(crate) fn name_of(&self, probe: usize) -> &'static str {
        self.versions[probe].name
    }

    /// The settings, whose status page names each probe as it is called now.
    pub(crate) fn present_config(&self) -> CoordinatorConfig {
        let names = Vec::from_iter(self.versions.iter().map(|version| version.name));
        resources::configuration(self.history, &names, self.dir)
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
        self.change(ApplyResources { put, ..ApplyResources::default() });
    }

    pub(crate) fn delete(&mut self, resources: &[Resource]) {
        let delete = resources.iter().map(key_of).collect();
        self.change(ApplyResources { delete, ..ApplyResources::default() });
    }

    fn change(&mut self, change: ApplyResources) {
        let base_revision = self.state.meta().resource_revision;
        self.apply(Op::ApplyResources(ApplyResources { base_revision, ..change }));
    }

    /// The probe, and its SLO if it has one.
    fn resources_of(&self, probe: usize) -> Vec<Resource> {
        resources::probe(&self.history.probes[probe], self.versions[probe])
    }

    fn put_probe(&mut self, probe: usize) {
        self.put(self.resources_of(probe));
    }

    fn rename(&mut self, probe: usize) {
        let delete = Vec::from_iter(self.resources_of(probe).iter().map(key_of));
        self.versions[probe].name = NEW_NAME;
        let put = self.resources_of(probe);
        let pairs = delete.iter().zip(&put);
        let renames = pairs
            .map(|(old, new)| Rename { from: Some(old.clone()), to: Some(key_of(new)) })
            .collect();
        self.change(ApplyResources { put, delete, renames, ..ApplyResources::default() });
    }

    /// Adds jobs that report one failure, and then stay silent.
    pub(crate) fn add_failed_jobs(&mut self, numbers: Range<usize>) -> Vec<Resource> {
        let jobs = resources::jobs(numbers);
        self.put(jobs.clone());
        for job in &jobs {
            let check = format!("default/{}", job.name);
            let mut report = PushReport { check, id: self.index, ..PushReport::default() };
            report.set_signal(JobSignal::Failure);
            self.apply(Op::PushReport(report));
        }
        jobs
    }

    /// Makes a new cluster of the records that a backup has. The files of the history stay.
    pub(crate) fn restore(&mut self) {
        let mut state = State::new();
        for (table, key, value) in self.state.rows() {
            state.load(table, key.as_str(), &value).expect("a stored record");
        }
        into_new_cluster(&mut state, self.index, "restored", self.member(), self.time_us())
            .expect("the backup is restored");
        self.state = state;
        self.index += INDEX_JUMP;
    }

    pub(crate) fn act(&mut self, act: Act) {
        match act {
            Act::Add { probe } => self.put_probe(probe),
            Act::Edit { probe } => {
                self.versions[probe].edits += 1;
                self.put_probe(probe);
            }
            Act::RemoveTarget { probe, target } => {
                self.versions[probe].targets &= !(1 << target);
                self.put_probe(probe);
            }
            Act::Rename { probe } => self.rename(probe),
            Act::Pause { probe, length_us } => {
                self.put(resources::window(self.name_of(probe), length_us, "pause"));
            }
            Act::StartWindow { probe, length_us } => {
                self.put(resources::window(self.name_of(probe), length_us, "continue"));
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
        session.on_welcome(&self.state.meta().cluster_id);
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
            Some(Errors::Slow) | None => {}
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

fn key_of(resource: &Resource) -> ResourceKey {
    let Resource { kind, namespace, name, .. } = resource;
    ResourceKey { kind: kind.clone(), namespace: namespace.clone(), name: name.clone() }
}

/// Makes the request of a slot.
fn run(truth: &mut Truth<'_>, prober: usize, slot: &SlotStart) -> RunDone {
    let check = slot.spec().expect("an assignment").check;
    let mut probes = truth.history.probes.iter();
    let probe = probes.position(|probe| probe.names().iter().any(|name| check.contains(name)));
    let target = TARGETS.iter().position(|target| check.contains(target)).unwrap_or(0);
    let mut run = RunDone {
        reason: Reason::Good,
        started_at_us: EPOCH_US + truth.now_us,
        duration_us: REQUEST_US,
        ..RunDone::default()
    };
    match truth.request(probe.expect("a probe of the history"), target, prober) {
        None => {}
        Some(Errors::Slow) => run.duration_us = SLOW_REQUEST_US,
        Some(Errors::All | Errors::Percent(_) | Errors::Once | Errors::Silence) => {
            run.reason = Reason::StatusMismatch;
            run.http_status = 502;
            run.message = "status 502, want 200-299".to_owned();
        }
    }
    run
}
