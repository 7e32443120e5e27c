//! Simulates a shift on call: outages overlap and return, while people acknowledge, silence, edit
//! and delete.
//!
//! Probity itself is well, and a shift lasts 65 minutes. So this applies commands to one state,
//! without Raft, whose faults the other seeds cover. Reports are late and deliveries fail at
//! random. `judge.rs` compares the script with what people received.

mod judge;
mod log;
mod resources;
mod script;

use std::collections::BTreeMap;

use probity_core::alerting::{incidents, outbox};
use probity_core::{COMMAND_VERSION, State, assign, invariants};
use probity_proto::check::CheckName;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::clock::EPOCH_US;
use crate::report::{Counts, Report, Trace, Violation};
use crate::rng::Rng;
use log::{Act, Log, Message, Page, SILENCE_S};
use script::{SHIFT_S, Script, family};

const SECOND_US: u64 = 1_000_000;
const NAMESPACE: &str = "default";

struct Shift {
    script: Script,
    rng: Rng,
    state: State,
    index: u64,
    second: u64,
    /// The number of each prober's last row.
    sequences: BTreeMap<String, u64>,
    log: Log,
    /// What each closed incident said when it closed.
    history: BTreeMap<u64, String>,
    counts: Counts,
}

/// Simulates the shift of one seed.
pub(crate) fn run(seed: u64) -> Report {
    let mut shift = Shift {
        script: Script::new(seed),
        rng: Rng::new(seed, "people"),
        state: State::new(),
        index: 0,
        second: 0,
        sequences: BTreeMap::new(),
        log: Log::default(),
        history: BTreeMap::new(),
        counts: Counts::default(),
    };
    shift.set_up();
    let broken = (1..SHIFT_S).find_map(|second| shift.turn(second));
    let broken = broken.or_else(|| Some(("R17", judge::complaint(&shift.script, &shift.log)?)));
    let Shift { script, log, mut counts, second, .. } = shift;
    counts.add_n("shift: outages", judge::outages(&script));
    let story = format!("{script:?}; {:?}; {:?}", log.pages, log.acts);
    let mut trace = Trace::new();
    trace.bytes(story.as_bytes());
    let at_us = second * SECOND_US;
    let violation =
        broken.map(|(rule, why)| Violation { rule, detail: format!("{why}; {story}"), at_us });
    Report { seed, counts, violation, trace: trace.hash() }
}

impl Shift {
    fn now_us(&self) -> i64 {
        EPOCH_US + (self.second * SECOND_US) as i64
    }

    /// Returns whether the command was accepted.
    fn apply(&mut self, op: Op) -> bool {
        self.index += 1;
        let command = Command { time_us: self.now_us(), ..*crate::member::command(op) };
        let result = probity_core::apply(&mut self.state, self.index, &command).result;
        matches!(result, Some(command_result::Result::Applied(_)))
    }

    fn change(&mut self, put: Vec<Resource>, delete: Vec<ResourceKey>) -> bool {
        let base_revision = self.state.meta().resource_revision;
        self.apply(Op::ApplyResources(ApplyResources {
            base_revision,
            put,
            delete,
            ..Default::default()
        }))
    }

