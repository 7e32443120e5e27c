//! Judges a shift from outside: each failure is told, nobody is woken without a reason, and pages
//! end soon after the repair. It uses no state, rule or constant of the product.

use std::collections::BTreeSet;
use std::iter::successors;

use super::log::{Act, Log, Named, Page, SILENCE_S};
use super::script::{Failure, SHIFT_S, Script, family};

/// A page can stand for a failure that begins this much later.
const TOGETHER_S: u64 = 75;
/// A failure that returns this soon must not wake anybody again, unless it lasts.
const FLAPS_WITHIN_S: u64 = 90;
/// All pages end within this time after the repair, and the calm time.
const RESOLVED_WITHIN_S: u64 = 90;
/// The time between the runs of a prober.
const INTERVAL_S: u64 = 5;
/// The short window of the fastest burn rule.
const SHORT_WINDOW_S: u64 = 60;
/// The probes that fail with `db`.
const CONSEQUENCES: usize = 2;
/// The calm time. Each relapse adds it again, up to ten times as much.
const CALM_S: u64 = 150;

/// Returns the first thing that went wrong.
pub(super) fn complaint(script: &Script, log: &Log) -> Option<String> {
    let untold = script
        .failures
        .iter()
        .find_map(|failure| untold(script, log, failure).map(|why| format!("{why}: {failure:?}")));
    let noisy = || {
        log.pages
            .values()
            .find_map(|page| noise(script, log, page).map(|why| format!("{why}: {page:?}")))
    };
    let unfinished = || {
        let mut probes = BTreeSet::new();
        let mut last = log.chat.iter().rev().filter(|message| probes.insert(&message.named.0));
        last.find(|m| !m.is_resolved && !log.has(Act::Silence, family(&m.named.0), 0, SHIFT_S))
            .map(|message| format!("the chat never reads of the end: {message:?}"))
    };
    untold.or_else(noisy).or_else(unfinished)
}

/// Whether only an SLO over several targets watches the target of a failure.
fn is_pooled(script: &Script, failure: &Failure) -> bool {
    failure.thing.0 == "pages" && (!script.list_has_down_for || failure.one_in > 1)
}

/// When a relapse has lasted: after three times `downFor`, or without one after three minutes.
fn lasted_s(script: &Script, failure: &Failure) -> Option<u64> {
    let length_s = match failure.thing.0 {
        "db" => 75,
        probe if probe == "search" || is_pooled(script, failure) => 180,
        _ => 45,
    };
    Some(failure.from_s + length_s).filter(|at_s| failure.one_in == 1 && *at_s <= failure.until_s)
}

/// When the page of a cause has rung at the latest. That of a relapse comes later.
fn told_s(script: &Script, cause: &Failure) -> u64 {
    match lasted_s(script, cause) {
        Some(at_s) if series_start_s(script, cause) < cause.from_s => at_s + 15,
        Some(_) | None => cause.from_s + 40,
    }
}

/// How many calm times may follow a failure. One that is partial relapses all the time.
fn calm_times(script: &Script, failure: &Failure) -> u64 {
    let mut same = script.failures.iter().filter(|old| old.thing == failure.thing);
    let last = same.rfind(|old| old.from_s < failure.from_s);
    let before = last.map_or(0, |old| {
        let times = calm_times(script, old);
        if failure.from_s <= old.until_s + RESOLVED_WITHIN_S + times * CALM_S { times } else { 0 }
    });
    if failure.one_in > 1 { 10 } else { (before + 1).min(10) }
}

/// When the page of a failure has ended at the latest, unless another failure keeps it open.
fn ends_by_s(script: &Script, failure: &Failure) -> u64 {
    failure.until_s + RESOLVED_WITHIN_S + calm_times(script, failure) * CALM_S
}

/// When the series of failures began that `failure` continues.
fn series_start_s(script: &Script, failure: &Failure) -> u64 {
    let earlier = script.failures.iter().filter(|earlier| {
        let is_same = earlier.thing == failure.thing
            || is_pooled(script, earlier) && is_pooled(script, failure);
        is_same && (earlier.until_s..ends_by_s(script, earlier)).contains(&failure.from_s)
    });
    let firsts =
        earlier.filter_map(|earlier| successors(Some(earlier), |f| widened(script, f)).last());
    firsts.map(|first| series_start_s(script, first)).min().unwrap_or(failure.from_s)
}

/// The older failure under the same SLO that `failure` adds a target to.
fn widened<'a>(script: &'a Script, failure: &Failure) -> Option<&'a Failure> {
    script.failures.iter().find(|old| {
        is_pooled(script, old)
            && is_pooled(script, failure)
            && (old.from_s + 1..old.until_s + 20).contains(&failure.from_s)
    })
}

