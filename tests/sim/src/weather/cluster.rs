//! Takes the real core through the weather: one state, without Raft, as in a shift.
//!
//! Time jumps to the next thing that happens: a report, a deadline of the core, a due notification
//! or an act. Receivers accept each message at once, also while a prober's link is gone. The budget
//! of messages that the leader keeps for a chat is not simulated, so a chat gets no digests.

use std::collections::BTreeMap;

use clap::ValueEnum;
use probity_core::State;
use probity_core::alerting::{outbox, words};
use probity_proto::severity::is_urgent;
use probity_proto::times::SECOND_US;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::event::Event;
use super::files::PAGER;
use super::log::{Channel, Log, Message, Status, Topic};
use super::probers::Probers;
use super::script::{Act, JOB_EVERY_US, Weather};
use super::sites::{JOB, NAMES, Sites};
use super::zone_events::Link;
use super::{fleet, roster};
use crate::clock::EPOCH_US;

const NAMESPACE: &str = "default";
/// How often good runs are reported, as by `up`.
const BATCH_US: i64 = 5 * SECOND_US;
/// How often the core gets a command in quiet times. A minute would be a gap in its log.
const QUIET_BATCH_US: i64 = 55 * SECOND_US;
/// A time is not quiet for this long after a failed request or an event.
const UNREST_US: i64 = 90 * SECOND_US;
/// The time that a command takes, so that work which is always due cannot stop the clock.
const COMMAND_US: i64 = 1_000;

/// How the simulation spends quiet times, in which nothing fails and no alert but a ticket about a
/// budget is open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Pace {
    /// In quiet times, report good runs every 55 s, and let the core's deadlines wait for that
    Fast,
    /// Always report good runs every 5 s, and meet each deadline
    Exact,
}

/// What the outbox holds, as of one of its revisions.
#[derive(Default)]
struct Backlog {
    revision: u64,
    first_due_us: Option<i64>,
    /// Whether a receiver has yet to hear of an alert or of its end. Tickets about budgets and
    /// about zones that do not count stay open for days, and do not count.
    has_open_alert: bool,
}

impl Backlog {
    fn of(state: &State) -> Backlog {
        let waiting = state.outbox.iter().filter(|row| outbox::due(row, i64::MAX));
        let has_ended = |row: &OutboxRecord| {
            row.resolved && (row.delivered_revision == row.revision || !row.offered)
        };
        let open = state.outbox.iter().filter(|row| !has_ended(row));
        let mut open = open.filter_map(|row| state.episodes.get(&row.episode));
        Backlog {
            revision: state.outbox.revision(),
            first_due_us: waiting.map(|row| row.next_attempt_at_us - EPOCH_US).min(),
            has_open_alert: open.any(|e| {
                is_urgent(e.severity_text())
                    || !matches!(topic(e), Topic::Budget | Topic::UncountedZone)
            }),
        }
    }
}

struct Cluster<'a> {
    pace: Pace,
    backlog: Backlog,
    weather: &'a Weather,
    resources: Vec<Resource>,
    state: State,
    index: u64,
    now_us: i64,
    last_batch_us: i64,
    probers: Probers<'a>,
    log: Log,
}

/// Returns what a cluster at this command version sends in the weather.
pub(super) fn run(weather: &Weather, resources: &[Resource], version: u32, pace: Pace) -> Log {
    let mut cluster = Cluster {
        pace,
        backlog: Backlog::default(),
        weather,
        resources: resources.to_vec(),
        state: State::new(),
        index: 0,
        now_us: 0,
        last_batch_us: 0,
        probers: Probers::new(weather),
        log: Log::default(),
    };
    cluster.set_up(version);
    for (at_us, act) in weather.acts() {
        cluster.run_until(at_us);
        cluster.act(act);
    }
    cluster.run_until(weather.end_us());
    assert_eq!(cluster.state.meta().refused_rows, 0, "the core has refused rows");
    cluster.log.failed = cluster.probers.failed;
    cluster.log.looks = cluster.probers.looked;
    cluster.log
}

