//! Limits what the forms of the web pages may change.
//!
//! A form changes only resources that a form wrote, because files and Kubernetes would undo its
//! change. It also replaces only the version that it has shown, so that two people cannot overwrite
//! each other. Any other apply takes a resource over.

use probity_proto::v1::*;

use crate::refusal::refused;
use crate::state::{State, resource_key};
use crate::table::Record;

pub(super) fn admit(state: &State, edit: &BrowserEdit, op: &ApplyResources) -> Result<(), Refused> {
    let find = |key: &ResourceKey| {
        state.resources.get(&resource_key(&key.kind, &key.namespace, &key.name))
    };
    let invalid = |stored: &Resource, why: &str| {
        refused(RefusalCode::Invalid, format!("{} {:?} {why}", stored.kind, stored.name))
    };
    let shown = edit.key.as_ref().and_then(find);
    if let (Some(stored), 0) = (shown, edit.updated_at_us) {
        return Err(invalid(stored, "exists already: choose another name"));
    }
    let replaced = op.put.iter().filter_map(|new| state.resources.get(&new.key()));
    if let Some(stored) =
        replaced.chain(op.delete.iter().filter_map(find)).find(|r| !r.from_browser)
    {
        return Err(invalid(stored, "comes from a file or from Kubernetes: change it there"));
    }
    match shown {
        Some(stored) if stored.updated_at_us != edit.updated_at_us => {
            Err(invalid(stored, "has changed since you opened it: load the page again"))
        }
        None if edit.updated_at_us != 0 => {
            Err(refused(RefusalCode::NotFound, "the resource was deleted since you opened it"))
        }
        Some(_) | None => Ok(()),
    }
}
