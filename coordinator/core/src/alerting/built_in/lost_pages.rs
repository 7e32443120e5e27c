//! The alert `ProbityPageUndelivered`: a receiver has rejected a page, or has not confirmed it for
//! two minutes. Each failing receiver has one alert, which `recipients/who.rs` sends to the other
//! receivers of its namespace. The alert ends when the receiver accepts a message, or is deleted.
//!
//! The alert is a page if a real failure goes on, and no receiver of the same or a higher rank has
//! its page. So after a rejection, it waits for the first attempts at these receivers. A ticket
//! replaces the page when the failures are over.
//!
//! An attempt examines only the rows of its own episode. The outbox is scanned only when the two
//! minutes of a page end, and the pages of a receiver that already has its alert set no timer.
//! While the alert is a page, a command that has planned the namespace's pages reads its episodes.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::times::MINUTE_US;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key, severity};

use super::firing;
use crate::alerting::AlertSource;
use crate::alerting::alerts::catalog::BuiltInAlert;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::observations;
use crate::alerting::outbox::stage::Stage;
use crate::alerting::outbox::undelivered::is_undelivered;
use crate::alerting::recipients::rank::Rank;
use crate::alerting::recipients::routes;
use crate::state::{Rule, State, resource_key};
use crate::table::{Record, pair_key, pair_prefix};

/// How long a receiver may take to confirm a page, from the first failed attempt.
const CONFIRM_WITHIN_US: i64 = 2 * MINUTE_US;

/// A page that its receiver lacks, and that no alert has counted yet.
struct Loss {
    row: OutboxRecord,
    /// When the page counts as lost.
    due_us: i64,
    /// Whether the alert about it must be a page.
    is_urgent: bool,
}

/// When the next undelivered page may count as lost.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().lost_pages_due_at_us).filter(|at_us| *at_us != 0)
}

/// Fires and resolves the alerts, after the outbox has stored the results of these attempts.
pub(crate) fn on_effects_done(state: &mut State, done: &[EffectDone]) {
    if !state.follows(Rule::LostPages) {
        return;
    }
    for effect in done.iter().filter(|effect| effect.delivered) {
        let row = state.outbox.get(&pair_key(&effect.episode, &effect.receiver));
        // One replica of an Alertmanager is enough, but a mail must reach each recipient.
        if let Some(row) = row.filter(|row| effect.error.is_empty() || !is_mail(state, row)) {
            let namespace = row.namespace.clone();
            on_receiver_works(state, &namespace, &effect.receiver);
        }
    }
    let rows = done.iter().flat_map(|effect| state.outbox.prefix(&pair_prefix(&effect.episode)));
    let losses = rows.filter_map(|row| find_loss(state, row)).collect();
    report_all(state, losses);
}

/// Reports the pages whose two minutes have ended.
pub(crate) fn report_due(state: &mut State) {
    let Some(timer_us) = next_deadline(state).filter(|at_us| *at_us <= state.now()) else { return };
    state.meta_mut().lost_pages_due_at_us = 0;
    let mut accepted_us: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    for row in state.outbox.iter().filter(|row| row.last_error.is_empty()) {
        let latest_us = accepted_us.entry((&row.namespace, &row.receiver)).or_default();
        *latest_us = row.delivered_at_us.max(*latest_us);
    }
    // If the receiver has worked since a failure, the next attempt at that page decides.
    let has_worked = |row: &OutboxRecord| {
        let latest_us = accepted_us.get(&(row.namespace.as_str(), row.receiver.as_str()));
        row.next_attempt_at_us != 0 && latest_us.is_some_and(|at_us| *at_us > row.attempted_at_us)
    };
    // An older failure has set no timer.
    let rows = state.outbox.iter().filter(|row| limit_us(row) >= timer_us && !has_worked(row));
    let mut losses = Vec::from_iter(rows.filter_map(|row| find_loss(state, row)));
    losses.extend(find_queued(state, &losses));
    report_all(state, losses);
}

