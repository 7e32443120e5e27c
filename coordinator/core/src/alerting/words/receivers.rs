//! Words for the end of an alert about lost or unrouted pages. Its problem is in the past, so the
//! title says why the alert has ended.

use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::{Ending, EpisodeRecord, LostPages};

use crate::alerting::HasSource;
use crate::alerting::alerts::failure::HasFailure;

/// The first word and the title of such an alert that has resolved. `None` for other alerts.
pub(super) fn describe_end(episode: &EpisodeRecord) -> Option<(&'static str, String)> {
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    if let Some(Problem::LostPages(lost)) = problem {
        return Some(end_of_lost_pages(episode, lost));
    }
    matches!(problem, Some(Problem::UnroutedPages(_))).then(|| end_of_unrouted_pages(episode))
}

fn end_of_lost_pages(episode: &EpisodeRecord, lost: &LostPages) -> (&'static str, String) {
    let receiver = episode.source().label().1;
    let pages = if lost.count > 1 { format!("{} pages", lost.count) } else { "a page".to_owned() };
    match episode.ending() {
        Ending::Recovered => {
            let title = format!("receiver {receiver} accepts notifications again");
            ("RESOLVED", format!("{title}, after it missed {pages}"))
        }
        Ending::Replaced => {
            let successor = if episode.is_urgent() { "a ticket" } else { "a page" };
            ("REPLACED", format!("{successor} replaces this alert about receiver {receiver}"))
        }
        Ending::Deleted | Ending::ZoneRemoved => {
            ("DELETED", format!("receiver {receiver} was deleted, after it missed {pages}"))
        }
    }
}

fn end_of_unrouted_pages(episode: &EpisodeRecord) -> (&'static str, String) {
    let (word, title) = match episode.ending() {
        Ending::Recovered => {
            ("RESOLVED", "each unrouted page now has a route, is muted or is over")
        }
        Ending::Deleted | Ending::Replaced | Ending::ZoneRemoved => {
            ("ENDED", "no routed receiver is left, so pages may still lack a route")
        }
    };
    (word, title.to_owned())
}
