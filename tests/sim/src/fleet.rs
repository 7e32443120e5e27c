//! Simulates the streams between probers and coordinators. A stream delivers its messages
//! completely and in order until it breaks. The coordinator's side mirrors
//! `coordinator/src/fleet/mod.rs`.

use std::collections::VecDeque;

use probity_core::desired::{desired_since, is_news};
use probity_core::gameday::LEASE_US;
use probity_proto::v1::command::Op;
use probity_proto::v1::coordinator_message::Message as ToProber;
use probity_proto::v1::prober_message::Message as FromProber;
use probity_proto::v1::*;
use probity_session::routing::Symptom;
use prost::Message as _;

use crate::bad_link::{Size, Tunnel};
use crate::member::{ProberInput, Request, Waiter, command};
use crate::net::Host;
use crate::world::{Event, World};

/// How many commits a coordinator queues for each prober. The reports wait there to be committed.
/// When the queue is full, the coordinator stops reading from that prober.
const ROWS_WAITING: usize = 4;
/// The time between two heartbeats of a prober.
pub(crate) const HEARTBEAT_US: u64 = 1_000_000;
/// How often a prober sends the rows of steady checks (those whose last runs were good).
const FLUSH_US: u64 = 2_000_000;
/// A connection breaks if its keep-alive waits this long behind other data.
const KEEP_ALIVE_US: u64 = 2_000_000;

/// A stream between a prober and a coordinator.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) p: usize,
    pub(crate) prober_life: u64,
    pub(crate) m: usize,
    pub(crate) member_life: u64,
    pub(crate) tunnel: Option<Tunnel>,
    broken: bool,
    /// The arrival time of the newest message in each direction. The next message cannot overtake
    /// it.
    arrives: [u64; 2],
}

/// The coordinator's side of a stream.
#[derive(Debug)]
pub(crate) struct Session {
    prober: String,
    spool_id: String,
    joined: bool,
    waiting: VecDeque<FromProber>,
    committing: bool,
    /// Messages from the prober that the coordinator has not read yet. They pile up here while the
    /// report queue, `waiting`, is full.
    unread: VecDeque<FromProber>,
    /// The newest revision of the desired set that was sent to the prober.
    sent: u64,
    sent_halted: Option<bool>,
}

impl World {
    /// A prober connects to a coordinator.
    pub(crate) fn connect(&mut self, p: usize, life: u64, m: usize) {
        if self.probers[p].life != life {
            return;
        }
        let tunnel = self.take_tunnel(p).filter(|t| self.members[t.leader].node.is_some());
        let m = tunnel.map_or(m, |tunnel| tunnel.leader);
        if tunnel.is_none() && !self.can_connect(p, m) {
            if self.probers[p].process.as_ref().is_some_and(|q| q.ways.named == Some(m)) {
                self.search(p, m, Symptom::NoConnection);
            }
            return self.connect_later(p, None);
        }
        self.next_stream += 1;
        let stream = self.next_stream;
        let member_life = self.members[m].life;
        self.streams.insert(
            stream,
            Stream { p, prober_life: life, m, member_life, tunnel, broken: false, arrives: [0; 2] },
        );
        if tunnel.is_some() {
            self.plan_link_test(stream);
        }
        self.prober_connected(p, stream);
    }

    /// Whether prober `p` can open a direct connection to member `m`.
    pub(crate) fn can_connect(&self, p: usize, m: usize) -> bool {
        self.accepts_from(Host::Prober(p), m) && !self.link_loses(p, m, Size::Small)
    }

    pub(crate) fn accepts_from(&self, from: Host, m: usize) -> bool {
        self.members[m].node.is_some()
            && self.members[m].accepts
            && (self.paused(m).is_none() || self.members[m].disk_hangs)
            && !self.net.is_blocked(from, Host::Member(m))
            && !self.net.is_blocked(Host::Member(m), from)
    }

    /// Breaks a stream. Each side notices it some time later.
    pub(crate) fn break_stream(&mut self, stream: u64, slowly: bool) {
        let Some(s) = self.streams.get_mut(&stream).filter(|s| !s.broken) else { return };
        s.broken = true;
        self.counts.add("stream broken");
        // If only the process died, its host closes the connection at once. If the host died, only
        // missing keep-alives show it.
        let most = if slowly { 10_000_000 } else { 5_000 };
        let (a, b) = (self.rng.hosts.below(most), self.rng.hosts.below(most));
        self.after(a, Event::MemberLearnsBreak { stream });
        self.after(b, Event::ProberLearnsBreak { stream });
        if slowly {
            self.on_stream_hangs(stream);
        }
    }

