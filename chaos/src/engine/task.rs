//! The task of the prober's fault engine. It passes orders and the current time to [`Lifecycle`],
//! which returns steps. The task carries out these steps, and reports each change of a fault.

use std::collections::BTreeMap;
use std::time::Duration;

use probity_error::Error;
use probity_host_faults::{EffectSeen, LEASE, Wish};
use probity_os::own_traffic::UntaggedRun;
use probity_proto::commands::{Commands, is_helper};
use probity_proto::credentials::{self, hide_owned};
use probity_proto::v1::{Contact, FaultState, HelperEnd, UndoClass};
use probity_scenario::{AnyKind, Claim, Fault, Lease, Lifecycle, Step, allows, undo_class};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::command_fault::CommandFault;
use super::helper::Helper;
use super::host_fault::{HostFault, News};
use super::interface::{EngineConfig, FaultEvent, FaultOrder, Order};
use super::proxy_fault::ProxyFault;
use super::senders::Senders;
use crate::command::{Output, Started, shown};
use crate::journal::{self, Journal};
use crate::toxiproxy::{Question, Registry, reached};

/// How often the engine checks each active fault. The engine looks for two things: whether the
/// fault has begun to disturb traffic, and whether its lease has expired.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// How often the journal records that faults are still active. If this process dies, the next one
/// learns from the journal when they were last active.
const JOURNAL_INTERVAL: Duration = Duration::from_secs(1);
/// Limit for concurrent faults. It is also the capacity of the queue in which the threads of host
/// faults report to the engine.
const FAULTS_MAX: usize = 256;
/// How long a stopping engine waits for the injector to undo its faults. Any undo that is not
/// confirmed by then is verified when the prober next starts.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
/// Like `STOP_TIMEOUT`, while a command must be undone. Kubernetes kills a pod after 30 s.
const COMMAND_STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// How the engine makes a fault.
enum Means {
    Proxy(Fault),
    /// The injector parses and injects the fault.
    Host,
    Command(Commands),
}

/// The handle of an applied fault, which the engine needs for the undo.
enum Applied {
    Proxy(ProxyFault),
    Host(HostFault),
    Command { _handle: CommandFault },
    Helper { _handle: oneshot::Sender<()> },
}

struct Active {
    order: FaultOrder,
    means: Means,
    applied: Option<Applied>,
    /// The last state that the fault reached: `Wanted` (not yet injected), `Active` (injected) or
    /// `Seen` (it has disturbed something). The value does not change when the fault ends.
    state: FaultState,
    /// The effect so far, in words.
    effect: Option<String>,
    contacts: Vec<Contact>,
    senders: Senders,
    met_only_prober: bool,
    helper_end: Option<HelperEnd>,
    /// When the fault was last known to be in force.
    confirmed_at: Instant,
    /// When the fault ended, or `None` while it lasts. If the exact time is unknown, this is the
    /// earliest possible time. The undo may be verified much later.
    undo_at: Option<Instant>,
}

impl Active {
    /// Sets `confirmed_at` to the current time.
    ///
    /// For a host fault, first checks whether the old `confirmed_at` is more than one lease ago. If
    /// so, the lease has expired, and the injector has ended the fault at an unknown time. The old
    /// `confirmed_at` is the earliest possible time. It becomes `undo_at`, unless `undo_at` is
    /// already set.
    fn confirm(&mut self) {
        if matches!(self.means, Means::Host) && self.confirmed_at.elapsed() > LEASE {
            self.undo_at.get_or_insert(self.confirmed_at);
        }
        self.confirmed_at = Instant::now();
    }
}

pub(super) struct Task {
    config: EngineConfig,
    rules: Lifecycle,
    active: BTreeMap<String, Active>,
    journal: Journal,
    proxies: Registry,
    events: mpsc::Sender<FaultEvent>,
    news: mpsc::Sender<(String, News)>,
    /// The instant from which lease times are measured.
    start: Instant,
    /// When the journal last recorded that faults are still active.
    journaled_at: Instant,
}