fn untold(script: &Script, log: &Log, failure: &Failure) -> Option<&'static str> {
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
        let series_s = series_start_s(script, failure);
        let has_lasted = lasted_s(script, failure).is_some_and(|at_s| at_s + within_s <= second);
        let news_s = if has_lasted { failure.from_s } else { series_s }.saturating_sub(TOGETHER_S);
        let silenced_s =
            second.saturating_sub(SILENCE_S + 30).max(series_s.saturating_sub(TOGETHER_S));
        if log.has(Act::Silence, family, silenced_s, second)
            || log.has(Act::Acknowledge, family, failure.from_s, second)
        {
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

/// Whether a person has acknowledged just as a failure returned, and it or the last one is partial.
/// The windows of an SLO hold both, so they may show only later how bad the new one is.
fn is_acknowledged_early(script: &Script, log: &Log, new: &Failure) -> bool {
    let probe = new.thing.0;
    let has_slo = ["web", "search"].contains(&probe) || probe == "pages" && script.list_has_slo;
    let mut same = script.failures.iter().filter(|old| old.thing == new.thing);
    let last = same.rfind(|old| old.from_s < new.from_s);
    has_slo
        && last.is_some_and(|old| old.one_in > 1 || new.one_in > 1)
        && log.has(Act::Acknowledge, family(probe), new.from_s, new.from_s + SHORT_WINDOW_S)
}

fn noise(script: &Script, log: &Log, page: &Page) -> Option<&'static str> {
    let own = || script.failures.iter().filter(|failure| family(failure.thing.0) == page.family);
    let troubled: Vec<_> = own().map(|f| f.from_s..=ends_by_s(script, f)).collect();
    let is_troubled = |second: u64| troubled.iter().any(|time| time.contains(&second));
    if !(page.opened_s..page.resolved_s.unwrap_or(SHIFT_S)).all(is_troubled) {
        return Some("a page is open while all is well");
    }
    let has_acted = |from_s, until_s| {
        [Act::Acknowledge, Act::Silence, Act::Delete]
            .iter()
            .any(|act| log.has(*act, &page.family, from_s, until_s))
    };
    let is_flap = |new: &&Failure| {
        own().any(|old| {
            // In a list, another kind of failure is the business of another alert. A full failure
            // after a partial one is worse.
            old.thing == new.thing
                && (old.one_in == new.one_in || new.thing.1.is_empty() && new.one_in > 1)
                && (old.until_s..old.until_s + FLAPS_WITHIN_S).contains(&new.from_s)
        }) && !has_acted(series_start_s(script, new), new.until_s)
            && widened(script, new).is_none()
            && lasted_s(script, new).is_none_or(|at_s| at_s > page.opened_s)
    };
    // A cause and its consequences begin in the same second, and so count once. Other failures do
    // that only by chance.
    let cause = |new: &Failure| own().find(|f| f.thing.0 == "db" && f.from_s == new.from_s);
    let reasons = own().filter(|failure| !is_flap(failure) && failure.from_s <= page.opened_s);
    let reasons: BTreeSet<_> = reasons.map(|f| (f.from_s, cause(f).unwrap_or(f).thing)).collect();
    // Each of them is news to a person who has dealt with the others before its alert.
    let causes = own().filter(|failure| failure.thing.0 == "db" && failure.from_s <= page.opened_s);
    // An edit delays its verdict, so its consequences cannot be linked yet.
    let is_edited =
        |f: &Failure| log.has(Act::Edit, "db", f.from_s.saturating_sub(10), f.from_s + 20);
    let further_pages = |f: &Failure| {
        let acts = (f.from_s..=told_s(script, f)).filter(|at_s| has_acted(*at_s, *at_s)).count();
        (acts + usize::from(is_edited(f))).min(CONSEQUENCES)
    };
    let unseen: usize = causes.map(further_pages).sum();
    // A further target of a list renews the alert of its SLO. If a person has dealt with the
    // target's own alert by then, that needs a new key.
    let has_two_alerts = page.family == "pages" && script.list_has_down_for && script.list_has_slo;
    let is_renewal = |new: &&Failure| {
        has_two_alerts
            && own().any(|old| (old.from_s + 1..old.until_s).contains(&new.from_s))
            && log.pages_of(&page.family).any(|other| {
                (new.from_s..=page.opened_s).contains(&other.opened_s)
                    && other.opened_s < new.until_s + 20
                    && other.named.iter().any(|(_, target)| target.is_empty())
                    && has_acted(new.from_s, other.opened_s)
            })
    };
    let renewals = own().filter(is_renewal).count();
    // A muted outage that still fails is told when its silence ends, or a `groupWait` later. If it
    // is partial, the message also waits for the next bad run.
    let ends_silence = |at_s: u64| {
        let silenced_s = at_s.saturating_sub(SILENCE_S);
        own().filter(|failure| (failure.from_s..failure.until_s).contains(&at_s)).any(|failure| {
            let wait_s = 1 + script.group_wait_s() + (failure.one_in - 1) * INTERVAL_S;
            log.has(Act::Silence, &page.family, silenced_s.saturating_sub(wait_s), silenced_s)
        })
    };
    let times = log.pages_of(&page.family).map(|other| other.opened_s);
    let woken = times.filter(|at_s| *at_s <= page.opened_s && !ends_silence(*at_s)).count();
    let early =
        own().filter(|f| f.from_s <= page.opened_s && is_acknowledged_early(script, log, f));
    let allowed = reasons.len() + unseen + renewals + early.count();
    (woken > allowed).then_some("a person is woken twice for one outage")
}
