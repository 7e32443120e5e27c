//! The members of the cluster in the read API: their roles, their lag, and their problems.

use std::collections::BTreeMap;

use probity_api::{Member, MemberRole, MemberState, Upgrade};
use probity_coordinator_node::has_lost_files;
use probity_coordinator_node::{DISK_FULL, Live};
use probity_core::alerting::stop;
use probity_core::alerting::words::copies;
use probity_core::alerting::words::warning;
use probity_core::state_differences::{self, is_unaligned};
use probity_core::{State, number_key, silent_members};
use probity_proto::times::LocalTime;
use probity_proto::times::duration;
use probity_proto::v1::{MemberRecord, MemberWarning, WarningKind};
use probity_replica::{Comparison, Role};

use crate::read::convert::text;
use crate::read::problems::Found;

const FILES_LOST: &str = "its files are deleted: take a backup before you stop it";

/// How the state of a member compares with that of the others.
#[derive(Debug, Clone, Copy)]
enum Standing {
    /// No hashes were compared lately, for example because the member does not answer.
    Unknown,
    Equal,
    /// The command version was raised, and the state has not been found equal since.
    Aligning,
    Differs {
        index: u64,
        has_majority: bool,
    },
}

impl Standing {
    /// A recorded difference lasts until the leader commits its end.
    fn of(state: &State, live: &Live<'_>, id: u64) -> Standing {
        if is_unaligned(state, id) {
            return Standing::Aligning;
        }
        match (state_differences::of_member(state, id), live.status.comparisons.get(&id).copied()) {
            (Some(d), _) => Standing::Differs { index: d.index, has_majority: d.has_majority },
            (None, Some(Comparison::Differs { index })) => {
                Standing::Differs { index, has_majority: true }
            }
            (None, Some(Comparison::NoMajority { index })) => {
                Standing::Differs { index, has_majority: false }
            }
            (None, Some(Comparison::Equal { .. })) => Standing::Equal,
            (None, None) => Standing::Unknown,
        }
    }

    fn word(self) -> MemberState {
        match self {
            Standing::Unknown => MemberState::Unknown,
            Standing::Equal => MemberState::Equal,
            Standing::Aligning => MemberState::Aligning,
            Standing::Differs { .. } => MemberState::Differs,
        }
    }

    fn problem(self) -> Option<String> {
        match self {
            Standing::Unknown | Standing::Equal => None,
            Standing::Aligning => Some(
                "its state has not been found equal to the others' since the upgrade".to_owned(),
            ),
            Standing::Differs { index, has_majority: true } => Some(format!(
                "its state differed from the majority's at log index {index}, and has not been \
                 found equal since"
            )),
            Standing::Differs { index, has_majority: false } => Some(format!(
                "its state differed from another member's at log index {index}, and no majority \
                 had the same state"
            )),
        }
    }
}

/// Says whether a member has been upgraded, while some member understands a newer command version
/// than the cluster runs.
fn upgrade_of(state: &State, member: &MemberRecord) -> Option<Upgrade> {
    let newest = state.members.iter().map(|m| m.max_command_version).max()?;
    let word = if member.max_command_version == newest { Upgrade::Done } else { Upgrade::Due };
    (newest > state.meta().version).then_some(word)
}

/// The name of a member, or its id if the name is not known.
pub(crate) fn member_name(state: &State, id: u64) -> String {
    state.members.get(&number_key(id)).map_or_else(|| format!("{id:x}"), |m| m.name.clone())
}

pub(crate) fn member(state: &State, live: &Live<'_>, m: &MemberRecord) -> Member {
    let status = live.status;
    let progress = status.progress.get(&m.id);
    let role = match status.leader {
        Some(id) if id == m.id => MemberRole::Leader,
        _ if status.learners.contains(&m.id) => MemberRole::Learner,
        Some(_) if status.voters.contains(&m.id) => MemberRole::Follower,
        _ => MemberRole::Unknown,
    };
    let standing = Standing::of(state, live, m.id);
    Member {
        id: format!("{:x}", m.id),
        name: m.name.clone(),
        address: m.address.clone(),
        http_address: m.http_address.clone(),
        version: m.software_version.clone(),
        command_version: m.max_command_version,
        role,
        votes: status.voters.contains(&m.id) || status.voters_outgoing.contains(&m.id),
        leaving: status.voters_outgoing.contains(&m.id) && !status.voters.contains(&m.id),
        replaces: (m.replaces != 0).then(|| format!("{:x}", m.replaces)),
        upgrade: upgrade_of(state, m),
        state: standing.word(),
        state_problem: standing.problem(),
        state_compared_index: status.comparisons.get(&m.id).map(|c| c.index()),
        condition: condition(live, m.id)
            .or(has_lost_files(m).then_some(FILES_LOST))
            .map(str::to_owned),
        cannot_issue: text(&m.cannot_issue),
        match_index: progress.map(|p| p.matched),
        lag_entries: progress.map(|p| status.last.saturating_sub(p.matched)),
        reachable: reachable(state, live, m.id),
    }
}

