//! Records of the coordinators in the cluster: addresses, versions, roles.
//!
//! Raft's configuration decides which members vote. Each change of that configuration is committed
//! together with one of the commands in this module.

use probity_proto::v1::*;

use super::{silent_members, state_differences};
use crate::alerting::built_in::warnings;
use crate::refusal::refused;
use crate::state::{State, audit, events};
use crate::table::number_key;

/// How many ids of removed members are kept, so that a removed member cannot join again with old
/// data.
const RETIRED_KEPT: usize = 64;

/// The member with that name.
pub fn by_name<'s>(state: &'s State, name: &str) -> Option<&'s MemberRecord> {
    state.members.iter().find(|m| m.name == name)
}

/// Updates the fields that a member reports about itself. Fields that the cluster sets stay as they
/// are.
pub(crate) fn put(state: &mut State, command: &Command, op: &PutMember) -> Result<(), Refused> {
    let Some(member) = &op.member else { return Ok(()) };
    let Some(known) = state.members.get(&number_key(member.id)) else {
        return Err(refused(RefusalCode::NotFound, format!("{:x} is not a member", member.id)));
    };
    let replaces = known.replaces;
    let old_name = known.name.clone();
    let mut warned = known.warnings.clone();
    let certificate_event =
        (known.cannot_issue != member.cannot_issue).then(|| match member.cannot_issue.as_str() {
            "" => "can issue certificates again".to_owned(),
            why => why.to_owned(),
        });
    let summary =
        |m: &MemberRecord| format!("{} {} {}", m.address, m.http_address, m.software_version);
    let (before, after) = (summary(known), summary(member));
    if before != after {
        audit::record(state, command, "put", &format!("Member/{}", member.name), &before, &after);
    }
    state.members.put(MemberRecord { replaces, ..member.clone() });
    if old_name != member.name {
        warnings::update(state, &old_name, &std::mem::take(&mut warned), &[]);
    }
    warnings::update(state, &member.name, &warned, &member.warnings);
    if let Some(text) = certificate_event {
        events::record(state, "member", "", &format!("Member/{}", member.name), text);
    }
    Ok(())
}

pub(crate) fn add(state: &mut State, command: &Command, op: &AddMember) -> Result<(), Refused> {
    let Some(member) = &op.member else {
        return Err(refused(RefusalCode::Invalid, "the command has no member"));
    };
    if state.meta().retired_members.contains(&member.id)
        || state.members.get(&number_key(member.id)).is_some()
    {
        let text = format!(
            "{} ({:x}) is or was a member: empty its data directory before it joins again",
            member.name, member.id
        );
        return Err(refused(RefusalCode::AlreadyExists, text));
    }
    if member.max_command_version < state.meta().version {
        let (can, runs) = (member.max_command_version, state.meta().version);
        let text = format!(
            "{} understands command version {can}, but the cluster runs {runs}: upgrade it first",
            member.name
        );
        return Err(refused(RefusalCode::Version, text));
    }
    if member.replaces != 0 && state.members.get(&number_key(member.replaces)).is_none() {
        return Err(refused(
            RefusalCode::NotFound,
            format!("cannot replace {:x}: it is not a member", member.replaces),
        ));
    }
    if let Some(other) = by_name(state, &member.name).filter(|m| m.id != member.replaces) {
        return Err(refused(RefusalCode::AlreadyExists, name_taken(other)));
    }
    state.members.put(member.clone());
    audit::record(state, command, "join", &format!("Member/{}", member.name), "", &member.address);
    events::record(
        state,
        "member",
        "",
        &format!("Member/{}", member.name),
        format!("joined as a learner, at {}", member.address),
    );
    Ok(())
}

/// The error message for a member name that is taken. It shows how to replace a lost member.
pub fn name_taken(holder: &MemberRecord) -> String {
    format!(
        "the name {:?} belongs to member {:x} at {} (if that one is lost: `probity cluster replace \
         {} ADDRESS`)",
        holder.name, holder.id, holder.address, holder.name
    )
}

pub(crate) fn promote(state: &mut State, command: &Command, id: u64) -> Result<(), Refused> {
    let Some(member) = state.members.get_mut(&number_key(id)) else {
        return Err(refused(RefusalCode::NotFound, format!("{id:x} is not a member")));
    };
    let replaces = std::mem::take(&mut member.replaces);
    let subject = format!("Member/{}", member.name);
    audit::record(state, command, "promote", &subject, "learner", "voter");
    events::record(state, "member", "", &subject, "has caught up and is now a voter".to_owned());
    if replaces != 0 {
        retire(state, command, replaces);
    }
    Ok(())
}

pub(crate) fn remove(state: &mut State, command: &Command, id: u64) -> Result<(), Refused> {
    if state.members.get(&number_key(id)).is_none() {
        return Err(refused(RefusalCode::NotFound, format!("{id:x} is not a member")));
    }
    retire(state, command, id);
    Ok(())
}

fn retire(state: &mut State, command: &Command, id: u64) {
    let Some(gone) = state.members.remove(&number_key(id)) else { return };
    state_differences::end(state, id);
    silent_members::end(state, id);
    // A member that replaces this one can have its name, and so shares its alerts.
    let successors =
        by_name(state, &gone.name).map(|successor| successor.warnings.clone()).unwrap_or_default();
    warnings::update(state, &gone.name, &gone.warnings, &successors);
    let retired = &mut state.meta_mut().retired_members;
    retired.push(id);
    if retired.len() > RETIRED_KEPT {
        retired.remove(0);
    }
    // If a learner was going to replace the removed member, it has nothing left to replace.
    for key in state.members.keys() {
        if state.members.get(&key).is_some_and(|m| m.replaces == id)
            && let Some(m) = state.members.get_mut(&key)
        {
            m.replaces = 0;
        }
    }
    audit::record(state, command, "remove", &format!("Member/{}", gone.name), &gone.address, "");
    events::record(
        state,
        "member",
        "",
        &format!("Member/{}", gone.name),
        format!("was removed ({id:x})"),
    );
}