impl Cluster<'_> {
    fn try_apply(&mut self, op: Op) -> Result<(), Refused> {
        self.index += 1;
        let command =
            Command { time_us: EPOCH_US + self.now_us, op: Some(op), ..Command::default() };
        let newest = self.state.meta().desired_revision;
        let result = probity_core::apply(&mut self.state, self.index, &command).result;
        if self.state.meta().desired_revision != newest {
            self.probers.follow(&self.state);
        }
        if self.state.outbox.revision() != self.backlog.revision {
            self.backlog = Backlog::of(&self.state);
        }
        match result {
            Some(command_result::Result::Refused(refused)) => Err(refused),
            Some(command_result::Result::Applied(_)) | None => Ok(()),
        }
    }

    fn apply(&mut self, op: Op) {
        self.try_apply(op).expect("the core accepts the command");
    }

    fn put(&mut self, put: Vec<Resource>) {
        let base_revision = self.state.meta().resource_revision;
        self.apply(Op::ApplyResources(ApplyResources { base_revision, put, ..Default::default() }));
        self.probers.follow(&self.state);
    }

    fn set_up(&mut self, version: u32) {
        let cluster_id = "weather".to_owned();
        self.apply(Op::InitCluster(InitCluster { cluster_id, version, ..Default::default() }));
        let leader = LeaderStarted { member: 1, term: 1, command_version: version };
        self.apply(Op::LeaderStarted(leader));
        let fleet = self.weather.fleet;
        self.act(Act::Link(Link::Join(fleet.hosts_in(0..fleet.zones))));
        for resource in &mut self.resources {
            if let Some(Spec::Probe(probe)) = &mut resource.spec
                && resource.name != NAMES[JOB]
            {
                probe.interval_us = self.weather.long_interval_us.unwrap_or(probe.interval_us);
            }
        }
        self.put(self.resources.clone());
    }

    fn is_quiet(&self) -> bool {
        let is_near = |event: &Event| {
            // The core waits longer for a job if commands have paused since its last report.
            let lead_us = if event.sites.has(JOB) { JOB_EVERY_US } else { 0 };
            (event.from_us - lead_us - UNREST_US..event.until_us + UNREST_US).contains(&self.now_us)
        };
        self.pace == Pace::Fast
            && !self.backlog.has_open_alert
            && self.probers.failed.last().is_none_or(|(at_us, _)| at_us + UNREST_US < self.now_us)
            && !self.weather.around(self.now_us).iter().any(is_near)
    }

    /// When the next batch is due, and the next tick.
    fn timers_us(&self) -> (i64, i64) {
        if self.is_quiet() {
            return (self.last_batch_us + QUIET_BATCH_US, i64::MAX);
        }
        let deadline_us = probity_core::next_deadline(&self.state).unwrap_or(i64::MAX) - EPOCH_US;
        let batch_us = (self.last_batch_us / BATCH_US + 1) * BATCH_US;
        (batch_us, deadline_us.max(self.now_us + COMMAND_US))
    }

    fn run_until(&mut self, until_us: i64) {
        while self.now_us < until_us {
            let (batch_us, tick_us) = self.timers_us();
            let due_us = self.backlog.first_due_us.unwrap_or(i64::MAX).max(self.now_us);
            let next_us = until_us.min(batch_us).min(tick_us).min(due_us);
            let urgent = self.probers.run_until(next_us);
            self.now_us = self.now_us.max(urgent.map_or(next_us, |(at_us, _)| at_us));
            if let Some((_, assignment)) = urgent {
                let rows = Vec::from_iter(self.probers.take_row(assignment));
                self.apply(Op::AcceptRows(AcceptRows { rows }));
            } else if self.now_us >= batch_us {
                self.report_batch();
            } else if self.now_us >= tick_us {
                self.apply(Op::Tick(Tick {}));
            }
            if self.backlog.first_due_us.is_some_and(|at_us| at_us <= self.now_us) {
                self.deliver();
                self.now_us += COMMAND_US;
            }
        }
    }

    fn report_batch(&mut self) {
        self.last_batch_us = self.now_us;
        self.probers.follow(&self.state);
        let rows = self.probers.take_all_rows();
        self.apply(Op::AcceptRows(AcceptRows { rows }));
    }

    fn act(&mut self, act: Act) {
        match act {
            Act::JobReports => {
                let check = format!("{NAMESPACE}/{}", NAMES[JOB]);
                let report = PushReport { check, id: self.index, ..PushReport::default() };
                self.apply(Op::PushReport(report));
            }
            Act::Edit(sites) => self.edit(sites, |probe| probe.timeout_us -= 1_000),
            Act::ChangeHost(sites) => self.edit(sites, change_host),
            Act::Link(link) => {
                for op in roster::change(&mut self.probers.roster, self.weather.fleet, link) {
                    self.apply(op);
                }
                self.probers.follow(&self.state);
            }
            Act::Acknowledge => {
                for key in self.log.acknowledge(self.now_us) {
                    // The core can have forgotten a key, and the pager ignores the answer.
                    let _ = self.try_apply(Op::ReceiverEvent(ReceiverEvent {
                        namespace: NAMESPACE.to_owned(),
                        receiver: PAGER.to_owned(),
                        episode: format!("{NAMESPACE}#{key}"),
                        kind: ReceiverEventKind::Acknowledged as i32,
                        at_us: EPOCH_US + self.now_us,
                    }));
                }
            }
            Act::Suspend { until_us } => {
                while self.probers.run_until(until_us).is_some() {}
                let skipped_us = until_us - self.now_us;
                self.now_us = until_us;
                self.apply(Op::SetClock(SetClock { ahead_us: 0, skipped_us }));
            }
        }
    }

    fn edit(&mut self, sites: Sites, change: fn(&mut ProbeSpec)) {
        let mut edited = Vec::new();
        for resource in &mut self.resources {
            if let Some(Spec::Probe(probe)) = &mut resource.spec
                && sites.overlaps(Sites::named_in(&resource.name))
            {
                change(probe);
                resource.document_json.push(' ');
                edited.push(resource.clone());
            }
        }
        self.put(edited);
    }

    /// Sends the due rows. Those of one receiver, key and kind are one message.
    fn deliver(&mut self) {
        let at_us = EPOCH_US + self.now_us;
        let mut messages: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mut done = Vec::new();
        for row in self.state.outbox.iter().filter(|row| outbox::due(row, at_us)) {
            if let Some(episode) = self.state.episodes.get(&row.episode) {
                let kind = (&row.receiver, key(row, episode), row.resolved, row.notice);
                messages.entry(kind).or_default().push((row, episode));
            }
            done.push(EffectDone {
                episode: row.episode.clone(),
                receiver: row.receiver.clone(),
                revision: row.revision,
                delivered: true,
                status: 200,
                at_us,
                ..EffectDone::default()
            });
        }
        for alerts in messages.values() {
            self.log.receive(message(&self.state, self.now_us, alerts));
        }
        if !done.is_empty() {
            self.apply(Op::EffectsDone(EffectsDone { done }));
        }
    }
}