fn us(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

fn event(order: &FaultOrder, state: FaultState, detail: String) -> FaultEvent {
    let (fault_id, undo) = (order.fault_id.clone(), undo_class(&order.spec.kind));
    FaultEvent {
        fault_id,
        state,
        detail,
        undo,
        ago: Duration::ZERO,
        contacts: Vec::new(),
        met_only_prober: false,
        helper_end: None,
    }
}

impl Task {
    pub(super) async fn run(
        config: EngineConfig,
        journal: Journal,
        proxies: Registry,
        events: mpsc::Sender<FaultEvent>,
        mut orders: mpsc::Receiver<Order>,
        mut questions: mpsc::Receiver<Question>,
    ) {
        let (news, mut inbox) = mpsc::channel(FAULTS_MAX);
        let (rules, active, start) = (Lifecycle::new(FAULTS_MAX), BTreeMap::new(), Instant::now());
        let mut task = Task {
            config,
            rules,
            active,
            journal,
            proxies,
            events,
            news,
            start,
            journaled_at: start,
        };
        let mut ticker = tokio::time::interval(CHECK_INTERVAL);
        ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let done = loop {
            let next_end = task.proxies.next_end();
            tokio::select! {
                order = orders.recv() => match order {
                    Some(Order::Start(order)) => task.start(order).await,
                    Some(Order::Renew(id, time)) => task.rules.renew(&id, us(time), task.now_us()),
                    Some(Order::End(id, reason)) => task.rules.end(&id, &reason, task.now_us()),
                    Some(Order::EndAll(reason)) => task.rules.end_all(&reason, task.now_us()),
                    Some(Order::Shutdown(done)) => break Some(done),
                    None => break None,
                },
                Some((id, news)) = inbox.recv() => task.on_news(&id, news).await,
                _ = ticker.tick(), if !task.rules.is_empty() => task.check_active().await,
                Some(question) = questions.recv() => question.answer(&mut task.proxies).await,
                () = reached(next_end) => task.proxies.end_expired(Instant::now()).await,
            }
            task.run_steps().await;
        };
        task.stop(inbox).await;
        if let Some(done) = done {
            let _ = done.send(());
        }
    }

    async fn stop(&mut self, mut inbox: mpsc::Receiver<(String, News)>) {
        self.rules.end_all("the prober is stopping", self.now_us());
        let begin = Instant::now();
        let has_command = self.active.values().any(|a| matches!(a.means, Means::Command(_)));
        let limit = if has_command { COMMAND_STOP_TIMEOUT } else { STOP_TIMEOUT };
        while !self.rules.is_empty() && begin.elapsed() < limit {
            self.run_steps().await;
            if let Ok(Some((id, news))) = tokio::time::timeout(CHECK_INTERVAL, inbox.recv()).await {
                self.on_news(&id, news).await;
            }
        }
        self.proxies.stop().await;
    }

    fn now_us(&self) -> u64 {
        us(self.start.elapsed())
    }

    async fn start(&mut self, order: FaultOrder) {
        if self.rules.contains(&order.fault_id) {
            return;
        }
        match self.admit(&order) {
            Ok(means) => {
                let (id, state) = (order.fault_id.clone(), FaultState::Wanted);
                let active = Active {
                    order,
                    means,
                    applied: None,
                    state,
                    effect: None,
                    contacts: Vec::new(),
                    senders: Senders::new(Instant::now().into_std()),
                    met_only_prober: false,
                    helper_end: None,
                    confirmed_at: Instant::now(),
                    undo_at: None,
                };
                self.active.insert(id, active);
            }
            Err(reason) => {
                let _ =
                    self.events.send(event(&order, FaultState::Refused, reason.to_string())).await;
            }
        }
    }

    /// Checks an order, and starts to track its fault. An error says why the fault is refused.
    fn admit(&mut self, order: &FaultOrder) -> Result<Means, Error> {
        let mut claims = Vec::new();
        let means = match AnyKind::find(&order.spec.kind) {
            Some(AnyKind::Host(_)) => Means::Host,
            Some(AnyKind::Command { .. }) => {
                Means::Command(Commands::from_params(&order.spec.params))
            }
            None if is_helper(&order.spec.kind) => {
                Means::Command(Commands::from_params(&order.spec.params))
            }
            Some(AnyKind::Proxy(_) | AnyKind::Removal(_)) | None => {
                let fault = Fault::parse(&order.spec).map_err(Error::from_source)?;
                claims.push(Claim::Proxy(fault.proxy().to_owned()));
                Means::Proxy(fault)
            }
        };
        if let Means::Command(commands) = &means {
            let allowed = commands.check_allowed(&self.config.commands);
            allowed.map_err(|why| hide_owned(why, credentials::Scope::Text))?;
        } else if !allows(&self.config.allow, &order.spec.kind) {
            return Err(format!("{} is not allowed on this host", order.spec.kind).into());
        }
        let lease = Lease::new(self.now_us(), us(order.lease), us(order.not_after));
        self.rules.admit(&order.fault_id, claims, lease)?;
        Ok(means)
    }

    async fn run_steps(&mut self) {
        while let Some((id, step)) = self.rules.take_step(self.now_us()) {
            match step {
                Step::Record => self.write_journal(&id, journal::Step::Intent),
                Step::Apply => self.apply(&id).await,
                Step::Undo => self.undo(&id).await,
                // If this fails, the next process verifies the undo again.
                Step::Forget => self.write_journal(&id, journal::Step::Undone),
            }
        }
        self.active.retain(|id, _| self.rules.contains(id));
    }

    fn write_journal(&mut self, id: &str, step: journal::Step) {
        let kind = self.active.get(id).map_or("", |active| &active.order.spec.kind);
        let written = if step == journal::Step::Intent
            && let Some(Active { means: Means::Command(commands), .. }) = self.active.get(id)
        {
            self.journal.write_command(id, commands, None)
        } else {
            self.journal.write(id, kind, step)
        };
        let result = written.map_err(|e| format!("cannot write the fault journal: {e}"));
        self.rules.finish_step(id, result, self.now_us());
    }

    async fn apply(&mut self, id: &str) {
        let now_us = self.now_us();
        let Some(active) = self.active.get_mut(id) else { return };
        let spec = &active.order.spec;
        if let Means::Command(commands) = &active.means {
            let commands = commands.clone();
            if is_helper(&spec.kind) {
                return self.start_helper(id, commands).await;
            }
            return self.start_command(id, commands).await;
        }
        if let Means::Proxy(fault) = &active.means {
            let detail = format!("{} on proxy {}", spec.kind, fault.proxy());
            let result = ProxyFault::apply(fault, &mut self.proxies, now_us).map(|applied| {
                active.applied = Some(Applied::Proxy(applied));
                detail
            });
            return self.on_applied(id, result).await;
        }
        let wish = Wish {
            kind: spec.kind.clone(),
            parameters: spec.params.clone(),
            length_us: us(active.order.not_after),
            undo: spec.undo(),
            coordinators: self.config.control_path.peers(),
            label: id.to_owned(),
            ..Wish::default()
        };
        match HostFault::apply(self.config.injector.clone(), wish, self.news.clone()) {
            Ok(fault) => active.applied = Some(Applied::Host(fault)),
            Err(reason) => self.on_applied(id, Err(reason.to_string())).await,
        }
    }

    async fn start_command(&mut self, id: &str, commands: Commands) {
        let command = match Started::fault(&commands, Output::Log) {
            Ok(command) => command,
            Err(reason) => return self.on_applied(id, Err(reason.to_string())).await,
        };
        self.on_applied(id, Ok(format!("`{}`", shown(&commands.run)))).await;
        // The undo is on disk already. This entry lets the next process stop the command.
        let _ = self.journal.write_command(id, &commands, command.pid());
        let _handle =
            CommandFault::follow(id.to_owned(), command, commands.undo_by, self.news.clone());
        if let Some(active) = self.active.get_mut(id) {
            active.applied = Some(Applied::Command { _handle });
        }
    }

    async fn start_helper(&mut self, id: &str, commands: Commands) {
        let line = shown(&commands.run);
        let helper = match Helper::start(&commands.run) {
            Ok(helper) => helper,
            Err(e) => return self.on_applied(id, Err(format!("cannot start `{line}`: {e}"))).await,
        };
        let _ = self.journal.write_command(id, &commands, Some(helper.group.as_raw()));
        self.on_applied(id, Ok(format!("started `{line}`"))).await;
        let _handle =
            helper.follow(id.to_owned(), self.config.secrets_dir.clone(), self.news.clone());
        if let Some(active) = self.active.get_mut(id) {
            active.applied = Some(Applied::Helper { _handle });
        }
    }

    /// Only a command that succeeds has injected its fault. Any other is undone at once.
    async fn on_command_exited(&mut self, id: &str, result: Result<String, Error>) {
        let Some(active) = self.active.get_mut(id) else { return };
        match result {
            Ok(detail) => {
                active.state = FaultState::Seen;
                let _ = self.events.send(event(&active.order, active.state, detail)).await;
            }
            Err(reason) => {
                active.state = FaultState::Wanted;
                self.rules.end(id, &reason.to_string(), self.now_us());
            }
        }
    }

    async fn undo(&mut self, id: &str) {
        self.observe_proxy(id).await;
        let Some(active) = self.active.get_mut(id) else { return };
        active.confirm();
        active.undo_at.get_or_insert_with(Instant::now);
        let result = match active.applied.take() {
            None => Ok(String::new()),
            Some(Applied::Proxy(fault)) => fault.undo(&mut self.proxies).await,
            // Dropping the handle starts the undo. The fault's thread reports the result.
            Some(Applied::Host(_) | Applied::Command { .. } | Applied::Helper { .. }) => return,
        };
        self.on_undone(id, result).await;
    }

    async fn on_news(&mut self, id: &str, news: News) {
        match news {
            News::Applied(result) => self.on_applied(id, result).await,
            News::Observed(seen) => {
                let mut effect = seen.to_string();
                if let Some(active) = self.active.get_mut(id) {
                    active.contacts = seen.contacts();
                    active.met_only_prober = seen.met_only_probers();
                    let command_at = UntaggedRun::last_seen();
                    active.senders.count(seen.untagged(), seen.active_for(), command_at);
                    if active.senders.may_be_commands() {
                        active.met_only_prober = true;
                        effect.push_str(", only while a command or journey of the prober ran");
                    }
                }
                self.on_observed(id, seen.effect(), effect).await;
            }
            News::Lost(reason) => self.rules.end(id, &reason, self.now_us()),
            News::CommandExited(result) => self.on_command_exited(id, result).await,
            News::CommandUndone(result) => self.on_undone(id, result).await,
            News::HelperEnded(end) => {
                if let Some(active) = self.active.get_mut(id) {
                    active.helper_end = Some(end);
                }
                self.rules.end(id, "its command has ended", self.now_us());
            }
            News::Undone(result) => {
                let is_permanent =
                    |active: &Active| active.order.spec.undo() == UndoClass::Permanent;
                let finding = if self.active.get(id).is_some_and(is_permanent) {
                    "it has ended, but its effect is permanent"
                } else {
                    "nothing is left behind"
                };
                self.on_undone(id, result.map(|()| finding.to_owned())).await;
            }
        }
    }

    async fn on_applied(&mut self, id: &str, result: Result<String, String>) {
        if let (Ok(detail), Some(active)) = (&result, self.active.get_mut(id)) {
            active.state = FaultState::Active;
            active.confirmed_at = Instant::now();
            let _ = self.events.send(event(&active.order, active.state, detail.clone())).await;
        }
        self.rules.finish_step(id, result.map(drop), self.now_us());
    }

    async fn on_observed(&mut self, id: &str, effect: EffectSeen, met: String) {
        let Some(active) = self.active.get_mut(id) else { return };
        active.confirm();
        active.effect = Some(match effect {
            EffectSeen::Seen => met.clone(),
            EffectSeen::NothingMatched => effect.word().to_owned(),
            EffectSeen::WithoutEffect => format!("{}: {met}", effect.word()),
        });
        if effect == EffectSeen::Seen && active.state == FaultState::Active {
            active.state = FaultState::Seen;
            let _ = self.events.send(event(&active.order, active.state, met)).await;
        }
    }

    async fn on_undone(&mut self, id: &str, result: Result<String, Error>) {
        let Some(active) = self.active.get(id) else { return };
        let reason = self.rules.end_reason(id, self.now_us()).unwrap_or_default();
        let effect = active.effect.as_ref().map(|met| format!("; {met}")).unwrap_or_default();
        let is_failed_command =
            matches!(active.means, Means::Command(_)) && active.state == FaultState::Wanted;
        let helper_end = active.helper_end.clone();
        let has_exited = helper_end.as_ref().is_some_and(|end| end.exit_code.is_some());
        let (state, detail) = match &result {
            Ok(finding) if has_exited => (FaultState::Undone, finding.clone()),
            Ok(finding) if is_failed_command && !finding.is_empty() => {
                (FaultState::Refused, format!("{reason}; {finding}"))
            }
            Ok(_) if active.state == FaultState::Wanted => (FaultState::Refused, reason.to_owned()),
            Ok(finding) => (FaultState::Undone, format!("{finding}{effect} ({reason})")),
            Err(finding) => (FaultState::Unknown, format!("{finding}{effect} ({reason})")),
        };
        let ago = active.undo_at.map(|at| at.elapsed()).unwrap_or_default();
        let contacts = active.contacts.clone();
        let end = FaultEvent {
            ago,
            contacts,
            helper_end,
            met_only_prober: active.met_only_prober,
            ..event(&active.order, state, detail)
        };
        let _ = self.events.send(end).await;
        self.rules.finish_step(
            id,
            result.map(drop).map_err(|error| error.to_string()),
            self.now_us(),
        );
    }

    async fn observe_proxy(&mut self, id: &str) {
        if let Some(Active { applied: Some(Applied::Proxy(fault)), .. }) = self.active.get(id)
            && let Some((effect, met)) = fault.observe(&self.proxies)
        {
            self.on_observed(id, effect, met).await;
        }
    }

    /// Does the periodic work for all active faults. For a proxy fault, checks whether any traffic
    /// has been disturbed. For a host fault that is still wanted, allows the fault's thread to
    /// renew the lease.
    async fn check_active(&mut self) {
        if self.journaled_at.elapsed() >= JOURNAL_INTERVAL {
            self.journaled_at = Instant::now();
            self.journal.record_alive();
        }
        for id in self.active.keys().cloned().collect::<Vec<_>>() {
            self.observe_proxy(&id).await;
            if let Some(Applied::Host(fault)) = &self.active[&id].applied
                && self.rules.end_reason(&id, self.now_us()).is_none()
            {
                fault.permit();
            }
        }
    }
}
