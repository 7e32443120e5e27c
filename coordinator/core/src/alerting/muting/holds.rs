//! Holds: reasons why receivers are not notified of a firing alert for now.
//!
//! `update` notes in each episode whether a hold applies, and `pages/` then keeps its
//! notifications back. When the last hold ends and the alert still fires, the
//! notification is released, too. Once a receiver has been notified, holds no longer apply to that
//! receiver: it gets all further updates, including the resolve (rule R4).
//!
//! To add a source of holds: add a variant to [`Hold`], a line to [`of_episode`], and one to
//! `next_change_us` if holds begin or end at a certain time. When something else changes the
//! holds, call `state.current.recheck_source` or `recheck_namespace`.

use std::collections::BTreeMap;
use std::fmt;

use probity_proto::text::shorten;
use probity_proto::v1::*;
use probity_proto::{key, severity};

use crate::alerting::alerts::scope::Scope;
use crate::alerting::alerts::{decisions, timeline};
use crate::alerting::conditions::rehearsals;
use crate::alerting::muting::{after_maintenance, dependents, silences, stop};
use crate::alerting::outages::ending;
use crate::alerting::{AlertSource, HasSource, outbox};
use crate::maintenance;
use crate::state::{Rule, State};
use crate::table::Key;

/// Why notifications are held back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hold {
    /// A maintenance is under way.
    Maintenance {
        /// The name of the maintenance.
        name: String,
        /// The reason that its author gave. It can be empty.
        reason: String,
        /// When its window ends.
        until_us: i64,
    },
    /// A maintenance or a silence has ended, and the service does not fail now.
    AfterMaintenance,
    /// The newest results are good, so people are notified only if the service fails again.
    Recovering,
    /// The game day with this name has caused the alert, and suppresses its notifications.
    GameDay(String),
    /// An admin has announced a stop of the cluster.
    Stop {
        /// When the announcement ends.
        until_us: i64,
    },
    /// A person silenced the alert.
    Silence {
        /// The id of the silence. A person needs it to end the silence early.
        id: String,
        /// The person who added the silence.
        actor: String,
        /// The reason that the person gave. It can be empty.
        reason: String,
        /// When the silence ends by itself.
        until_us: i64,
    },
    /// A more urgent rule of the same SLO has already paged a person.
    Page {
        /// The name of the more urgent rule.
        rule: String,
    },
}

impl Hold {
    /// When the hold expires. `None` if an event ends the hold, and not a time.
    pub fn until_us(&self) -> Option<i64> {
        match self {
            Hold::Maintenance { until_us, .. }
            | Hold::Silence { until_us, .. }
            | Hold::Stop { until_us } => Some(*until_us),
            Hold::AfterMaintenance | Hold::Recovering | Hold::GameDay(_) | Hold::Page { .. } => {
                None
            }
        }
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hold::Maintenance { name, reason, .. } if reason.is_empty() => {
                write!(f, "maintenance {name}")
            }
            Hold::Maintenance { name, reason, .. } => write!(f, "maintenance {name}: {reason}"),
            Hold::AfterMaintenance => {
                f.write_str("a past maintenance or silence, unless the service fails again")
            }
            Hold::Silence { id, actor, reason, .. } if reason.is_empty() => {
                write!(f, "silence {id} of {actor}")
            }
            Hold::Silence { id, actor, reason, .. } => {
                write!(f, "silence {id} of {actor}: {reason}")
            }
            Hold::Recovering => f.write_str("the recovery, unless the service goes on failing"),
            Hold::Stop { .. } => f.write_str("the announced stop of the cluster"),
            Hold::GameDay(name) => write!(f, "game day {name}"),
            Hold::Page { rule } => write!(f, "{rule}, which fires too and is more urgent"),
        }
    }
}

/// An active silence or maintenance, and the alerts that it applies to. The alerts do not have to
/// be firing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mute {
    /// The namespace of the alerts.
    pub namespace: String,
    /// The silence or the maintenance.
    pub hold: Hold,
    /// Describes which alerts are muted, as a comma-separated list. The list holds either labels
    /// (`key=value`) or resource names. An empty text means all alerts in the namespace.
    pub of: String,
}