    fn set_up(&mut self) {
        let cluster_id = "sim".to_owned();
        self.apply(Op::InitCluster(InitCluster {
            cluster_id,
            version: COMMAND_VERSION,
            ..Default::default()
        }));
        self.apply(Op::LeaderStarted(LeaderStarted { member: 1, term: 1, command_version: 0 }));
        let hello = |p| Some(ProberHello { name: format!("p{p}"), ..ProberHello::default() });
        let joined = (0..3).map(|p| ProberJoined { hello: hello(p) }).collect();
        self.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));
        self.change(resources::of(&self.script), Vec::new());
    }

    /// Lets one second pass. Returns a rule that is broken, and how.
    fn turn(&mut self, second: u64) -> Option<(&'static str, String)> {
        self.second = second;
        if probity_core::next_deadline(&self.state).is_some_and(|at| at <= self.now_us()) {
            self.apply(Op::Tick(Tick {}));
        }
        self.report();
        self.deliver();
        if self.rng.below(1_000) < self.script.eagerness {
            self.act();
        }
        if !second.is_multiple_of(10) {
            return None;
        }
        if let Some(broken) = invariants::check(&self.state).first() {
            return Some(("invariant", format!("{broken:?}")));
        }
        Some(("R15", self.changed_history()?))
    }

    fn report(&mut self) {
        let mut rows = Vec::new();
        for a in self.state.assignments.iter() {
            let Some(name) = CheckName::parse(&a.check) else { continue };
            if a.next_n >= assign::end_n(a, self.now_us()) || self.rng.percent(25) {
                continue;
            }
            let second = (assign::schedule(a).due(a.next_n) - EPOCH_US) as u64 / SECOND_US;
            let fails = self.script.fails((name.probe, name.target), second, a.next_n);
            let reason = if fails { Reason::ConnectRefused } else { Reason::Good };
            let sequence = self.sequences.entry(a.prober.clone()).or_default();
            *sequence += 1;
            rows.push(ReportRow {
                prober: a.prober.clone(),
                spool_id: a.prober.clone(),
                sequence: *sequence,
                assignment: a.id,
                first_n: a.next_n,
                outcomes: vec![OutcomeRun { count: 1, reason: reason as i32, slower_than: 0 }],
                ..ReportRow::default()
            });
        }
        self.apply(Op::AcceptRows(AcceptRows { rows }));
    }

    fn deliver(&mut self) {
        let at_us = self.now_us();
        let due = self.state.outbox.iter().filter(|row| outbox::due(row, at_us));
        let delivered = self.rng.percent(85);
        let mut done = Vec::new();
        for row in due.cloned().collect::<Vec<_>>() {
            if delivered {
                self.receive(&row);
            }
            let next_at_us = if delivered { 0 } else { at_us + SECOND_US as i64 };
            let OutboxRecord { episode, receiver, revision, .. } = row;
            done.push(EffectDone {
                episode,
                receiver,
                revision,
                delivered,
                at_us,
                next_at_us,
                ..EffectDone::default()
            });
        }
        if !done.is_empty() {
            self.apply(Op::EffectsDone(EffectsDone { done }));
        }
    }

    fn receive(&mut self, row: &OutboxRecord) {
        let Some(episode) = self.state.episodes.get(&row.episode) else { return };
        let label = |name: &str| episode.labels.get(name).cloned();
        let probe = label("probe").or_else(|| label("slo")).unwrap_or_default();
        let named = (probe, label("target").unwrap_or_default());
        let at_s = self.second;
        if row.receiver == "chat" {
            return self.log.chat.push(Message { at_s, named, is_resolved: row.resolved });
        }
        let key = if row.group == 0 { episode.number } else { row.group };
        // A pager gets an outage that is over with its lowest priority, which wakes nobody.
        let is_past = row.resolve_follows && episode.ending() == Ending::Recovered;
        if (is_past || row.resolved) && !self.log.pages.contains_key(&key) {
            return;
        }
        let page = self.log.pages.entry(key).or_insert_with(|| {
            self.counts.add("shift: pages");
            let family = family(&named.0).to_owned();
            Page { family, link: episode.incident, opened_s: at_s, ..Page::default() }
        });
        if row.resolved {
            page.resolved_s.get_or_insert(at_s);
        } else if row.notice() == Notice::Acknowledged {
            page.acknowledged_s.get_or_insert(at_s);
        } else {
            page.named.insert(named);
        }
    }

    /// Lets a person do something about one of the pages that ring.
    fn act(&mut self) {
        let rings = |page: &Page| page.resolved_s.is_none() && page.acknowledged_s.is_none();
        let ringing = self.log.pages.iter().filter(|(_, page)| rings(page));
        let ringing: Vec<_> = ringing.map(|(key, p)| (*key, p.link, p.family.clone())).collect();
        if ringing.is_empty() {
            return;
        }
        let (key, incident, family) = self.rng.pick(&ringing).clone();
        let namespace = NAMESPACE.to_owned();
        let (act, is_done) = match self.rng.below(10) {
            0..3 => {
                let op = Acknowledge { namespace, incident, ..Acknowledge::default() };
                (Act::AcknowledgeIncident, self.apply(Op::Acknowledge(op)))
            }
            3..6 => {
                self.log.pages.entry(key).or_default().acknowledged_s = Some(self.second);
                let event = ReceiverEvent {
                    namespace,
                    receiver: "pager".to_owned(),
                    episode: format!("{NAMESPACE}#{key}"),
                    kind: ReceiverEventKind::Acknowledged as i32,
                    at_us: self.now_us(),
                };
                (Act::Acknowledge, self.apply(Op::ReceiverEvent(event)))
            }
            6 => {
                let duration_us = SILENCE_S * SECOND_US;
                let op = AddSilence { namespace, incident, duration_us, ..AddSilence::default() };
                (Act::Silence, self.apply(Op::AddSilence(op)))
            }
            7 if family == "db" => {
                let cart =
                    ResourceKey { kind: "Probe".to_owned(), namespace, name: "cart".to_owned() };
                (Act::Delete, self.change(Vec::new(), vec![cart]))
            }
            _ => {
                let timeout_us = self.rng.between(SECOND_US, 2 * SECOND_US);
                let edited = resources::probe(&self.script, &family, timeout_us);
                (Act::Edit, self.change(vec![edited], Vec::new()))
            }
        };
        if is_done {
            self.counts.add(match act {
                Act::Acknowledge | Act::AcknowledgeIncident => "shift: acknowledged",
                Act::Silence => "shift: silenced",
                Act::Edit => "shift: a probe was edited",
                Act::Delete => "shift: a probe was deleted",
            });
            if matches!(act, Act::Acknowledge | Act::AcknowledgeIncident)
                && self.is_about_to_recur(&family)
            {
                self.counts.add("rare: a relapse just after the acknowledgement of a recovery");
            }
            self.log.acts.push((self.second, act, family));
        }
    }

    /// Whether a family of probes has worked for 10 s, and fails again within 5 s.
    fn is_about_to_recur(&self, name: &str) -> bool {
        let own = self.script.failures.iter().filter(|failure| family(failure.thing.0) == name);
        let next = own.filter(|failure| failure.until_s + 10 > self.second).map(|f| f.from_s).min();
        next.is_some_and(|from_s| (self.second..=self.second + 5).contains(&from_s))
    }

    /// The time of the oldest run that its prober has not reported yet.
    fn reported_until_us(&self) -> i64 {
        let all = self.state.assignments.iter();
        let waiting = all.filter(|a| a.next_n < assign::end_n(a, self.now_us()));
        waiting.map(|a| assign::schedule(a).due(a.next_n)).min().unwrap_or(i64::MAX)
    }

    /// Returns how a closed incident has changed, once all runs before its end were reported.
    fn changed_history(&mut self) -> Option<String> {
        let reported_until_us = self.reported_until_us();
        let all = incidents::all(&self.state);
        let describe = |incident: &incidents::Incident<'_>| {
            let alerts: Vec<&str> = incident.episodes().iter().map(|e| e.id.as_str()).collect();
            let facts = (
                incident.resolved_at_us().filter(|at_us| *at_us <= reported_until_us)?,
                incident.periods(&self.state),
                incident.acknowledgement(),
            );
            Some(format!("{alerts:?} {facts:?}"))
        };
        let closed: BTreeMap<u64, String> = all
            .iter()
            .filter_map(|(number, incident)| Some((*number, describe(incident)?)))
            .collect();
        let before = std::mem::replace(&mut self.history, closed);
        let (number, was) =
            before.iter().find(|(number, was)| self.history.get(number) != Some(was))?;
        Some(format!("closed incident {number} was {was}, and is {:?}", self.history.get(number)))
    }
}
