//! The changes of resources that need more than the role `operator`.
//!
//! A scenario with a schedule starts faults, so its author must be allowed to start a game day. A
//! `GameDayPolicy` restricts those who may, so it belongs to admins. An operator can still apply
//! such a resource unchanged, and can always remove a schedule.

use probity_core::admission::AdmissionProblem;
use probity_core::{Record, State};
use probity_proto::ResourceKind;
use probity_proto::v1::{Resource, ResourceKey};
use probity_rpc::access::{ADMINISTER, Caller, START_FAULTS};

use super::change_report::key_of;
use crate::game_days::schedules::schedule_of;

/// Returns why `caller` may not create or update a resource.
pub(crate) fn of_put(state: &State, caller: &Caller, new: &Resource) -> Option<AdmissionProblem> {
    let is_policy = new.kind == ResourceKind::GameDayPolicy;
    if !is_policy && schedule_of(new).is_none()
        || state.resources.get(&new.key()).is_some_and(|old| old.spec == new.spec)
    {
        return None;
    }
    if is_policy {
        return of_policy(caller, &key_of(new));
    }
    (!caller.may(START_FAULTS, &new.namespace)).then(|| AdmissionProblem {
        key: key_of(new),
        path: "spec.schedule".to_owned(),
        message: format!("{} may not start game days, as this scenario would", caller.described()),
        hint: format!("it also needs chaos or admin in namespace {:?}", new.namespace),
        referrer: None,
    })
}

/// Returns why `caller` may not change or delete a resource, if that is a policy.
pub(crate) fn of_policy(caller: &Caller, key: &ResourceKey) -> Option<AdmissionProblem> {
    let is_allowed =
        key.kind != ResourceKind::GameDayPolicy || caller.may(ADMINISTER, &key.namespace);
    (!is_allowed).then(|| AdmissionProblem {
        key: key.clone(),
        path: "kind".to_owned(),
        message: format!("{} may not change or delete a GameDayPolicy", caller.described()),
        hint: format!("it needs admin in namespace {:?}", key.namespace),
        referrer: None,
    })
}