/// The pages that have had no attempt, and wait for a receiver whose other pages count as lost now.
/// After a `Retry-After`, these are nearly all.
fn find_queued(state: &State, losses: &[Loss]) -> Vec<Loss> {
    let due = losses.iter().filter(|loss| loss.due_us <= state.now());
    let failed = BTreeMap::from_iter(due.map(|l| ((&l.row.namespace, &l.row.receiver), &l.row)));
    let loss = |row: &OutboxRecord| {
        let failed = failed.get(&(&row.namespace, &row.receiver))?;
        if failed.delivered_revision != 0 || !awaits_first_attempt(row) {
            return None;
        }
        let row = OutboxRecord {
            attempts: failed.attempts,
            undelivered_since_us: failed.undelivered_since_us,
            last_error: failed.last_error.clone(),
            ..row.clone()
        };
        find_loss(state, &row)
    };
    state.outbox.iter().filter_map(loss).collect()
}

/// Replaces each page of these namespaces with a ticket, if the failures that it reports are over.
/// Returns whether any has changed.
pub(crate) fn downgrade(state: &mut State, namespaces: &BTreeSet<String>) -> bool {
    let mut has_changed = false;
    for namespace in namespaces {
        for (receiver, lost) in find_outdated_pages(state, namespace) {
            firing::end(state, ticket(namespace, &receiver), Ending::Replaced);
            firing::open(state, ticket(namespace, &receiver), lost);
            has_changed = true;
        }
    }
    has_changed
}

/// The receivers whose alert is a page without a reason, each with the problem of that alert.
fn find_outdated_pages(state: &State, namespace: &str) -> Vec<(String, Problem)> {
    let prefix = format!("{}{}", key::prefix(&[namespace]), AlertSource::Receiver(""));
    let outdated = |alert: &AlertRecord| {
        let page = state.episodes.get(&alert.episode).filter(|episode| episode.is_urgent())?;
        let receiver = routes::failing_receiver(page)?;
        if misses_failure(state, namespace, receiver) {
            return None;
        }
        Some((receiver.to_owned(), page.evidence.as_ref()?.problem.clone()?))
    };
    state.alerts.prefix(&prefix).filter_map(outdated).collect()
}

/// Whether a receiver lacks the page of a failure that is not over. A failure in its recovery
/// period counts, so that a flapping target does not page for each recurrence.
fn misses_failure(state: &State, namespace: &str, receiver: &str) -> bool {
    // A retried page, and one that has replaced a lost page, are not reported before their attempt.
    let is_missed = |page: &EpisodeRecord| {
        let row = state.outbox.get(&pair_key(&page.id, receiver));
        row.is_some_and(|row| row.is_loss_reported || row.delivered_revision == 0 && !page.held)
    };
    state.episodes.prefix(&key::prefix(&[namespace])).any(|page| {
        !page.is_over()
            && page.is_urgent()
            && routes::failing_receiver(page).is_none()
            && is_missed(page)
    })
}

/// Resolves the alert about a receiver that has accepted a notification or a test.
pub(crate) fn on_receiver_works(state: &mut State, namespace: &str, receiver: &str) {
    firing::resolve(state, ticket(namespace, receiver));
}

/// Ends the alert about a receiver, if the change has deleted that receiver.
pub(crate) fn on_receiver_changed(state: &mut State, namespace: &str, receiver: &str) {
    if routes::audience(state, namespace, receiver).is_none() {
        firing::end(state, ticket(namespace, receiver), Ending::Deleted);
    }
}

/// The ticket has the same key as the page.
fn ticket<'a>(namespace: &'a str, receiver: &'a str) -> BuiltInAlert<'a> {
    BuiltInAlert::PageUndelivered { namespace, receiver, is_urgent: false }
}

fn is_mail(state: &State, row: &OutboxRecord) -> bool {
    let key = resource_key(ResourceKind::Receiver.name(), &row.namespace, &row.receiver);
    let spec = state.resources.get(&key).and_then(|resource| resource.spec.as_ref());
    let Some(Spec::Receiver(spec)) = spec else { return false };
    matches!(spec.receiver, Some(Receiver::Email(_)))
}

/// Whether the mail server has accepted the alert for only some of the recipients.
fn lacks_recipients(state: &State, row: &OutboxRecord) -> bool {
    !row.last_error.is_empty()
        && !row.resolved
        && row.notice() == Notice::State
        && row.delivered_revision == row.revision
        && is_mail(state, row)
}