    fn arrival(&mut self, stream: u64, up: bool, size: Size) -> Option<u64> {
        let s = self.streams.get(&stream).filter(|s| !s.broken)?;
        let (p, m) = (Host::Prober(s.p), Host::Member(s.m));
        let (from, to) = if up { (p, m) } else { (m, p) };
        let prober = s.p;
        let delay = match s.tunnel {
            Some(tunnel) => self.tunnel_delay(prober, tunnel, size),
            None if self.link_loses(prober, s.m, size) => None,
            None => self.net.stream(from, to, &mut self.counts),
        };
        let Some(delay) = delay else {
            self.break_stream(stream, true);
            return None;
        };
        let at = self.now + delay;
        let last = &mut self.streams.get_mut(&stream)?.arrives[usize::from(up)];
        *last = at.max(*last + 1);
        Some(*last)
    }

    pub(crate) fn tell_member(&mut self, stream: u64, message: FromProber) {
        let size = if matches!(message, FromProber::Rows(_)) { Size::Large } else { Size::Small };
        let message = Box::new(ProberMessage { message: Some(message) });
        let Some(mut at) = self.arrival(stream, true, size) else { return };
        let Some(s) = self.streams.get_mut(&stream) else { return };
        if let Some(bytes_per_s) = self.probers[s.p].uplink_bytes_per_s {
            at += message.encoded_len() as u64 * 1_000_000 / bytes_per_s;
            s.arrives[1] = at;
            if at - self.now > KEEP_ALIVE_US {
                return self.break_stream(stream, true);
            }
        }
        self.at(at, Event::ToMember { stream, message });
    }

    fn tell_prober(&mut self, stream: u64, message: ToProber) {
        let size = if matches!(message, ToProber::Desired(_)) { Size::Large } else { Size::Small };
        if let Some(at) = self.arrival(stream, false, size) {
            self.at(
                at,
                Event::ToProber {
                    stream,
                    message: Box::new(CoordinatorMessage { message: Some(message) }),
                },
            );
        }
    }

    /// Returns the coordinator and the prober of a stream. Returns `None` if the coordinator's
    /// process has ended since the stream was opened.
    fn served(&self, stream: u64) -> Option<(usize, usize)> {
        let s = self.streams.get(&stream)?;
        (self.members[s.m].life == s.member_life && self.members[s.m].node.is_some())
            .then_some((s.m, s.p))
    }

    pub(crate) fn member_hears(&mut self, stream: u64, message: ProberMessage) {
        let Some((m, _)) = self.served(stream) else { return };
        let mono = self.members[m].clock.mono_us(self.now);
        let Some(node) = &mut self.members[m].node else { return };
        match message.message {
            Some(FromProber::Hello(hello)) => {
                if !node.leadership.leading {
                    return self.not_leader(m, stream);
                }
                node.heard.insert(hello.name.clone(), mono);
                let is_older = |s: &Session| s.prober == hello.name && s.spool_id == hello.spool_id;
                let older = node.sessions.iter().find(|(_, s)| is_older(s)).map(|(id, _)| *id);
                let session = Session {
                    prober: hello.name.clone(),
                    spool_id: hello.spool_id.clone(),
                    joined: false,
                    waiting: VecDeque::new(),
                    committing: false,
                    unread: VecDeque::new(),
                    sent: if hello.cluster_id == node.replica().state().meta().cluster_id {
                        hello.desired_revision
                    } else {
                        0
                    },
                    sent_halted: None,
                };
                node.sessions.insert(stream, session);
                if let Some(older) = older {
                    self.counts.add("older stream of a prober ended");
                    self.not_leader(m, older);
                }
                let op = Op::FleetChange(FleetChange {
                    joined: vec![ProberJoined { hello: Some(hello) }],
                    ..FleetChange::default()
                });
                self.propose_for(m, stream, command(op), ProberInput::Hello);
            }
            Some(said) => {
                let Some(session) = node.sessions.get_mut(&stream).filter(|s| s.joined) else {
                    return;
                };
                session.unread.push_back(said);
                self.read_on(m, stream);
            }
            None => {}
        }
    }

