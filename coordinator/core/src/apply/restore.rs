//! Turns the state of a backup into the first state of a new cluster.
//!
//! The old cluster may have kept working after the backup, so the fate of its faults is unknown.
//! They are recorded as ended, but not as undone. On the hosts, they end when their leases expire.
//! Running game days are aborted. The new cluster refuses to start game days until an operator runs
//! `probity halt lift`.
//!
//! Probers see a new cluster id. They drop the assignments, rows and fences of the old cluster and
//! start a new spool. The backup lacks the runs that probers reported to the old cluster later.
//! These runs count as missed, with the reason `prober_lost`.
//!
//! Some ids come from counters, such as the ids of episodes. Receivers may have seen ids that are
//! newer than the backup. So the counters jump ahead, and no id is used twice.

use probity_proto::v1::*;

use crate::alerting::built_in::{warnings, zone_notices};
use crate::alerting::pages::reminders;
use crate::checks::assign;
use crate::cluster::{silent_members, state_differences};
use crate::fleet::{closing, rows};
use crate::refusal::refused;
use crate::state::{State, audit, events};
use crate::{gameday, upgrade};

/// How far the log index of a restored cluster jumps ahead of the backup. Fences and revisions jump
/// with it. The jump must be larger than the old cluster's progress after the backup, so that no
/// number is used twice.
pub const INDEX_JUMP: u64 = 1_000_000_000;
/// The amount that a restore adds to the counter for episode ids. The old cluster may have issued
/// more ids after the backup, and the new cluster must not reuse them.
pub(super) const EPISODE_JUMP: u64 = 1_000_000;

/// Turns the state of a backup, taken at log index `index`, into the first state of cluster
/// `cluster_id`. Its only member is `member`. `restored_at_us` is the present time.
pub fn into_new_cluster(
    state: &mut State,
    index: u64,
    cluster_id: &str,
    mut member: MemberRecord,
    restored_at_us: i64,
) -> Result<(), Refused> {
    let old = state.meta().cluster_id.clone();
    if old.is_empty() {
        return Err(refused(
            RefusalCode::NotInitialized,
            "the backup was taken before the cluster was initialised: use a later one",
        ));
    }
    if cluster_id.is_empty() || cluster_id == old {
        return Err(refused(RefusalCode::Invalid, "a restored cluster needs a new cluster id"));
    }
    if member.max_command_version < state.meta().version {
        let (needs, can) = (state.meta().version, member.max_command_version);
        return Err(refused(
            RefusalCode::Version,
            format!(
                "the backup needs command version {needs}, but this build supports up to {can}: \
                 use a newer build"
            ),
        ));
    }
    for id in state.members.iter().map(|m| m.id).collect::<Vec<_>>() {
        if let Some(gone) = state.members.remove(&crate::number_key(id)) {
            hand_over_warnings(state, &gone, &mut member);
        }
        state_differences::end(state, id);
        silent_members::end(state, id);
    }
    let now = state.now();
    let at_us = restored_at_us.max(now);
    let reason = format!("restored from a backup of cluster {old} at index {index}");
    let meta = state.meta_mut();
    meta.cluster_id = cluster_id.to_owned();
    meta.leader_id = 0;
    meta.retired_members.clear();
    meta.next_episode += EPISODE_JUMP;
    meta.next_assignment += INDEX_JUMP;
    meta.desired_revision += INDEX_JUMP;
    meta.resource_revision += INDEX_JUMP;
    meta.halt = Some(Halt { reason: reason.clone(), actor: "restore".to_owned(), at_us });
    let version = member.max_command_version;
    state.members.put(member);
    gameday::on_halt(state);
    // The new cluster has no older member to wait for.
    if version > state.meta().version {
        upgrade::migrate(state, version);
    }
    end_open_faults(state, &reason);
    crate::alerting::examine_all(state);
    let command = Command { actor: "restore".to_owned(), ..Command::default() };
    // These records get the present time. The state's clock goes back afterwards, because only
    // a command may advance it: the timers that have expired since the backup must run then.
    state.meta_mut().time_us = at_us;
    zone_notices::begin_doubt(state);
    audit::record(state, &command, "restore", "Cluster/cluster", &old, cluster_id);
    events::record(state, "cluster", "", "Cluster/cluster", reason);
    state.meta_mut().time_us = now;
    Ok(())
}

/// A restore solves only the loss of data. The member of the same name keeps the other warnings
/// until it reports their end, as after a restart.
fn hand_over_warnings(state: &mut State, gone: &MemberRecord, member: &mut MemberRecord) {
    if gone.name != member.name {
        warnings::update(state, &gone.name, &gone.warnings, &[]);
        return;
    }
    let solved = [WarningKind::StoreDeleted, WarningKind::StateLost];
    for warning in gone.warnings.iter().filter(|warning| !solved.contains(&warning.kind())) {
        // A member and its replacement share their name.
        if member.warnings.iter().all(|kept| kept.kind != warning.kind) {
            member.warnings.push(warning.clone());
        }
    }
    warnings::update(state, &gone.name, &gone.warnings, &member.warnings);
}

/// Records the open faults as ended, but not as undone.
pub(super) fn end_open_faults(state: &mut State, reason: &str) {
    let now = state.now();
    let unknown: Vec<ProberFaultReport> = state
        .faults
        .iter()
        .filter(|f| f.ended_at_us == 0)
        .map(|f| {
            let detail = format!("{reason}: the fault ended with its lease");
            let report = FaultReport {
                fault_id: f.id.clone(),
                state: FaultState::Unknown as i32,
                at_us: now,
                detail,
                ..FaultReport::default()
            };
            ProberFaultReport { prober: f.prober.clone(), report: Some(report) }
        })
        .collect();
    gameday::on_reports(state, &unknown);
}

/// Counts the runs between a backup and the start of its new cluster as missed, with the reason
/// `prober_lost`, and repeats the firing alerts. Call this before a new leader is recorded: it acts
/// only for a cluster's first one.
pub(crate) fn make_up_for_lost_time(state: &mut State) {
    if state.meta().leader_id != 0 {
        return;
    }
    let now = state.now();
    for a in state.assignments.iter().map(assign::outline).collect::<Vec<_>>() {
        rows::count_missed(state, &a, a.next_n..assign::end_n(&a, now), Reason::ProberLost);
        closing::fold_if_done(state, a.id);
    }
    reminders::repeat_all(state);
}
