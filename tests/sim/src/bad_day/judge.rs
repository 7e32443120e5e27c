//! Judges rule R17 from outside. The judge reads only what the world did, and what the pager got.
//! It uses no state, rule or constant of the product.
//!
//! It requires the following:
//!
//! - After 120 s of outage, a page is open. If a prober can test the target and a majority of the
//!   coordinators works, the page must be about the target.
//! - A target that works never pages, and Probity pages about itself only if it cannot monitor.
//! - One outage causes at most three pages, and all of them resolve within 120 s after the last
//!   failure ends. No page is open ten minutes later; the first seeds, and one in ten of the
//!   others, run long enough to check this.
//! - An outage that is over does not page again, unless a leader froze between confirming its
//!   leadership and sending the page.
//! - A pager does not get endless duplicates, and gets the resolved notification of
//!   `ProbityNoQuorum` only after the page itself.

use super::pager::{Page, Pager};
use super::script::{OwnFailure, Script};

/// An outage is told within this time. docs/design/guarantees.md promises it.
const NOTIFIED_WITHIN_S: u64 = 120;
/// All pages end within this time after the last trouble, and none opens again.
const RESOLVED_WITHIN_S: u64 = 120;
/// The outage may page once, and so may each trouble that can hide it.
const PAGES_MAX: usize = 3;

/// Each member may resolve its own page, and a slow pager gets each resolve twice.
const RESOLVES_MAX: u32 = 6;

pub(super) enum Ruling {
    GoesOn,
    Passed(&'static str),
    Broken(&'static str),
}

fn is_about_target(page: &Page) -> bool {
    ["ProbityProbeDown", "ProbityErrorBudgetBurn"].contains(&page.alert_name.as_str())
}

/// Judges the day up to `second`.
pub(super) fn judge(script: &Script, pager: &Pager, second: u64) -> Ruling {
    if let Some(why) = needless_page(script, pager) {
        return Ruling::Broken(why);
    }
    let open = || pager.pages().filter(|page| page.ends_s.is_none_or(|end| end > second));
    if script.is_down(second) && script.is_down(second.saturating_sub(NOTIFIED_WITHIN_S)) {
        if open().next().is_none() {
            return Ruling::Broken("the target is down, and no page is open");
        }
        if script.can_be_known() && !open().any(is_about_target) {
            return Ruling::Broken("the outage can be known, but its own page is not open");
        }
    }
    if second <= script.well_s {
        return Ruling::GoesOn;
    }
    if open().next().is_some() {
        if second > script.well_s + RESOLVED_WITHIN_S {
            return Ruling::Broken("all is repaired, and a page is still open");
        }
        return Ruling::GoesOn;
    }
    if second < script.well_s + script.watch_s {
        return Ruling::GoesOn;
    }
    Ruling::Passed(match (pager.pages().any(is_about_target), pager.pages().count()) {
        (true, _) => "bad day: the outage paged",
        (false, 0) => "bad day: no outage, and no page",
        (false, _) => "bad day: Probity paged that it cannot see",
    })
}

fn needless_page(script: &Script, pager: &Pager) -> Option<&'static str> {
    // The thin uplink begins with a time without any. A member that is cut off knows nothing.
    let can_always_see = script.can_be_known()
        && !script.has(OwnFailure::ThinUplink)
        && !script.has(OwnFailure::MemberCutOff);
    if pager.stray_resolves.iter().any(|name| name == "ProbityNoQuorum") {
        return Some("the page about the quorum was resolved, but never sent");
    }
    for page in pager.pages() {
        if is_about_target(page) && script.outage_s.is_none_or(|from_s| page.at_s < from_s) {
            return Some("a target that works has paged");
        }
        if is_about_target(page) && page.is_revived && !script.may_send_late() {
            return Some("an outage that is over has paged again");
        }
        if page.resolves > RESOLVES_MAX {
            return Some("the pager gets copies without end");
        }
        if !is_about_target(page) && can_always_see {
            return Some("Probity paged about itself, although it can see");
        }
    }
    (pager.pages().count() > PAGES_MAX).then_some("one outage has paged too often")
}
