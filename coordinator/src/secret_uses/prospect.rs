//! Finds the grants that a caller's change would add (rule R22).

use std::collections::BTreeSet;
use std::sync::Arc;

use probity_coordinator_node::{Node, ProposeError};
use probity_core::grants::{Handover, added_by};
use probity_core::{Grants, GrantsCopy, State};
use probity_proto::names;
use probity_proto::text::shell_word;
use probity_proto::v1::{GrantRecord, Resource};
use probity_rpc::access::{CHANGE, Caller};

use super::may_name_secrets;
use crate::auth::Admitted;

/// How many resources one look at the state examines.
const AT_ONCE: usize = 100;
/// Additional grants of one change are only counted.
const NOTES_MAX: usize = 20;

/// Whether a caller's changes give secrets to namespaces.
pub(crate) fn may_give(caller: &Caller) -> bool {
    caller.may_everywhere(CHANGE)
}

/// The value for `ApplyResources::grants_nothing`. The last release could not store that field.
pub(crate) fn grants_nothing(state: &State, caller: &Caller) -> bool {
    Grants::of(state).are_enforced() && !may_give(caller)
}

/// How the change of a request gives secrets. `None`: it gives none.
pub(crate) fn handover(admitted: &Admitted) -> Option<Handover> {
    let form = admitted.browser_edit.as_ref().map(|_| Handover::Form);
    may_give(&admitted.caller).then(|| form.unwrap_or(Handover::File))
}

/// What a change would do to the grants.
pub(crate) struct Prospect {
    /// All grants after the change.
    pub(crate) grants: Arc<GrantsCopy>,
    /// The new grants for uses that are stored already, which another user may have written.
    for_stored_uses: Vec<GrantRecord>,
}

impl Prospect {
    pub(crate) async fn of(
        node: &Node,
        handover: Option<Handover>,
        mut puts: Vec<&Resource>,
    ) -> Result<Prospect, ProposeError> {
        let mut grants = node.shared.grants.borrow().clone();
        let (mut added, mut for_stored_uses) = (Vec::new(), Vec::new());
        let Some(handover) = handover else { return Ok(Prospect { grants, for_stored_uses }) };
        puts.retain(|put| may_name_secrets(put));
        for some in puts.chunks(AT_ONCE) {
            let some = Vec::from_iter(some.iter().copied().cloned());
            let found = node.query(move |state, _| {
                let of_put = |put| [handover, Handover::Form].map(|by| added_by(state, put, by));
                Vec::from_iter(some.iter().map(of_put))
            });
            for [all, for_changes] in found.await? {
                if all.len() > for_changes.len() {
                    for_stored_uses
                        .extend(all.iter().filter(|g| !for_changes.contains(g)).cloned());
                }
                added.extend(all);
            }
        }
        if !added.is_empty() {
            grants = Arc::new(grants.with(added));
        }
        Ok(Prospect { grants, for_stored_uses })
    }

    /// Names the new grants that the caller may not expect.
    pub(crate) fn notes(&self) -> Vec<String> {
        let describe = |GrantRecord { namespace, secret, server, .. }: &GrantRecord| {
            let grant = shell_word(&names::of_grant(secret, server));
            format!(
                "this gives secret {secret:?} to namespace {namespace:?}, which had no grant for \
                 its use; to revoke that, run: probity delete grant {grant} -n {namespace}"
            )
        };
        let all = BTreeSet::from_iter(self.for_stored_uses.iter().map(describe));
        let mut notes = Vec::from_iter(all);
        if notes.len() > NOTES_MAX {
            let more = notes.drain(NOTES_MAX..).count();
            notes.push(format!("and {more} more grants: see `probity get grants -A`"));
        }
        notes
    }
}
