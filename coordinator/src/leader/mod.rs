//! Runs the leader's background work. The leader notifies receivers and exports the traces of game
//! days. It also records in the Raft log which probers are sick, and which have stopped sending
//! heartbeats.

pub(crate) mod alert_sources;
mod alertmanager_routes;
pub(crate) mod discovery;
pub(crate) mod maintenance;
pub(crate) mod onward;
pub(crate) mod periods;
pub(crate) mod prometheus;
mod promql_conditions;
pub(crate) mod route_hours;
mod sickness;
pub(crate) mod traces;

use std::time::{Duration, Instant};

use probity_coordinator_api as api;
use probity_coordinator_node::fleet_memory::LastHeartbeat;
use probity_coordinator_node::{Live, Node};
use probity_core::State;
use probity_proto::v1::command::Op;
use probity_proto::v1::{FleetChange, ProberRecord, ProberSickness};
use probity_server::beat;
use tokio_util::sync::CancellationToken;
use traces::GameDayTraces;

use crate::fleet::SILENT;
use crate::notify::notifier::{Notifier, Rounds};

/// The leader's main loop runs whenever the state changes. If nothing changes, the loop runs anyway
/// after this time.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The same while no notification waits, and all probers send their heartbeats in time.
const IDLE_LOOK_EVERY: Duration = Duration::from_secs(1);
/// A prober that was heard this recently cannot count as silent before the next idle look.
const RECENT: Duration = SILENT.saturating_sub(IDLE_LOOK_EVERY).saturating_sub(LOOK_EVERY);
/// The pause after each iteration of the leader's main loop. Every commit wakes that loop, so
/// without a pause a busy leader would read its outbox after each commit.
const REST: Duration = Duration::from_millis(10);
/// The shortest pause between two scans for sick probers and missing heartbeats. Every commit wakes
/// the leader's main loop. But a commit does not affect heartbeats, so scanning that often would be
/// wasted work.
const FLEET_REST: Duration = Duration::from_millis(50);
/// After a prober falls silent, the leader waits this long for more silent probers. It then reports
/// them together, in as few commands as possible.
const DEPARTURES_WITHIN: Duration = Duration::from_millis(500);
/// Maximum number of probers that one command marks as gone because their heartbeats have stopped.
/// If more probers are gone, the leader proposes several commands.
const DEPARTURES_AT_ONCE: usize = 64;
/// The leader regularly scans all probers for missing heartbeats. If one scan takes longer than
/// this, the leader counts as overloaded. Heartbeats may then be stuck in its own queue, so it
/// cannot tell which probers are really gone.
const LATE: Duration = Duration::from_millis(500);
/// How long an overloaded leader may put off marking probers as gone. It waits because their
/// heartbeats may just be stuck in its own queue. Without this limit, dead probers would keep their
/// checks for as long as the overload lasts.
const LATE_MAX: Duration = Duration::from_secs(30);

/// Runs the leader's regular work while this member leads.
pub(crate) async fn run(
    node: Node,
    effects: Notifier,
    mut traces: GameDayTraces,
    stop: CancellationToken,
) {
    let mut changed = node.changed();
    let mut leadership = node.leadership();
    let mut fleet = FleetDuties::default();
    let mut rounds = Rounds::default();
    let mut fleet_seen_at: Option<Instant> = None;
    loop {
        let rested_at = tokio::time::Instant::now() + REST;
        let follows = !leadership.borrow_and_update().leading;
        let is_idle = follows || fleet.is_idle && !node.agenda().has_notifications;
        tokio::select! {
            () = stop.cancelled() => break,
            _ = changed.changed() => tokio::time::sleep_until(rested_at).await,
            Ok(()) = leadership.changed() => {}
            () = node.shared.fleet.sickness_changed.notified(), if is_idle => fleet.is_idle = false,
            () = beat::wait(if is_idle { IDLE_LOOK_EVERY } else { LOOK_EVERY }) => {}
        }
        effects.signs.on_round();
        if !node.leadership.borrow().leading {
            fleet.is_idle = false;
            rounds = Rounds::default();
            traces.on_not_leading();
            continue;
        }
        if fleet_seen_at.is_none_or(|at| at.elapsed() >= FLEET_REST) {
            fleet.report_changes(&node).await;
            fleet_seen_at = Some(Instant::now());
        }
        effects.deliver_due(&node, &mut rounds).await;
        traces.export_ended(&node).await;
    }
    effects.finish().await;
}

