//! Upgrades of a cluster from one command version to the next (rule R16).
//!
//! While members of two releases run, the cluster stays at the old command version, and all members
//! make the decisions of the old release. The leader refuses what the old release cannot store, and
//! new game days. When every member understands the new version, the leader commits it, and
//! `migrate` converts the state.
//!
//! Until then, no record gets a new field, so that a member can return to the old release.
//! The members' states may still differ in texts. So they take the leader's
//! state once, and from there on their hashes must be equal
//! ([`crate::cluster::state_differences`]). `migrations/` converts the records.

mod last_release;

use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use prost::Message as _;

use crate::refusal::refused;
use crate::state::{State, audit};
use crate::{gameday, migrations};

/// The newest command version that this build understands. A cluster can use a version only if
/// every member understands it.
pub const COMMAND_VERSION: u32 = 8;
/// The command version of the last release, the oldest that may run beside this build.
pub const LAST_RELEASE_VERSION: u32 = COMMAND_VERSION - 1;

/// Whether an encoded command must wait until all members run this release. The leader then gives
/// the command its own command version, so that the members of both releases refuse it.
pub fn waits_for_upgrade(command: &[u8]) -> bool {
    !last_release::can_store(command)
        || Command::decode(command).is_ok_and(|c| c.op.as_ref().is_some_and(needs_new_rules))
}

fn needs_new_rules(op: &Op) -> bool {
    matches!(op, Op::StartGameDay(_))
}

/// Refuses a command that needs a newer command version than the cluster's.
pub(crate) fn refuse_newer_version(state: &State, command: &Command) -> Option<Refused> {
    let (needs, runs) = (command.version, state.meta().version);
    if state.meta().cluster_id.is_empty() || needs <= runs {
        return None;
    }
    let behind = state.members.iter().filter(|m| m.max_command_version < needs);
    let behind: Vec<&str> = behind.map(|m| m.name.as_str()).collect();
    let what_is_left = match behind.is_empty() {
        true => "try again in a few seconds".to_owned(),
        false => format!("still to upgrade: {}", behind.join(", ")),
    };
    let message = format!(
        "finish the upgrade first: this needs command version {needs}, the cluster runs {runs}; \
         {what_is_left}"
    );
    Some(refused(RefusalCode::Version, message))
}

/// Raises the cluster's command version, if every member understands the new one.
pub(crate) fn set_version(
    state: &mut State,
    command: &Command,
    version: u32,
) -> Result<(), Refused> {
    let runs = state.meta().version;
    if version < runs {
        return Err(refused(
            RefusalCode::Version,
            format!("the cluster runs command version {runs}; it cannot go back to {version}"),
        ));
    }
    if let Some(old) = state.members.iter().find(|m| m.max_command_version < version) {
        return Err(refused(
            RefusalCode::Version,
            format!("{} understands command version {} only", old.name, old.max_command_version),
        ));
    }
    let (before, after) = (runs.to_string(), version.to_string());
    audit::record(state, command, "set version", "Cluster/cluster", &before, &after);
    if version > runs {
        migrate(state, version);
    }
    Ok(())
}

/// Converts the state from its command version to the newer `version`.
pub(crate) fn migrate(state: &mut State, version: u32) {
    migrations::convert(state);
    migrations::plan_again(state);
    let before = state.meta().version;
    let members = state.members.iter().map(|m| m.id).collect();
    let meta = state.meta_mut();
    meta.version = version;
    meta.is_converted = false;
    meta.unaligned_members = members;
    migrations::complete(state, before);
    gameday::abort_for_upgrade(state);
}
