//! The working data of one command.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::Fact;
use crate::table::Key;

/// Working data that the early steps of a command pass to its later steps. Each command starts
/// with empty data. The data is never stored.
#[derive(Debug, Clone, Default)]
pub(crate) struct CurrentCommand {
    /// The number of checks for which `rebalance::place_or_defer` has chosen probers during this
    /// command. The count enforces a limit on this work per command.
    pub(crate) placed_now: usize,
    /// Whether this command should rebalance the next batch of checks. Rebalancing moves checks
    /// between probers, for example after new probers have joined (`rebalance.rs`).
    pub(crate) pass_goes_on: bool,
    /// The names of the checks that got a changed vote during this command.
    pub(crate) turned: BTreeSet<String>,
    /// The checks in which a zone has begun or ceased to fail during this command.
    pub(crate) zones_turned: BTreeSet<String>,
    /// The checks whose need for extra runs may have changed.
    pub(crate) replanned: BTreeSet<String>,
    /// The rows of the outbox that need a new key, because their recurrence has lasted.
    pub(crate) recurred_rows: Vec<Key>,
    /// The new names of the checks whose probe this command has renamed.
    pub(crate) renamed: BTreeSet<String>,
    /// Whether a prober or a mesh has changed, so that the links must be listed again.
    pub(crate) are_links_due: bool,
    /// The checks whose runs have shown that they may need other probers.
    pub(crate) misplaced: BTreeSet<String>,
    /// The checks and the times of the streaks of bad runs that ended during this command.
    pub(crate) ended_failures: Vec<(String, std::ops::Range<i64>)>,
    /// The checks that got late runs during this command, each with the time of the first.
    pub(crate) late_runs: BTreeMap<String, i64>,
    /// Whether old episodes may have to make room for new ones.
    pub(crate) is_trim_due: bool,
    /// Whether this command has opened an episode without the fact that its alert fired.
    pub(crate) has_quiet_episodes: bool,
    /// The ids of the episodes that this command has opened, resolved, acknowledged or evaluated.
    pub(crate) episodes: BTreeSet<String>,
    /// The keys of the outages that got results during this command.
    pub(crate) outages: BTreeSet<Key>,
    /// The events that this command has caused, such as a fired alert. A later step passes them to
    /// the game days in progress.
    pub(crate) facts: Vec<Fact>,
    /// The alerts whose receivers or holds may have changed, by namespace. A later step routes them
    /// again.
    pub(crate) rechecked: BTreeMap<String, Rechecked>,
    /// The keys of the notifications that receivers have accepted.
    pub(crate) delivered: Vec<Key>,
    /// Whether the command only reports attempts to deliver notifications.
    pub(crate) has_only_attempts: bool,
    /// The namespaces in which an alert or a notification has changed. A later step examines the
    /// groups, reminders and escalations of their routes.
    pub(crate) routed: BTreeSet<String>,
}

/// The alerts of a namespace that a command routes again.
#[derive(Debug, Clone)]
pub(crate) enum Rechecked {
    All,
    /// The alerts of these sources, such as an SLO or a target of a probe.
    Sources(BTreeSet<String>),
}

impl CurrentCommand {
    /// Asks a later step of the command to route all alerts of a namespace again.
    pub(crate) fn recheck_namespace(&mut self, namespace: &str) {
        self.rechecked.insert(namespace.to_owned(), Rechecked::All);
    }

    /// Like [`CurrentCommand::recheck_namespace`], for the alerts of one source.
    pub(crate) fn recheck_source(&mut self, namespace: &str, source: &str) {
        let known = self.rechecked.entry(namespace.to_owned());
        if let Rechecked::Sources(sources) = known.or_insert(Rechecked::Sources(BTreeSet::new())) {
            sources.insert(source.to_owned());
        }
    }
}
