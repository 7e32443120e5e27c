//! The receiver of a bad day. It has the true time, and like Alertmanager it accepts and drops an
//! alert whose end is in the past.

use std::collections::BTreeMap;

use crate::clock::EPOCH_US;

/// A notification as it goes over the wire.
#[derive(Debug, Clone)]
pub(crate) struct Posted {
    pub(crate) key: String,
    pub(crate) alert_name: String,
    pub(crate) is_urgent: bool,
    pub(crate) is_resolved: bool,
    /// Alertmanager's `endsAt`.
    pub(crate) ends_at_us: i64,
}

/// An alert that has woken a person.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) alert_name: String,
    pub(super) at_s: u64,
    /// `None` until the receiver gets the resolve.
    pub(super) ends_s: Option<u64>,
    /// Whether it was opened again after its resolve.
    pub(super) is_revived: bool,
    /// How many resolves have arrived.
    pub(super) resolves: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Pager {
    /// By their keys.
    pages: BTreeMap<String, Page>,
    /// The names of the urgent alerts of which only the resolve has arrived.
    pub(super) stray_resolves: Vec<String>,
    /// How long an answer takes.
    pub(super) delay_us: u64,
}

impl Pager {
    pub(crate) fn take(&mut self, posted: Posted, now: u64) {
        let ends_us = (posted.ends_at_us - EPOCH_US).max(0) as u64;
        match self.pages.get_mut(&posted.key) {
            Some(page) if posted.is_resolved => {
                page.ends_s = Some(ends_us / 1_000_000);
                page.resolves += 1;
            }
            _ if !posted.is_urgent => {}
            None if posted.is_resolved => self.stray_resolves.push(posted.alert_name),
            _ if ends_us <= now => {}
            Some(page) => page.is_revived |= page.ends_s.take().is_some(),
            None => {
                let Posted { key, alert_name, .. } = posted;
                let at_s = now / 1_000_000;
                let page = Page { alert_name, at_s, ends_s: None, is_revived: false, resolves: 0 };
                self.pages.insert(key, page);
            }
        }
    }

    pub(crate) fn is_open(&self, key: &str) -> bool {
        self.pages.get(key).is_some_and(|page| page.ends_s.is_none())
    }

    pub(super) fn pages(&self) -> impl Iterator<Item = &Page> {
        self.pages.values()
    }
}