/// When the time for a confirmation ends. A mail that is not retried has only its one attempt.
fn limit_us(row: &OutboxRecord) -> i64 {
    let since_us = if is_undelivered(row) { row.undelivered_since_us } else { row.attempted_at_us };
    since_us.saturating_add(CONFIRM_WITHIN_US)
}

fn find_loss(state: &State, row: &OutboxRecord) -> Option<Loss> {
    let has_failed = row.delivered_revision == 0 && row.attempts > 0 && is_undelivered(row);
    if row.is_loss_reported || row.suppressed || !(has_failed || lacks_recipients(state, row)) {
        return None;
    }
    let episode = state.episodes.get(&row.episode)?;
    if !episode.is_urgent() || routes::failing_receiver(episode).is_some() {
        return None;
    }
    let rank =
        |row: &OutboxRecord| routes::audience(state, &row.namespace, &row.receiver).map(Rank::from);
    let own_rank = rank(row)?;
    // Without another receiver, the alert would only repeat a line of `status`.
    routes::other_receivers(state, &row.namespace, &row.receiver).next()?;

    let rows = state.outbox.prefix(&pair_prefix(&row.episode));
    let peers: Vec<&OutboxRecord> =
        rows.filter(|peer| peer.receiver != row.receiver && rank(peer) >= Some(own_rank)).collect();
    let has_arrived =
        peers.iter().any(|peer| peer.delivered_revision != 0 && !lacks_recipients(state, peer));
    let is_real = episode.rehearsal.as_ref().is_none_or(|rehearsal| rehearsal.outlasted);
    let is_urgent = !has_arrived && is_real && episode.is_ongoing();
    let may_arrive = is_urgent && peers.iter().any(|peer| awaits_first_attempt(peer));
    let is_rejected = row.given_up || !is_undelivered(row);
    let due_us = if is_rejected && !may_arrive { state.now() } else { limit_us(row) };
    Some(Loss { row: row.clone(), due_us, is_urgent })
}

fn awaits_first_attempt(row: &OutboxRecord) -> bool {
    row.delivered_revision == 0 && !is_undelivered(row) && !Stage::of(row).has_ended()
}

fn report_all(state: &mut State, mut losses: Vec<Loss>) {
    // The losses that fire an alert come first, so that the others can join it.
    let now = state.now();
    losses.sort_by_key(|loss| (loss.due_us > now, !loss.is_urgent, loss.due_us));
    for loss in losses {
        if loss.due_us <= now && covering_episode(state, &loss).is_none() {
            fire(state, &loss);
        }
        match covering_episode(state, &loss) {
            Some(id) => join(state, &id, &loss.row),
            None => {
                let at_us = next_deadline(state).unwrap_or(i64::MAX).min(loss.due_us);
                state.meta_mut().lost_pages_due_at_us = at_us;
            }
        }
    }
}

/// The episode of the receiver's alert, if that alert is urgent enough for this loss.
fn covering_episode(state: &State, loss: &Loss) -> Option<String> {
    let key = ticket(&loss.row.namespace, &loss.row.receiver).record().key();
    let alert = state.alerts.get(&key)?;
    (severity::is_urgent(alert.severity_text()) || !loss.is_urgent).then(|| alert.episode.clone())
}

/// A page replaces an open ticket.
fn fire(state: &mut State, Loss { row, is_urgent, .. }: &Loss) {
    let alert = BuiltInAlert::PageUndelivered {
        namespace: &row.namespace,
        receiver: &row.receiver,
        is_urgent: *is_urgent,
    };
    let lost = LostPages {
        error: row.last_error.clone(),
        is_partial: row.delivered_revision != 0,
        ..LostPages::default()
    };
    firing::end(state, alert, Ending::Replaced);
    firing::open(state, alert, Problem::LostPages(lost));
}

fn join(state: &mut State, id: &str, row: &OutboxRecord) {
    // One command can have several attempts at an episode, and each finds the same loss.
    if let Some(stored) = state.outbox.get_mut(&row.key())
        && !stored.is_loss_reported
    {
        stored.is_loss_reported = true;
        observations::add_lost_page(state, id, &row.episode);
    }
}
