//! Writes the Atom feed (RFC 4287) of the status page: its updates, outages and maintenance
//! windows. An outage keeps its id when it ends, so that a feed reader updates its entry.

use std::cmp::Reverse;

use data_encoding::HEXLOWER;
use jiff::Timestamp;
use maud::html;
use probity_proto::text::printable_lines;

use super::incidents::{Incident, incidents};
use super::model::{News, PlannedWork, PublicStatus};
use crate::ui::times::{Now, Zone};
use crate::ui::words::{names, text};

/// The feed has the latest outages. Updates and maintenance windows have their own limits.
const OUTAGES_MAX: usize = 50;

struct Entry {
    id: String,
    title: String,
    updated: Timestamp,
    content: String,
}

/// Builds the feed.
pub fn status_feed(status: &PublicStatus, zone: &Zone) -> String {
    // Without its true start, an outage would get a new id every hour.
    let outages = incidents(status).filter(|incident| !incident.outage.began_earlier);
    let mut all: Vec<Entry> = outages.map(|incident| of_outage(&incident, zone)).collect();
    all.sort_by_key(|one| Reverse(one.updated));
    all.truncate(OUTAGES_MAX);
    all.extend(status.news.iter().map(of_news));
    all.extend(status.planned.iter().map(|work| of_maintenance(work, zone)));
    all.sort_by_key(|one| Reverse(one.updated));
    let name = HEXLOWER.encode(status.title.as_bytes());
    let feed = html! {
        feed xmlns="http://www.w3.org/2005/Atom" {
            id { "urn:probity:" (name) }
            title { (text(&status.title)) " status" }
            author { name { (text(&status.title)) } }
            updated { (all.first().map_or(status.as_of, |one| one.updated)) }
            @for one in &all {
                entry {
                    id { "urn:probity:" (name) ":" (one.id) }
                    title { (text(&one.title)) }
                    updated { (one.updated) }
                    content { (one.content.lines().map(text).collect::<Vec<_>>().join("\n")) }
                }
            }
        }
    };
    printable_lines(&feed.into_string())
}

fn of_news(news: &News) -> Entry {
    Entry {
        id: news.at.as_microsecond().to_string(),
        title: format!("{}: {}", news.service, news.headline),
        updated: news.at,
        content: news.text.clone(),
    }
}

fn of_outage(incident: &Incident<'_>, zone: &Zone) -> Entry {
    let Incident { service, outage } = incident;
    Entry {
        id: format!(
            "outage:{}:{}",
            HEXLOWER.encode(service.name.as_bytes()),
            outage.start.as_millisecond()
        ),
        title: incident.headline(),
        updated: if outage.is_ongoing { outage.start } else { outage.end },
        content: incident.details(zone),
    }
}

fn of_maintenance(work: &PlannedWork, zone: &Zone) -> Entry {
    let then = Now { at: work.start, zone };
    let [start, end] = [work.start, work.end].map(|at| then.format(at, "%-d %b %R %Z"));
    let services = names(work.services.iter().map(String::as_str));
    Entry {
        id: format!(
            "maintenance:{}:{}",
            HEXLOWER.encode(services.as_bytes()),
            work.start.as_second()
        ),
        title: format!("Scheduled maintenance of {services}."),
        updated: work.updated_at,
        content: format!("From {start} to {end}."),
    }
}
