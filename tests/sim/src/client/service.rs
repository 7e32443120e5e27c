//! Simulates how a coordinator handles an operator's request. A follower forwards a change to the
//! leader. The leader proposes the change to raft, and sends the answer back.

use super::*;

impl World {
    /// Sends an answer back along the path of the request.
    pub(crate) fn answer(&mut self, m: usize, caller: Caller, answer: Answer) {
        let Caller { client: c, op, via } = caller;
        if let Some((by, life)) = via {
            let delay = self.net.stream(Host::Member(m), Host::Member(by), &mut self.counts);
            let (wait, answer) =
                delay.map_or((PEER_SILENT_US, Answer::Unknown), |delay| (delay, answer));
            self.counts.add_n("answer to a forwarded request lost", u64::from(delay.is_none()));
            return self.after(
                wait,
                Event::HandedBack { m: by, life, caller: Caller { via: None, ..caller }, answer },
            );
        }
        if let Some(delay) =
            self.net.send(Host::Member(m), Host::Client(c), &mut self.counts).first()
        {
            self.after(*delay, Event::Answer { c, op, answer });
        }
    }

    /// Handles the leader's answer to a request that this coordinator forwarded.
    pub(crate) fn handed_back(&mut self, m: usize, life: u64, caller: Caller, answer: Answer) {
        if self.members[m].life == life {
            self.answer(m, caller, answer);
        }
    }

    /// Handles a call at a coordinator.
    pub(crate) fn member_call(&mut self, m: usize, call: Call) {
        let Call { caller, ask } = call;
        let Some(node) = &self.members[m].node else {
            // The process does not run, so its host refuses the connection.
            return if caller.via.is_some() {
                self.answer(m, caller, Answer::Unknown)
            };
        };
        if let Ask::Read(key) = ask {
            return self.request(m, Request::Read(Waiter::Read { caller, key }));
        }
        // The coordinator that forms the group may not lead it yet.
        if !node.leadership.leading && !matches!(ask, Ask::Init(_)) {
            return match self.hint(m).filter(|leader| *leader != m) {
                Some(leader) if caller.via.is_none() => self.forward(m, leader, caller, ask),
                // A forwarded request is not forwarded again.
                hint => {
                    self.counts.add_n(
                        "request forwarded to a member that does not lead",
                        u64::from(caller.via.is_some()),
                    );
                    self.answer(m, caller, Answer::NotLeader(hint));
                }
            };
        }
        self.propose(m, caller, ask, 0);
    }

    /// Forwards a request from a follower to the leader that it knows
    /// (`coordinator/src/auth/forward.rs`).
    fn forward(&mut self, m: usize, leader: usize, caller: Caller, ask: Ask) {
        let life = self.members[m].life;
        match self.net.stream(Host::Member(m), Host::Member(leader), &mut self.counts) {
            Some(delay) => {
                self.counts.add("request forwarded to the leader");
                let caller = Caller { via: Some((m, life)), ..caller };
                self.after(delay, Event::Call { m: leader, call: Call { caller, ask } });
            }
            None => self.after(
                CONNECT_TIMEOUT_US,
                Event::HandedBack { m, life, caller, answer: Answer::Unknown },
            ),
        }
    }

    fn propose(&mut self, m: usize, caller: Caller, ask: Ask, tries: u32) {
        let Caller { client, op, .. } = caller;
        let Some(node) = &self.members[m].node else { return };
        let state = node.replica().state();
        let base_revision = state.meta().resource_revision;
        let wanted = match &ask {
            Ask::Init(init) => Op::InitCluster(init.clone()),
            Ask::Put(put) => Op::ApplyResources(ApplyResources {
                base_revision,
                put: put.clone(),
                ..ApplyResources::default()
            }),
            Ask::Delete(key) => {
                if state
                    .resources
                    .get(&resource_key(&key.kind, &key.namespace, &key.name))
                    .is_none()
                {
                    return self.answer(m, caller, Answer::Refused);
                }
                Op::ApplyResources(ApplyResources {
                    base_revision,
                    delete: vec![key.clone()],
                    ..ApplyResources::default()
                })
            }
            Ask::StartDay(plan) => Op::StartGameDay(StartGameDay {
                plan: Some(*plan.clone()),
                trace_id: String::new(),
            }),
            Ask::AbortDay(name) => Op::AbortGameDay(AbortGameDay {
                namespace: "default".to_owned(),
                name: name.clone(),
                reason: "asked".to_owned(),
            }),
            Ask::Halt => Op::SetHalt(SetHalt { reason: "asked".to_owned() }),
            Ask::Lift => Op::LiftHalt(LiftHalt {}),
            Ask::RemoveProber(name) => Op::RemoveProber(RemoveProber { name: name.clone() }),
            Ask::AcceptTargets(revision) => Op::AcceptTargets(AcceptTargets {
                namespace: "default".to_owned(),
                probe: crate::inventory::PROBE.to_owned(),
                revision: *revision,
            }),
            Ask::Silence => Op::AddSilence(silence()),
            Ask::Read(_) => return,
        };
        // Some changes need the newest command version.
        let is_new = self.plan.has(Fault::Upgrade)
            && ask.changes_resources()
            && !ask.is_base()
            && op.is_multiple_of(4);
        let command = Command {
            version: if is_new { probity_core::COMMAND_VERSION } else { 1 },
            request_id: request_id(client, op),
            actor: format!("client-{client}"),
            ..*command(wanted)
        };
        self.request(
            m,
            Request::Propose(Box::new(command), Waiter::Call { caller, ask: Box::new(ask), tries }),
        );
    }

    pub(crate) fn call_reply(
        &mut self,
        m: usize,
        caller: Caller,
        ask: Ask,
        tries: u32,
        reply: Option<Reply>,
    ) {
        let answer = match reply {
            Some(Reply::Applied { index, result }) => match result.result {
                Some(command_result::Result::Applied(applied)) => {
                    Answer::Done { index, name: applied.name }
                }
                Some(command_result::Result::Refused(r))
                    if r.code() == RefusalCode::Conflict
                        && tries < CONFLICT_TRIES
                        && ask.changes_resources() =>
                {
                    self.counts.add("change retried after a conflict");
                    return self.propose(m, caller, ask, tries + 1);
                }
                Some(command_result::Result::Refused(_)) | None => Answer::Refused,
            },
            Some(Reply::NotLeader { leader }) => {
                Answer::NotLeader(leader.and_then(|id| self.member_of(id)))
            }
            Some(Reply::Busy) => Answer::NotLeader(None),
            Some(Reply::ReadReady) | None => Answer::Unknown,
        };
        self.answer(m, caller, answer);
    }
}
