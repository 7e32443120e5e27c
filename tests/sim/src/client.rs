//! Simulated operators: they change and read resources, run game days and halt the cluster.
//!
//! Each operator has one request in progress. It retries with the same request id, and records what
//! it saw. The linearizability check uses these records.

mod service;

use std::collections::VecDeque;

use probity_core::{State, resource_key};
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_replica::Reply;

use crate::checks::history::{Entry, Kind};
use crate::member::{Request, Waiter, command};
use crate::net::Host;
use crate::plan::Fault;
use crate::world::{Event, Phase, World};

/// How many times a coordinator retries a change of resources after a conflict.
const CONFLICT_TRIES: u32 = 5;
/// After this many attempts, the outcome of a request counts as unknown.
const ATTEMPTS: u32 = 12;
/// How long a client tries to connect to a coordinator.
const CONNECT_TIMEOUT_US: u64 = 2_000_000;
/// After this time, a client notices that a coordinator has disappeared.
const PEER_SILENT_US: u64 = 3_000_000;
/// How long a silence lasts.
const SILENCE_US: u64 = 5_000_000;
/// The number of keys that are written and read.
const KEYS: u64 = 3;

/// A request of an operator.
#[derive(Debug, Clone)]
pub(crate) enum Ask {
    Init(InitCluster),
    Put(Vec<Resource>),
    Delete(ResourceKey),
    Read(String),
    StartDay(Box<GameDayPlan>),
    AbortDay(String),
    Halt,
    Lift,
    RemoveProber(String),
    /// Approves a new list of discovered targets for a probe. The cluster waits for this approval
    /// if the new list is more than 30% shorter than the current list. The number is the new list's
    /// revision.
    AcceptTargets(u64),
    /// Holds back all notifications for some seconds.
    Silence,
}

/// A call to a coordinator.
#[derive(Debug, Clone)]
pub(crate) struct Call {
    caller: Caller,
    ask: Ask,
}

/// The return address of a request: it says which simulated client gets the answer, and by which
/// route.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Caller {
    client: usize,
    op: u64,
    /// The coordinator that forwarded the request, as (host index, `life`). `life` identifies the
    /// process on that host. `None` if the request came directly from the client.
    via: Option<(usize, u64)>,
}

/// The answer to a request.
#[derive(Debug, Clone)]
pub(crate) enum Answer {
    Done {
        index: u64,
        name: String,
    },
    /// The cluster rejected the request, and nothing was changed. The rejection can come before or
    /// after the request enters the raft log.
    Refused,
    /// This coordinator does not lead. Nothing was proposed.
    NotLeader(Option<usize>),
    Unknown,
    Read(Option<String>),
}

#[derive(Debug)]
struct Current {
    op: u64,
    ask: Ask,
    attempt: u32,
    /// Whether an earlier attempt of this request may still take effect.
    maybe: bool,
    entry: Option<usize>,
}

/// A simulated operator.
#[derive(Debug, Default)]
pub(crate) struct Client {
    pub(crate) script: VecDeque<Ask>,
    current: Option<Current>,
    next_op: u64,
    target: usize,
    days: Vec<String>,
    /// Whether a request has succeeded since the end of all faults.
    pub(crate) served: bool,
}

/// Returns the value of a key in a state.
pub(crate) fn value_of(state: &State, key: &str) -> Option<String> {
    match &state.resources.get(&resource_key("Receiver", "default", key))?.spec {
        Some(Spec::Receiver(ReceiverSpec { receiver: Some(Receiver::Webhook(w)), .. })) => {
            Some(w.url.clone())
        }
        _ => None,
    }
}

/// Returns a Receiver named `key` that stores `value`. The simulation uses such resources as a
/// key-value store.
pub(crate) fn holder(key: &str, value: &str) -> Resource {
    let webhook = WebhookReceiver { url: value.to_owned(), ..WebhookReceiver::default() };
    Resource {
        kind: "Receiver".to_owned(),
        namespace: "default".to_owned(),
        name: key.to_owned(),
        document_json: value.to_owned(),
        spec: Some(Spec::Receiver(ReceiverSpec {
            receiver: Some(Receiver::Webhook(webhook)),
            ..Default::default()
        })),
        ..Resource::default()
    }
}