    /// Lets member `m` read the messages that a prober has sent on `stream`. Each report enters a
    /// queue, where it waits to be committed. Reading stops at a report that does not fit into the
    /// queue, so later heartbeats stay unread too.
    fn read_on(&mut self, m: usize, stream: u64) {
        loop {
            let Some(session) =
                self.members[m].node.as_mut().and_then(|n| n.sessions.get_mut(&stream))
            else {
                return;
            };
            match session.unread.pop_front() {
                Some(FromProber::Heartbeat(heartbeat)) => {
                    self.heartbeat_heard(m, stream, &heartbeat)
                }
                Some(report)
                    if session.waiting.len() < ROWS_WAITING * self.plan.reports_per_commit =>
                {
                    session.waiting.push_back(report);
                    self.commit_next(m, stream);
                }
                Some(report) => {
                    session.unread.push_front(report);
                    return self.counts.add("report waits behind a full queue");
                }
                None => return,
            }
        }
    }

    /// Returns the probers that have unread messages waiting at cluster member `m`. An unread
    /// message may be a heartbeat, so the member must not declare these probers dead.
    pub(crate) fn unheard(&self, m: usize) -> Vec<String> {
        let sessions = self.members[m].node.iter().flat_map(|n| n.sessions.values());
        sessions.filter(|s| !s.unread.is_empty()).map(|s| s.prober.clone()).collect()
    }

    fn heartbeat_heard(&mut self, m: usize, stream: u64, heartbeat: &Heartbeat) {
        let mono = self.members[m].clock.mono_us(self.now);
        let now_us = self.cluster_us(m);
        let Some(node) = &mut self.members[m].node else { return };
        let Some(session) = node.sessions.get(&stream) else { return };
        node.heard.insert(session.prober.clone(), mono);
        // Only a leader renews leases.
        if !node.leadership.leading {
            return self.not_leader(m, stream);
        }
        let state = node.replica().state();
        let meta = state.meta();
        // The prober was declared silent. It has to send a new hello.
        if state.probers.get(&session.prober).is_none_or(|p| !p.alive) {
            return self.not_leader(m, stream);
        }
        let prober = session.prober.clone();
        let is_news = state.probers.get(&prober).is_some_and(|p| p.self_sick != heartbeat.sick);
        let reply = HeartbeatReply {
            ahead_us: 0,
            echo_us: heartbeat.sent_us,
            cluster_time_us: now_us,
            fence: meta.fence,
            lease_us: LEASE_US as u64,
            halted: meta.halt.is_some(),
        };
        self.tell_prober(stream, ToProber::Heartbeat(reply));
        if is_news {
            let sickness =
                vec![ProberSickness { prober, sick: heartbeat.sick, ..Default::default() }];
            let op = Op::FleetChange(FleetChange { sickness, ..FleetChange::default() });
            self.request(m, Request::Propose(command(op), Waiter::Operator));
        }
    }

    /// Proposes a command to raft on behalf of a prober. `said` is the kind of message that the
    /// prober sent, and decides how the prober is answered. In production,
    /// `Node::propose_while_leading` does this.
    fn propose_for(&mut self, m: usize, stream: u64, command: Box<Command>, said: ProberInput) {
        self.request(
            m,
            Request::Propose(command.clone(), Waiter::Prober { stream, command, said }),
        );
    }

    /// Retries a prober's command that raft was too busy to accept. Does nothing if member `m` has
    /// closed the prober's stream in the meantime. A member does that when it stops leading, for
    /// example.
    pub(crate) fn propose_again(
        &mut self,
        m: usize,
        life: u64,
        stream: u64,
        command: Box<Command>,
        said: ProberInput,
    ) {
        let served =
            self.members[m].node.as_ref().is_some_and(|n| n.sessions.contains_key(&stream));
        if self.members[m].life == life && served {
            self.propose_for(m, stream, command, said);
        }
    }

    /// Commits the reports of a prober in order, with one commit at a time.
    fn commit_next(&mut self, m: usize, stream: u64) {
        let Some(session) = self.members[m].node.as_mut().and_then(|n| n.sessions.get_mut(&stream))
        else {
            return;
        };
        if session.committing {
            return;
        }
        let Some(report) = session.waiting.pop_front() else { return };
        session.committing = true;
        let prober = session.prober.clone();
        let (op, said) = match report {
            FromProber::Rows(mut rows) => {
                for _ in 1..self.plan.reports_per_commit {
                    let Some(FromProber::Rows(more)) = session.waiting.front_mut() else { break };
                    rows.rows.append(&mut more.rows);
                    session.waiting.pop_front();
                }
                (Op::AcceptRows(AcceptRows { rows: rows.rows }), ProberInput::Rows)
            }
            FromProber::Fault(report) => {
                let ack = FaultAck { fault_id: report.fault_id.clone(), state: report.state };
                (
                    Op::FaultReports(FaultReports {
                        reports: vec![ProberFaultReport { prober, report: Some(report) }],
                    }),
                    ProberInput::Fault(ack),
                )
            }
            FromProber::Hello(_) | FromProber::Heartbeat(_) | FromProber::Trial(_) => return,
        };
        self.propose_for(m, stream, command(op), said);
    }

