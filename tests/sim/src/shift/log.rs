//! What people have received and done during a shift.

use std::collections::{BTreeMap, BTreeSet};

/// How long a silence lasts.
pub(super) const SILENCE_S: u64 = 120;

/// A probe and a target, as a message names them. The alert of an SLO names no target.
pub(super) type Named = (String, String);

/// An incident of the pager. Only its first trigger wakes a person.
#[derive(Debug, Default)]
pub(super) struct Page {
    pub(super) family: String,
    /// The incident that its link leads to.
    pub(super) link: u64,
    pub(super) named: BTreeSet<Named>,
    pub(super) opened_s: u64,
    pub(super) acknowledged_s: Option<u64>,
    pub(super) resolved_s: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Act {
    /// One page is acknowledged at the pager.
    Acknowledge,
    /// The incident is acknowledged in Probity, which lists all its alerts.
    AcknowledgeIncident,
    Silence,
    Edit,
    /// The probe `cart` is deleted.
    Delete,
}

/// A message in the chat.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) at_s: u64,
    pub(super) named: Named,
    pub(super) is_resolved: bool,
}

#[derive(Debug, Default)]
pub(super) struct Log {
    /// By their keys.
    pub(super) pages: BTreeMap<u64, Page>,
    pub(super) chat: Vec<Message>,
    /// Each act with its time, and the family of probes that it is about.
    pub(super) acts: Vec<(u64, Act, String)>,
}

impl Log {
    pub(super) fn pages_of<'a>(&'a self, family: &'a str) -> impl Iterator<Item = &'a Page> {
        self.pages.values().filter(move |page| page.family == family)
    }

    /// Whether a person has done this from `from_s` to `until_s`.
    pub(super) fn has(&self, act: Act, family: &str, from_s: u64, until_s: u64) -> bool {
        let mut own = self.acts.iter().filter(|(_, done, of)| *done == act && of == family);
        own.any(|(at_s, ..)| (from_s..=until_s).contains(at_s))
    }
}