/// A silence that matches all alerts.
fn silence() -> AddSilence {
    let namespace = "default".to_owned();
    let labels = [("namespace".to_owned(), namespace.clone())].into();
    AddSilence { namespace, r#match: labels, duration_us: SILENCE_US, ..AddSilence::default() }
}

fn request_id(client: usize, op: u64) -> String {
    format!("client-{client}-{op}")
}

impl World {
    pub(crate) fn client_turn(&mut self, c: usize) {
        let is_idle = self.bad_day.is_some() && self.clients[c].script.is_empty();
        if self.clients[c].current.is_some() || is_idle {
            return;
        }
        let ask = self.clients[c].script.pop_front().unwrap_or_else(|| self.choose_request(c));
        let client = &mut self.clients[c];
        client.next_op += 1;
        let op = client.next_op;
        let kind = match &ask {
            Ask::Read(key) => Some((key.clone(), Kind::Read(None))),
            Ask::Put(resources) => resources
                .first()
                .filter(|r| r.name.starts_with("key"))
                .map(|r| (r.name.clone(), Kind::Write(Some(r.document_json.clone())))),
            Ask::Delete(key) if key.name.starts_with("key") => {
                Some((key.name.clone(), Kind::Write(None)))
            }
            Ask::Delete(_)
            | Ask::Init(_)
            | Ask::StartDay(_)
            | Ask::AbortDay(_)
            | Ask::Halt
            | Ask::Lift
            | Ask::RemoveProber(_)
            | Ask::AcceptTargets(_)
            | Ask::Silence => None,
        };
        let entry = kind.map(|(key, kind)| {
            self.checks.history.begin(Entry { key, kind, from: self.now, to: None })
        });
        client.current = Some(Current { op, ask, attempt: 0, maybe: false, entry });
        self.attempt(c);
    }

    /// Returns the name of a prober that the leader has marked as not alive, because its heartbeats
    /// stopped.
    fn silent_prober(&self) -> Option<String> {
        let node = self.members[self.leader()?].node.as_ref()?;
        node.replica().state().probers.iter().find(|p| !p.alive).map(|p| p.name.clone())
    }

    fn choose_request(&mut self, c: usize) -> Ask {
        if self.plan.has(Fault::ProberRemoved)
            && self.phase == Phase::Chaos
            && let Some(name) = self.silent_prober()
            && self.rng.clients.percent(20)
        {
            return Ask::RemoveProber(name);
        }
        if let Some(revision) = self.held_targets()
            && self.rng.clients.percent(20)
        {
            return Ask::AcceptTargets(revision);
        }
        let inventory = self.plan.has(Fault::Inventory);
        let rng = &mut self.rng.clients;
        let key = format!("key{}", rng.below(KEYS));
        let days = self.phase == Phase::Chaos;
        match rng.below(100) {
            0..35 => Ask::Read(key),
            64..67 if days => Ask::Put(vec![crate::setup::maintenance(rng)]),
            67..70 if days => Ask::Delete(ResourceKey {
                kind: "Maintenance".to_owned(),
                namespace: "default".to_owned(),
                name: format!("m{}", rng.below(3)),
            }),
            70..73 if days && inventory => Ask::Put(vec![crate::setup::found(rng)]),
            70..80 if days => Ask::Put(vec![crate::setup::probe(rng)]),
            80..83 if days => Ask::Delete(ResourceKey {
                kind: "Probe".to_owned(),
                namespace: "default".to_owned(),
                name: format!("p{}", rng.below(3)),
            }),
            83..93 if days => {
                Ask::StartDay(crate::setup::game_day(rng, c, self.plan.probers).into())
            }
            93..95 if days => self.clients[c].days.pop().map_or(Ask::Read(key), Ask::AbortDay),
            95..97 if days => Ask::Halt,
            97..99 if days => Ask::Lift,
            99..100 if days => Ask::Silence,
            35..40 => Ask::Delete(ResourceKey {
                kind: "Receiver".to_owned(),
                namespace: "default".to_owned(),
                name: key,
            }),
            _ => Ask::Put(vec![holder(&key, &format!("v{c}-{}", self.clients[c].next_op))]),
        }
    }

    fn attempt(&mut self, c: usize) {
        let (members, now) = (self.plan.hosts(), self.now);
        let client = &mut self.clients[c];
        let Some(current) = &mut client.current else { return };
        current.attempt += 1;
        if current.attempt > ATTEMPTS {
            // No other request can succeed before the group is initialised, so this one is retried
            // without a limit.
            let unknown = current.maybe || matches!(current.ask, Ask::Init(_));
            return self.finish(c, if unknown { None } else { Some(Answer::Refused) });
        }
        let (op, attempt) = (current.op, current.attempt);
        // A proxy or load balancer may send a call to any coordinator. So a read may reach one that
        // the others have removed.
        let anybody =
            self.rng.clients.percent(if matches!(current.ask, Ask::Read(_)) { 50 } else { 10 });
        let m = if anybody {
            self.rng.clients.below(members as u64) as usize
        } else {
            client.target % members
        };
        let call = Call { caller: Caller { client: c, op, via: None }, ask: current.ask.clone() };
        let patience = if matches!(call.ask, Ask::Read(_)) { 1_000_000 } else { 6_000_000 };
        // The call uses one connection, so it arrives once or not at all.
        if let Some(delay) =
            self.net.send(Host::Client(c), Host::Member(m), &mut self.counts).first()
            && self.members[m].accepts
        {
            self.at(now + delay, Event::Call { m, call });
        }
        self.after(patience, Event::ClientTimeout { c, op, attempt });
    }

    pub(crate) fn client_retry(&mut self, c: usize, op: u64, attempt: u32) {
        if self.clients[c].current.as_ref().is_some_and(|q| q.op == op && q.attempt == attempt) {
            self.attempt(c);
        }
    }

    pub(crate) fn client_timeout(&mut self, c: usize, op: u64, attempt: u32) {
        let client = &mut self.clients[c];
        let Some(current) = client.current.as_mut().filter(|q| q.op == op && q.attempt == attempt)
        else {
            return;
        };
        current.maybe = true;
        client.target += 1;
        self.attempt(c);
    }

    pub(crate) fn client_answer(&mut self, c: usize, op: u64, answer: Answer) {
        let client = &mut self.clients[c];
        let Some(current) = client.current.as_mut().filter(|q| q.op == op) else { return };
        match answer {
            Answer::NotLeader(hint) => {
                client.target = hint.unwrap_or(client.target + 1);
                let (attempt, wait) = (current.attempt, self.rng.clients.between(30_000, 200_000));
                self.after(wait, Event::ClientRetry { c, op, attempt });
            }
            Answer::Unknown => {
                current.maybe = true;
                client.target += 1;
                self.attempt(c);
            }
            Answer::Refused if current.maybe && !matches!(current.ask, Ask::Init(_)) => {
                self.finish(c, None)
            }
            answer => self.finish(c, Some(answer)),
        }
    }

    /// Ends a request. Without an answer, its outcome is unknown.
    fn finish(&mut self, c: usize, answer: Option<Answer>) {
        let Some(current) = self.clients[c].current.take() else { return };
        let again = match current.ask {
            Ask::Init(_) => answer.is_none(),
            Ask::Put(_) => current.ask.is_base() && !matches!(answer, Some(Answer::Done { .. })),
            Ask::Delete(_)
            | Ask::Read(_)
            | Ask::StartDay(_)
            | Ask::AbortDay(_)
            | Ask::Halt
            | Ask::Lift
            | Ask::RemoveProber(_)
            | Ask::AcceptTargets(_)
            | Ask::Silence => false,
        };
        match &answer {
            Some(Answer::Done { index, name }) => {
                self.counts.add("change acknowledged");
                self.counts.add_n(
                    "silent prober removed",
                    u64::from(matches!(current.ask, Ask::RemoveProber(_))),
                );
                self.counts.add_n(
                    "held targets accepted",
                    u64::from(matches!(current.ask, Ask::AcceptTargets(_))),
                );
                self.clients[c].served = true;
                self.checks.change_acked(*index, request_id(c, current.op));
                if !name.is_empty() && matches!(current.ask, Ask::StartDay(_)) {
                    self.clients[c].days.push(name.clone());
                }
            }
            Some(Answer::Read(_)) => {
                self.counts.add("read answered");
                self.clients[c].served = true;
            }
            Some(_) => self.counts.add("change refused"),
            None => self.counts.add("outcome unknown"),
        }
        if let Some(entry) = current.entry {
            match answer {
                Some(Answer::Read(value)) => self.checks.history.read(entry, value, self.now),
                Some(Answer::Done { .. }) => self.checks.history.written(entry, self.now),
                Some(_) => self.checks.history.discard(entry),
                None => {}
            }
        }
        if again {
            self.clients[c].script.push_front(current.ask);
        }
        let wait = self.rng.clients.skewed(5_000, 800_000);
        self.after(wait, Event::ClientTurn { c });
    }
}

impl Ask {
    fn changes_resources(&self) -> bool {
        matches!(self, Ask::Put(_) | Ask::Delete(_))
    }

    /// Whether this request creates the resources that every simulation starts with. They include
    /// the probe "steady", by which the request is recognised.
    fn is_base(&self) -> bool {
        matches!(self, Ask::Put(resources) if resources.iter().any(|r| r.name == "steady"))
    }
}