/// Returns the silences and maintenances that are active now. A maintenance is included only if it
/// suppresses notifications.
pub fn mutes(state: &State) -> Vec<Mute> {
    let labels = |labels: &BTreeMap<String, String>| {
        let pairs: Vec<String> = labels.iter().map(|(k, v)| format!("{k}={v}")).collect();
        pairs.join(",")
    };
    let silences = state.silences.iter().map(|s| Mute {
        namespace: s.namespace.clone(),
        hold: silence(s),
        of: labels(&s.r#match),
    });
    let windows = state.maintenance_windows.iter();
    let running = windows.filter(|window| window.phase() == MaintenancePhase::Running);
    let maintenances = running.filter_map(|window| {
        let spec = window.spec.as_ref().filter(|spec| spec.suppress_notifications)?;
        let is_everything = spec.names.iter().any(|name| name == maintenance::EVERYTHING);
        let of = match (is_everything, spec.names.is_empty()) {
            (true, _) => String::new(),
            (false, false) => spec.names.join(", "),
            (false, true) => {
                spec.selector.as_ref().map_or_else(String::new, |s| labels(&s.match_labels))
            }
        };
        let of = match spec.targets.as_slice() {
            [] => of,
            targets => format!("{of} (only {})", targets.join(", ")),
        };
        Some(Mute { namespace: window.namespace.clone(), hold: maintenance_hold(window), of })
    });
    silences.chain(maintenances).collect()
}

fn silence(s: &SilenceRecord) -> Hold {
    Hold::Silence {
        id: s.id.clone(),
        actor: s.actor.clone(),
        reason: s.reason.clone(),
        until_us: s.until_us,
    }
}

fn maintenance_hold(window: &MaintenanceWindowRecord) -> Hold {
    Hold::Maintenance {
        name: window.maintenance.clone(),
        reason: window.spec.as_ref().map(|spec| spec.reason.clone()).unwrap_or_default(),
        until_us: window.end_us,
    }
}

/// Returns all holds that apply to an episode now. The episode does not have to be in the state,
/// because the result depends only on its labels, severity and names.
pub fn of_episode(state: &State, episode: &EpisodeRecord) -> Vec<Hold> {
    let mut holds: Vec<Hold> =
        dependents::hold(state, episode).map(maintenance_hold).into_iter().collect();
    let silences: Vec<Hold> = silences::matching(state, episode).map(silence).collect();
    if holds.is_empty() && silences.is_empty() && episode.held_by_maintenance {
        holds.push(Hold::AfterMaintenance);
    }
    holds.extend(rehearsals::suppressed_by(episode).cloned().map(Hold::GameDay));
    holds.extend(silences);
    holds.extend(stop::holds_until_us(state, episode).map(|until_us| Hold::Stop { until_us }));
    holds.extend(page(state, episode));
    holds
}

/// Returns the holds that currently delay a notification of an episode. The list is empty if the
/// episode has resolved, or none of its notifications is held back.
pub fn in_effect(state: &State, episode: &EpisodeRecord) -> Vec<Hold> {
    let is_held = episode.resolved_at_us == 0 && outbox::is_held(state, &episode.id);
    if !is_held {
        return Vec::new();
    }
    let holds = of_episode(state, episode);
    let is_recovering = ending::is_recovering(state, episode);
    if holds.is_empty() && is_recovering { vec![Hold::Recovering] } else { holds }
}

/// Returns the earliest end of any silence or announced stop, if there is one. The holds must
/// be checked again at that time.
///
/// Maintenance windows are left out, because their start and end already cause a check.
fn next_change_us(state: &State) -> Option<i64> {
    silences::next_end_us(state).into_iter().chain(stop::until_us(state)).min()
}

/// Returns the time at which the next silence expires, or `None` if no expiry is scheduled. At that
/// time, the caller must check whether held notifications can be released.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().holds_due_at_us).filter(|at| *at != 0)
}

/// Removes the silences that have ended, and sets the timer for the next one. Returns whether the
/// timer was due, so that any alert may have lost its hold.
pub(crate) fn expire(state: &mut State) -> bool {
    let is_due = next_deadline(state).is_some_and(|at| at <= state.now());
    if is_due {
        silences::drop_ended(state);
    }
    is_due
}

