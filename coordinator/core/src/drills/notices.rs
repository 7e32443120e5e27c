//! The notifications of drills.
//!
//! They are kept apart from the outbox, so they join no incident, group or escalation. Their ids
//! and labels differ from those of every real alert, so their resolves end nothing real. Each one
//! is resolved a minute after its delivery, even if its drill is gone by then.

use probity_proto::ResourceKind;
use probity_proto::receiver_kind::Audience;
use probity_proto::times::SECOND_US;
use probity_proto::v1::drill_told::Status;
use probity_proto::v1::*;

use super::records::finding_name;
use crate::alerting::recipients::routes;
use crate::state::{State, resource_key};
use crate::table::{Key, Record, pair_key, path_key};

/// A drill adds no notifications beyond this number.
const NOTICES_MAX: usize = 5_000;
/// Alertmanager waits 30 s by default before it passes an alert on.
const RESOLVE_AFTER_US: i64 = 60 * SECOND_US;
/// After this many failed attempts, a receiver counts as broken.
const FIRING_ATTEMPTS: u32 = 3;
const RETRY_AFTER_US: i64 = 2 * SECOND_US;
/// A resolve is tried for about a day.
const RESOLVE_ATTEMPTS: u32 = 1_440;

/// Queues the page of a finding, and marks its receivers as `Sending`. Returns false if too many
/// notifications wait already.
pub(super) fn send(
    state: &mut State,
    drill: &mut DrillRecord,
    index: u32,
    fired: EpisodeRecord,
) -> bool {
    if state.drill_notices.len() >= NOTICES_MAX {
        return false;
    }
    let options = drill.options.clone().unwrap_or_default();
    let finding = &mut drill.findings[index as usize];
    let (mode, now) = (finding_name(finding), state.now());
    let mut labels = fired.labels;
    labels.insert("drill".to_owned(), format!("{}-{mode}", drill.run));
    let episode = EpisodeRecord {
        id: format!("drill:{}#{}", path_key([&drill.namespace, &drill.probe, &mode]), drill.run),
        namespace: fired.namespace,
        slo: fired.slo,
        rule: fired.rule,
        severity_text: fired.severity_text,
        labels,
        inherited_labels: fired.inherited_labels,
        source: fired.source.map(|source| SourceRecord { origin: Origin::Drill as i32, ..source }),
        fired_at_us: now,
        cluster_id: state.meta().cluster_id.clone(),
        ..EpisodeRecord::default()
    };
    let found = DrillFinding { told: Vec::new(), ..finding.clone() };
    let is_diverted = options.delivery() == DrillDelivery::Diverted;
    if is_diverted && !finding.told.iter().any(|notified| notified.receiver == options.receiver) {
        finding.told.push(DrillTold { receiver: options.receiver.clone(), ..DrillTold::default() });
    }
    for notified in &mut finding.told {
        if notified.status() == Status::Missing
            || is_diverted && notified.receiver != options.receiver
        {
            continue;
        }
        (notified.status, notified.code, notified.error) =
            (Status::Sending as i32, 0, String::new());
        state.drill_notices.put(DrillNoticeRecord {
            row: Some(OutboxRecord {
                episode: episode.id.clone(),
                namespace: episode.namespace.clone(),
                receiver: notified.receiver.clone(),
                revision: 1,
                next_attempt_at_us: now,
                ..OutboxRecord::default()
            }),
            episode: Some(episode.clone()),
            probe: drill.probe.clone(),
            run: drill.run,
            finding: index,
            found: Some(found.clone()),
        });
    }
    true
}

fn resolve_at(notice: &mut DrillNoticeRecord, at_us: i64) {
    let row = notice.row.get_or_insert_default();
    (row.resolved, row.revision, row.attempts, row.next_attempt_at_us) = (true, 2, 0, at_us);
    notice.episode.get_or_insert_default().resolved_at_us = at_us;
}

/// Stops the pages of a drill that has ended. If it ended early, also resolves the delivered ones.
pub(super) fn on_end(state: &mut State, drill: &DrillRecord) {
    let now = state.now();
    let prefix = format!("drill:{}/", path_key([&drill.namespace, &drill.probe]));
    let open = state.drill_notices.prefix(&prefix).filter(|notice| {
        drill.stop.is_some() || notice.row.as_ref().is_some_and(|row| !row.resolved)
    });
    for key in open.map(Record::key).collect::<Vec<Key>>() {
        let Some(mut notice) = state.drill_notices.remove(&key) else { continue };
        // A pager may be getting the page just now. A chat would only fill with resolves.
        let is_unread = notice.row.as_ref().is_some_and(|row| {
            !row.resolved
                && routes::audience(state, &row.namespace, &row.receiver) == Some(Audience::Readers)
        });
        if !is_unread {
            resolve_at(&mut notice, now);
            state.drill_notices.put(notice);
        }
    }
}

/// Records the answers of receivers. Ignores those about real alerts.
pub(crate) fn on_effects_done(state: &mut State, done: &[EffectDone]) {
    let now = state.now();
    for effect in done {
        let key = pair_key(&effect.episode, &effect.receiver);
        let Some(notice) = state.drill_notices.get_mut(&key) else { continue };
        let Some(row) = notice.row.as_mut().filter(|row| row.revision == effect.revision) else {
            continue;
        };
        row.attempts += 1;
        let (attempts_max, pause_us) = match row.resolved {
            true => (RESOLVE_ATTEMPTS, RESOLVE_AFTER_US),
            false => (FIRING_ATTEMPTS, RETRY_AFTER_US),
        };
        if !effect.delivered && !effect.given_up && row.attempts < attempts_max {
            row.next_attempt_at_us = now + pause_us;
        } else if row.resolved {
            state.drill_notices.remove(&key);
        } else {
            row.delivered_revision = u32::from(effect.delivered);
            // The page was also a test of its receiver.
            let key = resource_key(ResourceKind::Receiver.name(), &row.namespace, &row.receiver);
            if state.resources.holds(&key) {
                let error = if effect.delivered { String::new() } else { effect.error.clone() };
                state.receiver_tests.put(ReceiverTestRecord {
                    namespace: row.namespace.clone(),
                    receiver: row.receiver.clone(),
                    answer: Some(ReceiverAnswer { at_us: now, status: effect.status, error }),
                });
            }
            let drill = state.drills.get_mut(&path_key([&row.namespace, &notice.probe]));
            let drill = drill.filter(|drill| drill.run == notice.run);
            let finding = drill.and_then(|drill| drill.findings.get_mut(notice.finding as usize));
            let notified = finding.into_iter().flat_map(|finding| &mut finding.told);
            for notified in notified.filter(|notified| notified.receiver == effect.receiver) {
                notified.set_status(if effect.delivered {
                    Status::Accepted
                } else {
                    Status::Broken
                });
                (notified.code, notified.error) = (effect.status, effect.error.clone());
            }
            // A receiver can have processed a notification without answering.
            resolve_at(notice, now + RESOLVE_AFTER_US);
        }
    }
}

/// The notifications that the leader should send, pages before resolves.
pub fn due(state: &State, now: i64) -> Vec<(&OutboxRecord, &DrillNoticeRecord)> {
    let all = state.drill_notices.iter().filter_map(|notice| Some((notice.row.as_ref()?, notice)));
    let mut due: Vec<_> = all.filter(|(row, _)| row.next_attempt_at_us <= now).collect();
    due.sort_by_key(|(row, _)| (row.resolved, row.next_attempt_at_us));
    due
}