/// What the leader saw in one scan of all probers: which have stopped sending heartbeats, and which
/// have become sick or recovered.
#[derive(Default)]
struct Seen {
    silent: Vec<String>,
    sickness: Vec<ProberSickness>,
    /// Whether a prober was not heard within [`RECENT`].
    is_overdue: bool,
}

/// Monitors the probers' heartbeats for the leader. Proposes a command when a prober disappears,
/// becomes sick or recovers.
#[derive(Debug, Default)]
struct FleetDuties {
    /// The time at which the leader first noticed that a prober's heartbeats had stopped. The
    /// leader then waits briefly, so that it can mark several probers as gone in one command.
    silent_since: Option<Instant>,
    /// The start of the leader's current overload, or `None` if it is not overloaded. The leader
    /// counts as overloaded while a scan of all probers takes longer than `LATE`.
    late_since: Option<Instant>,
    /// Whether the last scan found nothing to report or to wait for.
    is_idle: bool,
    waiting: sickness::Waiting,
}

impl FleetDuties {
    /// Finds the probers that have stopped sending heartbeats, and the probers that have become
    /// sick or recovered. Writes these changes to the Raft log.
    ///
    /// The changes are batched into as few commands as possible. With one command per prober, a
    /// check could move from one dead prober to another, and would have to move again.
    async fn report_changes(&mut self, node: &Node) {
        let asked = Instant::now();
        let grace = node.shared.fleet.grace_from();
        let silent_after = node.stretched(SILENT);
        let see = move |seen: &mut Seen, _: &State, live: &Live<'_>, prober: &ProberRecord| {
            if prober.alive {
                let heard = live.fleet.get(&prober.name);
                let last = heard.map(|heard| heard.at).max(grace);
                seen.is_overdue |= last.is_some_and(|at| at.elapsed() > RECENT);
                if last.is_some_and(|at| at.elapsed() > silent_after) {
                    seen.silent.push(prober.name.clone());
                }
                seen.sickness.extend(heard.and_then(|heard| changed_sickness(prober, heard)));
            }
        };
        let seen = api::fold(node, |state| &state.probers, Seen::default(), see).await;
        let Ok(Seen { silent: mut left, sickness, is_overdue }) = seen else { return };
        self.is_idle = !is_overdue && sickness.is_empty();
        let sickness = self.waiting.due(sickness, asked);
        self.late_since = (asked.elapsed() > LATE).then(|| self.late_since.unwrap_or(asked));
        let late = self.late_since.is_some_and(|since| since.elapsed() < LATE_MAX);
        // Probers often fail together, so wait briefly for more of them to fall silent.
        match self.silent_since {
            _ if left.is_empty() => self.silent_since = None,
            // The leader is slow, so the probers' heartbeats may still be queued here. Moving their
            // checks would add to the overload.
            _ if late => left.clear(),
            Some(since) if since.elapsed() >= DEPARTURES_WITHIN => self.silent_since = None,
            since => {
                self.silent_since = since.or_else(|| Some(Instant::now()));
                left.clear();
            }
        }
        if left.is_empty() && sickness.is_empty() {
            return;
        }
        if !left.is_empty() {
            tracing::warn!(?left, "probers fell silent");
        }
        let mut changes: Vec<FleetChange> = left
            .chunks(DEPARTURES_AT_ONCE)
            .map(|left| FleetChange { left: left.to_vec(), ..FleetChange::default() })
            .collect();
        if changes.is_empty() {
            changes.push(FleetChange::default());
        }
        changes[0].sickness = sickness;
        for change in changes {
            // A change that is not committed is found again by the next pass.
            if node.propose(Node::command(Op::FleetChange(change))).await.is_err() {
                return;
            }
        }
    }
}

/// Returns a change to commit if a prober has become sick or has recovered. A prober says in each
/// heartbeat whether it is sick. Returns `None` if the last heartbeat agrees with the prober's
/// record, or if the prober has sent only its hello.
fn changed_sickness(prober: &ProberRecord, heard: &LastHeartbeat) -> Option<ProberSickness> {
    let said = &heard.heartbeat;
    // A prober has not reported a self-check before its first heartbeat on a stream.
    (said.sent_us != 0 && prober.self_sick != said.sick).then(|| ProberSickness {
        prober: prober.name.clone(),
        sick: said.sick,
        since_us: said.sick_since_us,
        reason: said.sick_reason.chars().take(sickness::REASON_CHARS_MAX).collect(),
    })
}
