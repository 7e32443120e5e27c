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
}

/// The pages by their keys.
#[derive(Debug, Default)]
pub(crate) struct Pager(BTreeMap<String, Page>);

impl Pager {
    pub(crate) fn take(&mut self, posted: Posted, now: u64) {
        let ends_us = (posted.ends_at_us - EPOCH_US).max(0) as u64;
        if posted.is_resolved {
            if let Some(page) = self.0.get_mut(&posted.key) {
                page.ends_s = Some(ends_us / 1_000_000);
            }
        } else if posted.is_urgent && ends_us > now {
            let page = Page { alert_name: posted.alert_name, at_s: now / 1_000_000, ends_s: None };
            self.0.entry(posted.key).or_insert(page).ends_s = None;
        }
    }

    pub(super) fn pages(&self) -> impl Iterator<Item = &Page> {
        self.0.values()
    }
}