/// Sets the timer for the next hold that ends by itself.
pub(crate) fn set_timer(state: &mut State) {
    let due_at = next_change_us(state).unwrap_or_default();
    if state.meta().holds_due_at_us != due_at {
        state.meta_mut().holds_due_at_us = due_at;
    }
}

/// Notes in the firing episodes of a scope whether they are held.
pub(crate) fn update(state: &mut State, scope: &Scope) {
    let all = scope.episodes(state).filter(|e| e.resolved_at_us == 0);
    let mut episodes: Vec<(bool, Key)> = all.map(|e| (!is_urgent(e), Key::from(&e.id))).collect();
    // Urgent alerts come first, because they can hold back the others.
    episodes.sort_unstable();
    for (_, id) in episodes {
        let Some(episode) = state.episodes.get(&id) else { continue };
        let is_excused = after_maintenance::is_excused(state, episode);
        if is_excused && !episode.held_by_maintenance {
            decisions::excuse(state, &id);
        } else if !is_excused && episode.held_by_maintenance {
            decisions::end_excuse(state, &id);
        }
        note_hold(state, &id);
    }
}

/// Stores whether an episode is held. While an alert cools down, its problem seems over, so
/// a notification would come too late.
fn note_hold(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id) else { return };
    let holds = of_episode(state, episode);
    let is_held = episode.cooling_since_us != 0 || !holds.is_empty();
    if is_held && !episode.held {
        decisions::hold(state, id);
    } else if !is_held && (episode.held || episode.routed_at_us == 0) {
        decisions::release(state, id);
    }
    if state.follows(Rule::MutingsRecorded) {
        let active = Vec::from_iter(holds.into_iter().filter_map(|h| muting(h, state.now())));
        timeline::note_mutings(state, id, active);
    }
}

/// The record of a silence or a maintenance window that applies from `from_us` on.
fn muting(hold: Hold, from_us: i64) -> Option<Muting> {
    /// One silence can apply to thousands of episodes, and each stores its reason.
    const REASON_CHARS_MAX: usize = 200;
    let (kind, name, actor, reason) = match hold {
        Hold::Silence { id, actor, reason, .. } => (MutingKind::Silence, id, actor, reason),
        Hold::Maintenance { name, reason, .. } => {
            (MutingKind::Maintenance, name, String::new(), reason)
        }
        Hold::AfterMaintenance
        | Hold::Recovering
        | Hold::GameDay(_)
        | Hold::Stop { .. }
        | Hold::Page { .. } => return None,
    };
    let reason = shorten(&reason, REASON_CHARS_MAX);
    Some(Muting { kind: kind as i32, name, actor, reason, from_us, until_us: 0 })
}

/// Whether an alert needs a person at once.
fn is_urgent(episode: &EpisodeRecord) -> bool {
    severity::is_urgent(episode.severity_text())
}

/// Returns a `Hold::Page` if a more urgent alert should delay the notifications of `episode`. This
/// is the case if all of these are true:
///
/// - `episode` is not urgent.
/// - An urgent alert is firing for the same SLO or probe target, and not for an earlier outage.
/// - A receiver has accepted the urgent alert, or probably will soon.
fn page(state: &State, episode: &EpisodeRecord) -> Option<Hold> {
    // The alerts about one coordinator are about unrelated problems.
    let is_apart = matches!(episode.source(), AlertSource::Member(_));
    if is_urgent(episode) || is_apart {
        return None;
    }
    let prefix = key::prefix(&[&episode.namespace, &episode.slo]);
    let mut firing = state.episodes.prefix(&prefix).filter(|e| {
        e.resolved_at_us == 0 && (e.over_at_us == 0 || episode.fired_at_us <= e.over_at_us)
    });
    let is_alike = |e: &EpisodeRecord| e.rehearsal.is_none() || episode.rehearsal.is_some();
    let page = firing.find(|e| is_urgent(e) && is_alike(e) && outbox::is_heard(state, &e.id))?;
    Some(Hold::Page { rule: page.rule.clone() })
}
