//! Records and finds the changes of the desired sets, in the state's log of them.

use std::collections::BTreeSet;

use super::State;

/// The probers whose desired sets changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Touched {
    /// All probers.
    Everybody,
    /// The probers with these names.
    These(Vec<String>),
}

/// Records that an assignment of a prober was added, changed or removed.
pub(crate) fn changed(state: &mut State, prober: &str, assignment: u64) {
    let meta = state.meta_mut();
    meta.desired_revision += 1;
    let revision = meta.desired_revision;
    state.desired.note(revision, prober, assignment);
}

/// Marks the desired sets of all probers as changed, so that every prober gets an update. This is
/// needed when the fence or a fault changes, and when a halt begins or ends.
pub(crate) fn mark_all_changed(state: &mut State) {
    let meta = state.meta_mut();
    meta.desired_revision += 1;
    state.desired.everybody = meta.desired_revision;
}

/// The probers whose desired sets changed after a revision.
pub fn touched_since(state: &State, revision: u64) -> Touched {
    let log = &state.desired;
    if log.everybody > revision || revision < log.floor || revision > state.meta().desired_revision
    {
        return Touched::Everybody;
    }
    Touched::These(
        log.newest
            .range((revision + 1, String::new())..)
            .map(|(_, prober)| prober.clone())
            .collect(),
    )
}

/// Returns the ids of the prober's assignments that have changed since version `revision` of its
/// desired set.
///
/// Returns `None` if `revision` is 0, which means that the prober has no set yet. Also returns
/// `None` if `revision` is outside the history that this member remembers.
pub(crate) fn changes(state: &State, prober: &str, revision: u64) -> Option<BTreeSet<u64>> {
    let is_forgotten = revision < state.desired.forgotten && !state.probers.holds(prober);
    if revision == 0 || revision > state.meta().desired_revision || is_forgotten {
        None
    } else {
        state.desired.since(prober, revision)
    }
}

/// Whether a prober needs an update of its desired set. `revision` is the version of the set that
/// the prober already has.
pub fn is_news(state: &State, prober: &str, revision: u64) -> bool {
    changes(state, prober, revision).is_none_or(|c| !c.is_empty())
        || state.desired.everybody > revision
}

/// Whether the changes since `revision` are known for this prober. If not, it needs the whole set.
pub fn knows_changes(state: &State, prober: &str, revision: u64) -> bool {
    changes(state, prober, revision).is_some()
}