    fn ack(&self, m: usize, stream: u64) -> Option<RowsAck> {
        let node = self.members[m].node.as_ref()?;
        let session = node.sessions.get(&stream)?;
        let known = node
            .replica()
            .state()
            .probers
            .get(&session.prober)
            .filter(|p| p.spool_id == session.spool_id);
        Some(RowsAck {
            sequence: known.map_or(0, |p| p.last_sequence),
            spool_id: session.spool_id.clone(),
        })
    }

    pub(crate) fn joined(&mut self, m: usize, stream: u64, applied: bool) {
        if !applied {
            return self.not_leader(m, stream);
        }
        let Some(ack) = self.ack(m, stream) else { return };
        if let Some(session) =
            self.members[m].node.as_mut().and_then(|n| n.sessions.get_mut(&stream))
        {
            session.joined = true;
        }
        let cluster_id = self.members[m]
            .node
            .as_ref()
            .map(|n| n.replica().state().meta().cluster_id.clone())
            .unwrap_or_default();
        let welcome = Welcome {
            cluster_id,
            member: format!("c{m}"),
            heartbeat_us: HEARTBEAT_US,
            flush_us: FLUSH_US,
            unsteady_flush_us: 200_000,
            takes_unwritten_rows: true,
            trace_ppm: None,
        };
        self.tell_prober(stream, ToProber::Welcome(welcome));
        self.tell_prober(stream, ToProber::Ack(ack));
        self.tell_desired(m);
    }

    pub(crate) fn reported(
        &mut self,
        m: usize,
        stream: u64,
        applied: bool,
        fault: Option<FaultAck>,
    ) {
        if !applied {
            return self.not_leader(m, stream);
        }
        let Some(ack) = self.ack(m, stream) else { return };
        let ack = fault.map_or(ToProber::Ack(ack), ToProber::FaultAck);
        if let Some(session) =
            self.members[m].node.as_mut().and_then(|n| n.sessions.get_mut(&stream))
        {
            session.committing = false;
        }
        self.tell_prober(stream, ack);
        self.commit_next(m, stream);
        self.read_on(m, stream);
    }

    /// Sends a `NotLeader` message to the prober on `stream`, and stops serving that stream. The
    /// message makes the prober reconnect. It names the leader, if member `m` knows one.
    pub(crate) fn not_leader(&mut self, m: usize, stream: u64) {
        let leader_address = self.hint(m).map_or_else(String::new, |to| format!("c{to}"));
        self.tell_prober(stream, ToProber::NotLeader(NotLeader { leader_address }));
        if let Some(node) = &mut self.members[m].node {
            node.sessions.remove(&stream);
        }
    }

    /// Returns the member that member `m` believes to be the leader.
    pub(crate) fn hint(&self, m: usize) -> Option<usize> {
        let leader = self.members[m].node.as_ref()?.replica().status().leader?;
        self.member_of(leader)
    }

    pub(crate) fn member_loses(&mut self, stream: u64) {
        if let Some((m, _)) = self.served(stream)
            && let Some(node) = &mut self.members[m].node
        {
            node.sessions.remove(&stream);
        }
    }

    /// Sends the desired sets that have changed.
    pub(crate) fn tell_desired(&mut self, m: usize) {
        let now_us = self.cluster_us(m);
        let Some(node) = &mut self.members[m].node else { return };
        if !node.leadership.leading {
            return;
        }
        let state = node.driver.replica().state();
        let halted = state.meta().halt.is_some();
        let mut changed = Vec::new();
        for (stream, session) in node.sessions.iter_mut().filter(|(_, s)| s.joined) {
            if session.sent_halted != Some(halted) || is_news(state, &session.prober, session.sent)
            {
                let set = DesiredSet {
                    cluster_time_us: now_us,
                    ..desired_since(state, &session.prober, session.sent, 0)
                };
                (session.sent, session.sent_halted) = (set.revision, Some(halted));
                changed.push((*stream, set));
            }
        }
        for (stream, set) in changed {
            self.tell_prober(stream, ToProber::Desired(set));
        }
    }
}
