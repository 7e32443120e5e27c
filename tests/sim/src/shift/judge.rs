//! Verifies a shift from outside: each failure is named in time, and pages end soon after the
//! repair. An extra page fails no seed; the tests limit the ratio of pages to outages instead.
//!
//! A page and a chat message must name each failure within 100 s, or within up to 280 s if only an
//! SLO monitors the target. A failure that a user has silenced or deleted is exempt. So is one
//! whose incident a user silences within the first 75 s, and later acknowledges in Probity.
//!
//! All seeds together may have at most 1.1 pages per outage. A closed incident must never change.

use std::collections::BTreeSet;

use super::log::{Act, Log, Named, Page, SILENCE_S};
use super::script::{Failure, SHIFT_S, Script, family};

/// A page can stand for a failure that begins this much later.
const TOGETHER_S: u64 = 75;
/// A page ends this soon after the repair of a full outage.
const RESOLVED_WITHIN_S: u64 = 240;
/// The same for a target that fails in part, or repeatedly.
const UNSTEADY_S: u64 = 1_600;
/// An open page about an earlier failure is enough for this long. Then a new one must come.
const REPEATED_WITHIN_S: u64 = 180;

/// Returns the first thing that went wrong.
pub(super) fn complaint(script: &Script, log: &Log) -> Option<String> {
    let unnotified = script.failures.iter().find_map(|failure| {
        unnotified(script, log, failure).map(|why| format!("{why}: {failure:?}"))
    });
    let noisy = || {
        log.pages
            .values()
            .find_map(|page| noise(script, page).map(|why| format!("{why}: {page:?}")))
    };
    let unfinished = || {
        let mut probes = BTreeSet::new();
        let mut last = log.chat.iter().rev().filter(|message| probes.insert(&message.named.0));
        last.find(|m| !m.is_resolved && !log.has(Act::Silence, family(&m.named.0), 0, SHIFT_S))
            .map(|message| format!("the chat never reads of the end: {message:?}"))
    };
    unnotified.or_else(noisy).or_else(unfinished)
}

/// Whether only an SLO over several targets watches the target of a failure.
fn is_pooled(script: &Script, failure: &Failure) -> bool {
    failure.thing.0 == "pages" && (!script.list_has_down_for || failure.one_in > 1)
}

/// Whether a target fails again soon after a repair, or another one under its SLO does.
fn is_repeated(script: &Script, failure: &Failure) -> bool {
    script.failures.iter().any(|earlier| {
        let is_same = earlier.thing == failure.thing
            || is_pooled(script, earlier) && is_pooled(script, failure);
        is_same && (earlier.until_s..earlier.until_s + UNSTEADY_S).contains(&failure.from_s)
    })
}

/// When the page of a failure has ended at the latest, unless another failure keeps it open.
fn ends_by_s(script: &Script, failure: &Failure) -> u64 {
    let is_unsteady = failure.one_in > 1 || is_repeated(script, failure);
    failure.until_s + if is_unsteady { UNSTEADY_S } else { RESOLVED_WITHIN_S }
}

fn unnotified(script: &Script, log: &Log, failure: &Failure) -> Option<&'static str> {
    let (probe, target) = failure.thing;
    let family = family(probe);
    let within_s = if is_pooled(script, failure) { 40 + 120 * failure.one_in } else { 100 };
    // No message names a target that only an SLO notices, so any about its list stands for it.
    let is_about = |named: &Named| {
        named.0 == probe && (named.1 == target || named.1.is_empty() || is_pooled(script, failure))
    };

    for second in (failure.from_s + within_s..failure.until_s).step_by(10) {
        if probe == "cart" && log.has(Act::Delete, family, 0, second) {
            return None;
        }
        // The user's own silence has suppressed the page, and the user has then acknowledged the
        // incident in Probity, which showed the failure.
        let shown_s = failure.from_s + TOGETHER_S;
        if log.has(Act::Silence, family, failure.from_s, shown_s.min(second))
            && log.has(Act::AcknowledgeIncident, family, shown_s, second)
        {
            return None;
        }
        // A user has acknowledged a page that names this target, while it was failing.
        let is_acknowledged = |page: &Page| {
            page.acknowledged_s.is_some_and(|at_s| (failure.from_s..=second).contains(&at_s))
                && page.named.iter().any(is_about)
        };
        let series_s = if is_repeated(script, failure) { 0 } else { failure.from_s };
        let has_lasted = failure.one_in == 1
            && failure.from_s + REPEATED_WITHIN_S + within_s <= second
            && !log.pages_of(family).any(is_acknowledged);
        let news_s = if has_lasted { failure.from_s } else { series_s }.saturating_sub(TOGETHER_S);
        let silenced_s =
            second.saturating_sub(SILENCE_S + 30).max(series_s.saturating_sub(TOGETHER_S));
        if log.has(Act::Silence, family, silenced_s, second) {
            continue;
        }
        // A page that gives way to a new one can end a moment before that one is sent.
        let rings = |page: &Page| {
            (news_s..=second).contains(&page.opened_s)
                && page.acknowledged_s.is_none_or(|at_s| at_s >= failure.from_s)
                && page.resolved_s.is_none_or(|at_s| at_s + 15 > second)
        };
        if !log.pages_of(family).any(|page| rings(page) && page.named.iter().any(is_about)) {
            return Some("no page rings for a failure");
        }
        let mut messages = log.chat.iter().filter(|m| (news_s..=second).contains(&m.at_s));
        if !messages.any(|message| !message.is_resolved && is_about(&message.named)) {
            return Some("the chat has not read of a failure");
        }
    }
    None
}

/// The number of outages in a shift. A cause and its consequences begin in the same second.
pub(super) fn outages(script: &Script) -> u64 {
    let starts = script.failures.iter().map(|failure| (family(failure.thing.0), failure.from_s));
    BTreeSet::from_iter(starts).len() as u64
}

fn noise(script: &Script, page: &Page) -> Option<&'static str> {
    let own = || script.failures.iter().filter(|failure| family(failure.thing.0) == page.family);
    let affected: Vec<_> = own().map(|f| f.from_s..=ends_by_s(script, f)).collect();
    let is_affected = |second: u64| affected.iter().any(|time| time.contains(&second));
    if !(page.opened_s..page.resolved_s.unwrap_or(SHIFT_S)).all(is_affected) {
        return Some("a page is open while all is well");
    }
    None
}
