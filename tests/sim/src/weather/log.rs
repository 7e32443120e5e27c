//! What can be seen of a monitor from outside: the messages at its receivers, and its requests that
//! failed. The pager works as PagerDuty does: a trigger opens a page unless its key is open.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::Repeats;

use super::sites::Sites;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Channel {
    Pager,
    Chat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Firing,
    /// A report of an outage that is over. It wakes nobody.
    Over,
    /// An acknowledgement, or its end.
    Notice,
    Resolved,
}

/// What a message says is wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Failure,
    Budget,
    Certificate,
    /// Some checks have never worked in a zone.
    UncountedZone,
    /// A trouble of the monitor itself.
    Monitor,
}

#[derive(Debug, Clone)]
pub(super) struct Message {
    pub(super) at_us: i64,
    pub(super) channel: Channel,
    pub(super) key: u64,
    pub(super) status: Status,
    pub(super) is_urgent: bool,
    pub(super) topic: Topic,
    pub(super) sites: Sites,
    /// The zones that its titles blame.
    pub(super) zones: BTreeSet<&'static str>,
    /// The names of its alerts and the first title, for the story.
    pub(super) text: String,
}

/// An incident at the pager, which has woken a person.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) topic: Topic,
    pub(super) opened_us: i64,
    /// The time of each trigger, and the sites that it named.
    pub(super) triggers: Vec<(i64, Sites)>,
    pub(super) acknowledged_us: Option<i64>,
    pub(super) resolved_us: Option<i64>,
}

impl Page {
    /// The sites that the page has named up to this time.
    pub(super) fn sites_until(&self, until_us: i64) -> Sites {
        let triggers = self.triggers.iter().filter(|(at_us, _)| *at_us <= until_us);
        triggers.map(|(_, sites)| *sites).fold(Sites::default(), Sites::with)
    }

    pub(super) fn is_open_at(&self, at_us: i64) -> bool {
        self.opened_us <= at_us && self.resolved_us.is_none_or(|resolved_us| at_us < resolved_us)
    }
}

#[derive(Debug, Default)]
pub(super) struct Log {
    pub(super) messages: Vec<Message>,
    pub(super) pages: Vec<Page>,
    /// The time and the site of each request that failed.
    pub(super) failed: Vec<(i64, usize)>,
    /// The end, the site and the outcomes of each second look.
    pub(super) looks: Vec<(i64, usize, Repeats)>,
    /// The position in `pages` for each open key.
    open: BTreeMap<u64, usize>,
}

impl Log {
    pub(super) fn receive(&mut self, message: Message) {
        if message.channel == Channel::Pager {
            self.update_page(&message);
        }
        self.messages.push(message);
    }

    fn update_page(&mut self, message: &Message) {
        let Message { at_us, key, sites, topic, .. } = *message;
        match (message.status, self.open.get(&key).copied()) {
            (Status::Firing, Some(page)) => self.pages[page].triggers.push((at_us, sites)),
            (Status::Firing, None) if message.is_urgent => {
                self.open.insert(key, self.pages.len());
                self.pages.push(Page {
                    topic,
                    opened_us: at_us,
                    triggers: vec![(at_us, sites)],
                    acknowledged_us: None,
                    resolved_us: None,
                });
            }
            (Status::Resolved, Some(page)) => {
                self.pages[page].resolved_us = Some(at_us);
                self.open.remove(&key);
            }
            (Status::Firing | Status::Resolved, None) | (Status::Over | Status::Notice, _) => {}
        }
    }

    /// Acknowledges all open pages, and returns their keys.
    pub(super) fn acknowledge(&mut self, at_us: i64) -> Vec<u64> {
        for page in self.open.values() {
            self.pages[*page].acknowledged_us.get_or_insert(at_us);
        }
        self.open.keys().copied().collect()
    }
}