/// Whether a member answers the leader. A follower knows this from the replicated state, and only
/// while it has a leader.
fn reachable(state: &State, live: &Live<'_>, id: u64) -> Option<bool> {
    if live.status.role == Role::Leader {
        return live.status.progress.get(&id).map(|progress| progress.recent);
    }
    let is_known = live.status.leader.is_some() && state.has_version();
    is_known.then(|| !silent_members::is_silent(state, id))
}

/// Returns the known condition that keeps a cluster member from taking part in Raft, such as a full
/// disk.
fn condition<'l>(live: &'l Live<'_>, id: u64) -> Option<&'l str> {
    if id == live.status.identity.id && live.status.disk_full {
        return Some(DISK_FULL);
    }
    live.conditions.get(&id).map(String::as_str)
}

/// The line about a member that does not answer.
fn silence(live: &Live<'_>, MemberRecord { id, name, address, .. }: &MemberRecord) -> String {
    match live.conditions.get(id) {
        Some(condition) => format!("member {name} is silent: {condition}"),
        None => format!(
            "member {name} does not respond; start it, and check that the leader reaches \
             {address}, and back, also with large packets; if it has moved or lost its data, run \
             `probity cluster replace {name} ADDRESS`"
        ),
    }
}

pub(crate) fn of_members(state: &State, live: &Live<'_>) -> Found {
    let mut found = Found::default();
    if live.status.disk_full {
        found.add(format!("member {}: {DISK_FULL}", member_name(state, live.status.identity.id)));
    } else if live.status.leader.is_none() {
        found.add(
            "no leader: there is no quorum; start the other coordinators, and check the network \
             between them"
                .to_owned(),
        );
    }
    for m in state.members.iter() {
        if reachable(state, live, m.id) == Some(false) {
            found.add(silence(live, m));
        }
        if let Some(problem) = Standing::of(state, live, m.id).problem() {
            found.add(format!("member {}: {problem}", m.name));
        }
        for one in &m.warnings {
            let problem = warning::problem(&m.name, one, LocalTime::UTC);
            found.add(format!("{problem}; {}", warning::advice(&m.name, one)));
        }
        if !m.backup_error.is_empty() && m.warnings.is_empty() {
            found.add(format!("the last backup of member {} failed: {}", m.name, m.backup_error));
        }
    }
    if let Some(went_back) = &state.meta().went_back {
        found.add(copies::went_back(went_back));
    }
    found.some(state.meta().prober_copies.iter(), "probers have a copy", |copy| {
        copies::prober_copy(copy)
    });
    if let Some(until_us) = stop::until_us(state) {
        let left = duration(until_us.saturating_sub(live.now_us).max(0) as u64);
        found.add(format!(
            "a stop is announced, so missing coordinators and probers do not page for {left}; \
             `probity cluster announce-stop --end` ends that"
        ));
    }
    let says_same = |one: &MemberWarning| one.kind() == WarningKind::IssuerEnds && one.urgent;
    let mute = state
        .members
        .iter()
        .filter(|m| !m.cannot_issue.is_empty() && !m.warnings.iter().any(says_same));
    found.some(mute, "members cannot issue certificates", |m| {
        format!("member {} {}", m.name, m.cannot_issue)
    });
    found
}

/// Names the settings that would change with the leader. Digests are comparable only within one
/// version of the program.
pub(crate) fn differing_settings(state: &State) -> Vec<String> {
    let mut holders: BTreeMap<_, BTreeMap<&str, Vec<&str>>> = BTreeMap::new();
    for member in state.members.iter() {
        for (key, value) in &member.settings {
            let values = holders.entry((key, &member.software_version)).or_default();
            values.entry(value).or_default().push(&member.name);
        }
    }
    // Without a balancer, each member rightly links to its own pages.
    let is_own_address = |key: &str| {
        let mut members = state.members.iter();
        members.all(|m| m.settings.get(key).is_none_or(|url| url.ends_with(&m.http_address)))
    };
    holders.retain(|(key, _), values| values.len() > 1 && !is_own_address(key));
    let lines = holders.into_iter().map(|((key, _), values)| {
        let groups: Vec<_> = values.values().map(|names| names.join(" and ")).collect();
        format!("the setting {key} differs: one value on {}", groups.join(", another on "))
    });
    lines.collect()
}
