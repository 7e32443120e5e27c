//! The leader's regular work outside the log: it reports silent and sick probers, notifies
//! receivers, and exports the traces of game days.

pub(crate) mod alertmanager_silences;
mod deliveries;
pub(crate) mod discovery;
pub(crate) mod endpoints;
mod failure;
pub(crate) mod heartbeat;
mod http_endpoint;
mod limits;
pub(crate) mod links;
pub(crate) mod maintenance;
mod messages;
mod notification_trace;
pub(crate) mod notifier;
pub(crate) mod reachability;
pub(crate) mod receiver_checks;
pub(crate) mod receiver_events;
mod signature;
mod smtp;
mod smtp_stream;
pub(crate) mod traces;

use std::time::{Duration, Instant};

use probity_core::State;
use probity_proto::v1::command::Op;
use probity_proto::v1::{FleetChange, ProberRecord, ProberSickness};
use tokio_util::sync::CancellationToken;

use crate::api;
use crate::fleet::SILENT;
use crate::node::fleet_memory::LastHeartbeat;
use crate::node::{Live, Node};
use notifier::Notifier;
use traces::GameDayTraces;

/// How long the leader waits for a change of the state before it runs its loop anyway. With
/// [`REST`], the loop of an idle leader runs five times per second.
const LOOK_EVERY: Duration = Duration::from_millis(190);
/// The pause after each iteration of the loop. Without it, a busy leader would read its outbox
/// after each commit.
const REST: Duration = Duration::from_millis(10);
/// The shortest pause between two passes that look for silent and sick probers. A commit cannot
/// make a prober silent, so the leader does not need a pass after each commit.
const FLEET_REST: Duration = Duration::from_millis(50);
/// After a prober falls silent, the leader waits this long for more silent probers. It then reports
/// them together, in as few commands as possible.
const DEPARTURES_WITHIN: Duration = Duration::from_millis(500);
/// Maximum number of silent probers per command. Further ones go into the next commands.
const DEPARTURES_AT_ONCE: usize = 64;
/// A pass over the probers that takes longer than this means that the leader is overloaded.
/// Heartbeats may then be delayed too, so the leader cannot tell which probers are silent.
const LATE: Duration = Duration::from_millis(500);
/// A slow leader waits at most this long before it reports silent probers. Otherwise probers that
/// are really gone would keep their checks for as long as the leader is slow.
const LATE_MAX: Duration = Duration::from_secs(30);
/// Length limit for the text that says why a prober is sick. The text is stored in the log.
const SICK_REASON_CHARS_MAX: usize = 256;

/// Runs the leader's regular work while this member leads.
pub(crate) async fn run(
    node: Node,
    effects: Notifier,
    mut traces: GameDayTraces,
    stop: CancellationToken,
) {
    let mut changed = node.changed();
    let mut fleet = FleetDuties::default();
    let mut fleet_seen_at: Option<Instant> = None;
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            _ = changed.changed() => {}
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
        if !node.leadership.borrow().leading {
            traces.on_not_leading();
            continue;
        }
        if fleet_seen_at.is_none_or(|at| at.elapsed() >= FLEET_REST) {
            fleet.report_changes(&node).await;
            fleet_seen_at = Some(Instant::now());
        }
        effects.deliver_due(&node).await;
        traces.export_ended(&node).await;
        tokio::time::sleep(REST).await;
    }
    effects.finish().await;
}

/// The result of one pass over the fleet.
#[derive(Default)]
struct Seen {
    silent: Vec<String>,
    sickness: Vec<ProberSickness>,
}

/// Turns the leader's observations of the fleet into commands.
#[derive(Debug, Default)]
struct FleetDuties {
    /// When the leader noticed the first of the currently silent probers.
    silent_since: Option<Instant>,
    /// When the leader's own reads of the state became slow. `None` while they are fast.
    late_since: Option<Instant>,
}

impl FleetDuties {
    /// Reports silent and sick probers in as few commands as possible. Each command moves checks to
    /// other probers, and this way most checks move only once.
    async fn report_changes(&mut self, node: &Node) {
        let asked = Instant::now();
        let grace = node.shared.fleet.grace_from();
        let see = move |seen: &mut Seen, _: &State, live: &Live<'_>, prober: &ProberRecord| {
            if prober.alive {
                let heard = live.fleet.get(&prober.name);
                let last = heard.map(|heard| heard.at).max(grace);
                if last.is_some_and(|at| at.elapsed() > SILENT) {
                    seen.silent.push(prober.name.clone());
                }
                seen.sickness.extend(heard.and_then(|heard| changed_sickness(prober, heard)));
            }
        };
        let seen = api::fold(node, |state| &state.probers, Seen::default(), see).await;
        let Ok(Seen { silent: mut left, sickness }) = seen else { return };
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

/// The result of the prober's self-check, if it differs from the stored one.
fn changed_sickness(prober: &ProberRecord, heard: &LastHeartbeat) -> Option<ProberSickness> {
    let said = &heard.heartbeat;
    // A prober has not reported a self-check before its first heartbeat on a stream.
    (said.sent_us != 0 && prober.self_sick != said.sick).then(|| ProberSickness {
        prober: prober.name.clone(),
        sick: said.sick,
        since_us: said.sick_since_us,
        reason: said.sick_reason.chars().take(SICK_REASON_CHARS_MAX).collect(),
    })
}