fn change_host(probe: &mut ProbeSpec) {
    if let Some(CheckKind { kind: Some(check_kind::Kind::Http(http)) }) = &mut probe.kind {
        http.url = http.url.replace("://", "://w");
    }
    for target in &mut probe.targets {
        target.address = target.address.replace("://", "://w");
    }
}

fn key(row: &OutboxRecord, episode: &EpisodeRecord) -> u64 {
    if row.group == 0 { episode.number } else { row.group }
}

fn label<'e>(episode: &'e EpisodeRecord, name: &str) -> &'e str {
    episode.labels.get(name).map_or("", String::as_str)
}

fn topic(episode: &EpisodeRecord) -> Topic {
    match label(episode, "alertname") {
        "ProbityErrorBudgetBurn" => Topic::Budget,
        "ProbityCertificateExpires" => Topic::Certificate,
        "ProbityZoneNotCounted" => Topic::UncountedZone,
        name if name.starts_with("ProbityProbe") && !name.starts_with("ProbityProber") => {
            Topic::Failure
        }
        _ => Topic::Monitor,
    }
}

/// Makes one message of `alerts`, which must not be empty.
fn message(state: &State, at_us: i64, alerts: &[(&OutboxRecord, &EpisodeRecord)]) -> Message {
    let (row, first) = alerts[0];
    let status = match row.notice() {
        _ if row.resolved => Status::Resolved,
        Notice::Acknowledged | Notice::Unacknowledged => Status::Notice,
        _ if alerts.iter().all(|(row, _)| row.resolve_follows) => Status::Over,
        Notice::State | Notice::Reminder => Status::Firing,
    };
    let episodes = || alerts.iter().map(|(_, episode)| *episode);
    let names = episodes().flat_map(|episode| [label(episode, "probe"), label(episode, "slo")]);
    let mut rules: Vec<String> =
        episodes().map(|e| format!("{}/{}", label(e, "alertname"), e.rule)).collect();
    rules.sort();
    rules.dedup();
    let titles: Vec<String> = episodes().map(|episode| words::of(state, episode).heading).collect();
    Message {
        at_us,
        channel: if row.receiver == PAGER { Channel::Pager } else { Channel::Chat },
        key: key(row, first),
        status,
        is_urgent: episodes().any(|episode| is_urgent(episode.severity_text())),
        topic: episodes().map(topic).find(|t| *t == Topic::Failure).unwrap_or(topic(first)),
        sites: names.map(Sites::named_in).fold(Sites::default(), Sites::with),
        zones: titles.iter().flat_map(|title| fleet::zones_blamed_in(title)).collect(),
        text: format!("{} {:?}", rules.join(" "), titles[0]),
    }
}
