//! The command `cluster`: forms a cluster, and manages its members.

use std::num::NonZeroUsize;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use probity_api::{List, Member, MemberRole, Object, Status, Upgrade};
use probity_coordinator::CoordinatorConfig;
use probity_coordinator::backup::{self, Writer};
use probity_coordinator::backup_rotation::Series;
use probity_coordinator::restore::Restored;
use probity_proto::v1::{AnnounceStop, MemberRecord};
use probity_rpc::v1::{
    AnnounceStopRequest, BackupRequest, InitClusterRequest, JoinMemberRequest, MembershipReply,
    RemoveMemberRequest, RepairClusterRequest, TransferLeaderRequest,
};
use serde_json::json;

use super::cluster_grow::Growth;
use crate::args::{ClusterCommand, ClusterGrowArgs, Format};
use crate::client::api::{Api, parse, print_answer, request_id};
use crate::client::settings::Settings;
use crate::render::cells::{cell, optional, yes_no};
use crate::render::output::{Column, Table, print_err, print_json, print_out};
use crate::{Fail, Outcome, exit};

/// How long the command waits for a new member to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);
/// After this time, the command names the usual reason why a new member does not catch up.
const HINT_AFTER: Duration = Duration::from_secs(10);
/// A member that is at least this many log entries behind is lagging.
const LAGGING_ENTRIES_MIN: u64 = 1_000;

/// The columns of `cluster status`.
const MEMBER_COLUMNS: &[Column<Member>] = &[
    ("MEMBER", |m| cell(&m.name)),
    ("ID", |m| cell(&m.id)),
    ("ADDRESS", |m| cell(&m.address)),
    ("ROLE", |m| cell(&m.role)),
    ("LAG", |m| optional(&lag(m))),
    // Only the leader knows this. With `--stale`, another member can answer, and the cell is then a
    // dash.
    ("ANSWERS", |m| optional(&m.reachable.map(yes_no))),
    ("VERSION", |m| cell(&m.version)),
    ("NOTE", note),
];

pub(crate) async fn run(
    api: &mut Api,
    settings: &Settings,
    command: ClusterCommand,
    format: Format,
) -> Outcome {
    match command {
        ClusterCommand::Create(args) => {
            super::cluster_create::run(api, settings.tls_dir.as_deref(), args, format).await
        }
        ClusterCommand::Grow(args) => grow(api, settings, args, format).await,
        ClusterCommand::Init => init(api, format).await,
        ClusterCommand::Join { address, no_wait } => {
            add(api, address, String::new(), no_wait, format).await
        }
        ClusterCommand::Replace { member, address, no_wait } => {
            add(api, address, member, no_wait, format).await
        }
        ClusterCommand::Remove { member } => remove(api, member, format).await,
        ClusterCommand::AnnounceStop { length, reason, end } => {
            let for_us = if end { 0 } else { length };
            announce_stop(api, AnnounceStop { for_us, reason: reason.unwrap_or_default() }, format)
                .await
        }
        ClusterCommand::Transfer { member } => {
            transfer(api, member.unwrap_or_default(), format).await
        }
        ClusterCommand::Backup { file, keep: None, no_history } => {
            backup(api, &file, !no_history, format).await
        }
        ClusterCommand::Backup { file, keep: Some(keep), no_history } => {
            rotate_backups(api, &file, keep, !no_history, format).await
        }
        ClusterCommand::Restore { file, config, check, insecure } => {
            let load = |path| CoordinatorConfig::load(path, insecure).map(|config| (path, config));
            match config.as_deref().map(load).transpose().map_err(Fail::misuse)? {
                Some((path, config)) if !check => restore(&file, path, &config, format),
                Some(_) | None => check_backup(&file),
            }
        }
        ClusterCommand::Repair => repair(api, format).await,
        ClusterCommand::Status => status(api, format).await,
    }
}

async fn grow(
    api: &mut Api,
    settings: &Settings,
    args: ClusterGrowArgs,
    format: Format,
) -> Outcome {
    if matches!(format, Format::Json | Format::Yaml) {
        return Err(Fail::misuse("`cluster grow` has no -o: scripts use `cluster create --join`"));
    }
    let growth = Growth::plan(api, settings, args).await?;
    // All hosts are ready before the first one votes, because two members survive no loss.
    for address in growth.prepare_hosts(api).await? {
        let _success = add(api, address, String::new(), false, format).await?;
    }
    growth.finish(api).await
}

async fn init(api: &mut Api, format: Format) -> Outcome {
    let request = InitClusterRequest { request_id: request_id() };
    let reply = api.call(async |mut c| c.init_cluster(request.clone()).await).await?;
    if format == Format::Json {
        let members: Vec<_> = reply
            .members
            .iter()
            .map(|m| json!({"id": format!("{:x}", m.id), "name": m.name, "address": m.address}))
            .collect();
        print_json(&json!({"clusterId": reply.cluster_id, "members": members}));
    } else {
        let names: Vec<&str> = reply.members.iter().map(|m| m.name.as_str()).collect();
        print_out!("cluster {} formed with members {}", reply.cluster_id, names.join(", "));
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the result of a membership change, as text or JSON.
fn print_change(done: &str, reply: &MembershipReply, format: Format) {
    let member = reply.member.clone().unwrap_or_default();
    if format == Format::Json {
        let id = format!("{:x}", member.id);
        print_json(&json!({
            "member": {"id": id, "name": member.name, "address": member.address},
            "done": done,
            "voters": reply.voters,
            "notes": reply.notes,
        }));
        return;
    }
    print_out!("{} {done}; {} voters", member.name, reply.voters);
    reply.notes.iter().for_each(|note| print_out!("note: {note}"));
}

async fn add(
    api: &mut Api,
    address: String,
    replaces: String,
    no_wait: bool,
    format: Format,
) -> Outcome {
    let before: List<Member> = api.get("/api/v1/members").await?;
    let request = JoinMemberRequest { request_id: request_id(), address, replaces };
    let reply = api.call(async |mut c| c.join_member(request.clone()).await).await?;
    let member = reply.member.clone().unwrap_or_default();
    let id = format!("{:x}", member.id);
    let is_learner = !before.items.iter().any(|m| m.status.id == id && m.status.votes);
    let has_moved =
        before.items.iter().any(|m| m.status.id == id && m.status.address != member.address);
    if is_learner && no_wait {
        print_change("is a learner, and becomes a voter when it has caught up", &reply, format);
        return Ok(ExitCode::SUCCESS);
    }
    if is_learner && format != Format::Json {
        print_out!("{} is a learner; it becomes a voter when it has caught up", member.name);
    }
    let moved = format!("is reachable at {}", member.address);
    wait_until_member_works(api, &member, format).await?;
    // The leader already counts the new member as a voter, but a quorum may not know this yet. The
    // leader answers a repeated join request only when a quorum does. From then on, an election
    // does not need the replaced member.
    let again = JoinMemberRequest { request_id: request_id(), replaces: String::new(), ..request };
    api.call(async |mut c| c.join_member(again.clone()).await).await?;
    print_change(if has_moved { &moved } else { "votes" }, &reply, format);
    Ok(ExitCode::SUCCESS)
}

/// Waits until a member votes, and answers the leader.
async fn wait_until_member_works(
    api: &mut Api,
    member: &MemberRecord,
    format: Format,
) -> Result<(), Fail> {
    let id = format!("{:x}", member.id);
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut last_lag = None;
    let mut hint_at = (format != Format::Json).then(|| Instant::now() + HINT_AFTER);
    while Instant::now() < deadline {
        // Reads can fail during an election. The command continues to wait.
        let members: List<Member> = match api.read("/api/v1/members").await {
            Ok(value) => parse(&value)?,
            Err(_) => List::default(),
        };
        let members = members.items.iter().map(|m| &m.status);
        let settled = members.clone().all(|m| !m.leaving);
        let found = members.clone().find(|m| m.id == id);
        if hint_at.take_if(|at| *at < Instant::now()).is_some() {
            let others: Vec<_> = members.filter(|m| m.votes).map(|m| m.address.as_str()).collect();
            print_out!(
                "  still waiting: can {} reach the others? {}",
                member.name,
                others.join(" ")
            );
        }
        if settled && found.is_some_and(|m| m.votes && m.reachable == Some(true)) {
            return Ok(());
        }
        let lag = found.and_then(lag);
        if let Some(lag) = lag.filter(|l| Some(*l) != last_lag && format != Format::Json) {
            print_out!("  {lag} log entries behind");
            last_lag = Some(lag);
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    Err(Fail::new(
        exit::NO,
        format!(
            "{} has not caught up within {} s; it continues in the background (see `probity \
             cluster status`)",
            member.name,
            CATCH_UP_TIMEOUT.as_secs()
        ),
    ))
}

async fn remove(api: &mut Api, member: String, format: Format) -> Outcome {
    let request = RemoveMemberRequest { request_id: request_id(), member };
    let reply = api.call(async |mut c| c.remove_member(request.clone()).await).await?;
    print_change("is removed: its process ends, and its store is no longer needed", &reply, format);
    Ok(ExitCode::SUCCESS)
}

async fn announce_stop(api: &mut Api, stop: AnnounceStop, format: Format) -> Outcome {
    let for_us = stop.for_us;
    let request = AnnounceStopRequest { request_id: request_id(), stop: Some(stop) };
    api.call(async |mut c| c.announce_stop(request.clone()).await).await?;
    if format == Format::Json {
        print_json(&json!({"durationSeconds": Duration::from_micros(for_us).as_secs_f64()}));
    } else if for_us == 0 {
        print_out!("no stop is announced: missing coordinators and probers page again");
    } else {
        let length = probity_proto::times::duration(for_us);
        print_out!("for {length}, missing coordinators and probers do not page");
        print_out!("a heartbeat stops with the cluster: pause its alarm at the other service");
    }
    Ok(ExitCode::SUCCESS)
}

async fn repair(api: &mut Api, format: Format) -> Outcome {
    let request = RepairClusterRequest { request_id: request_id() };
    let reply = api.call(async |mut c| c.repair_cluster(request.clone()).await).await?;
    if format == Format::Json {
        print_json(&json!({"receiversToCheck": reply.receivers_to_check}));
    } else {
        print_out!("the cluster continues from this copy of its data: apply later changes again");
    }
    print_err!(
        "warning: tokens and certificates that were revoked after the copy are valid again: \
         repeat `probity ca revoke` for them"
    );
    warn_of_revived_silences();
    if !reply.receivers_to_check.is_empty() {
        let receivers = reply.receivers_to_check.join(", ");
        print_err!("warning: alerts of the lost time get no resolve: close them at {receivers}");
    }
    Ok(ExitCode::SUCCESS)
}

async fn transfer(api: &mut Api, member: String, format: Format) -> Outcome {
    let request = TransferLeaderRequest { member };
    let reply = api.call(async |mut c| c.transfer_leader(request.clone()).await).await?;
    if format == Format::Json {
        print_json(&json!({"leader": reply.leader}));
    } else {
        print_out!("{} is the leader", reply.leader);
    }
    Ok(ExitCode::SUCCESS)
}

async fn rotate_backups(
    api: &mut Api,
    dir: &Path,
    keep: NonZeroUsize,
    history: bool,
    format: Format,
) -> Outcome {
    let status: Status = api.get("/api/v1/status").await?;
    let unusable = |e| Fail::no(format!("cannot keep backups in {}: {e}", dir.display()));
    let series = Series::open(dir, "probity", &status.cluster.id).map_err(unusable)?;
    if series.path(jiff::Timestamp::now()).exists() {
        // Names count whole seconds.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let path = series.path(jiff::Timestamp::now());
    let code = backup(api, &path, history, format).await?;
    series.remove_old(&path, keep.get()).map_err(unusable)?;
    Ok(code)
}

pub(crate) async fn download_state(
    api: &mut Api,
    request: BackupRequest,
    writer: &mut Writer,
) -> Result<(), Fail> {
    let mut stream =
        api.operator.read(async |mut c| c.backup(request).await).await.map_err(|s| api.fail(&s))?;
    while let Some(part) = stream.message().await.map_err(|s| api.fail(&s))? {
        writer.add_part(part).map_err(|e| Fail::of(exit::NO, &e))?;
    }
    let (history_files, listed) = writer.history_files();
    if request.history && history_files < listed {
        print_err!("warning: the coordinator sent only {history_files} of {listed} history files");
    }
    Ok(())
}

pub(crate) async fn backup(api: &mut Api, path: &Path, history: bool, format: Format) -> Outcome {
    let mut writer = Writer::create(path).map_err(|e| Fail::of(exit::NO, &e))?;
    let request = BackupRequest { stale: api.stale(), history };
    download_state(api, request, &mut writer).await?;
    let (history_files, _) = writer.history_files();
    let (header, rows, bytes) = writer.finish().map_err(|e| Fail::of(exit::NO, &e))?;
    let hash = format!("{:016x}", header.state_hash);
    if format == Format::Json {
        print_json(&json!({
            "file": path,
            "clusterId": header.cluster_id,
            "index": header.index,
            "stateHash": hash,
            "rows": rows,
            "historyFiles": history_files,
            "bytes": bytes,
        }));
    } else {
        print_out!(
            "{}: cluster {} at index {}, {rows} rows, {history_files} history files, {bytes} \
             bytes, state hash {hash}, checked",
            path.display(),
            header.cluster_id,
            header.index
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn check_backup(path: &Path) -> Outcome {
    let checked = backup::read(path).map_err(|e| Fail::of(exit::NO, &e))?;
    let (header, rows) = checked.whole().map_err(|e| Fail::of(exit::NO, &e))?;
    print_out!(
        "{}: cluster {} at index {}, {rows} rows: the backup is intact",
        path.display(),
        header.cluster_id,
        header.index
    );
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn restore_with_warning(
    path: &Path,
    config: &CoordinatorConfig,
) -> Result<Restored, Fail> {
    let restored =
        probity_coordinator::restore::restore(path, config).map_err(|e| Fail::of(exit::NO, &e))?;
    print_err!(
        "warning: tokens and certificates that were revoked after this backup may be valid again: \
         repeat `probity ca revoke` for them"
    );
    warn_of_revived_silences();
    if restored.header.without_leader {
        print_err!("note: the new cluster resolves the page ProbityNoQuorum when it starts");
    }
    if !restored.receivers_to_check.is_empty() {
        let at = probity_proto::times::moment(restored.backed_up_at_us, 0);
        print_err!(
            "warning: alerts that fired after {at} get no resolve: close them at {}; at a pager, \
             their keys begin with {}",
            restored.receivers_to_check.join(", "),
            restored.header.cluster_id
        );
    }
    Ok(restored)
}

fn restore(path: &Path, config_path: &Path, config: &CoordinatorConfig, format: Format) -> Outcome {
    let restored = restore_with_warning(path, config)?;
    let (old, index) = (restored.header.cluster_id, restored.header.index);
    if format == Format::Json {
        print_json(&json!({
            "clusterId": restored.cluster_id,
            "restoredFrom": {"clusterId": old, "index": index},
            "dataDir": config.data_dir,
            "receiversToCheck": restored.receivers_to_check,
        }));
        return Ok(ExitCode::SUCCESS);
    }
    print_out!(
        "cluster {} restored from cluster {old} at index {index}, in {}",
        restored.cluster_id,
        config.data_dir.display()
    );
    print_out!("  probity coordinator --config {}", config_path.display());
    print_out!(
        "  probity cluster join ADDRESS      for each other member, with an empty data directory"
    );
    print_out!(
        "  probity halt lift                 the cluster starts halted: no fault can start before \
         this"
    );
    Ok(ExitCode::SUCCESS)
}

fn warn_of_revived_silences() {
    print_err!(
        "warning: silences, maintenance windows and pauses that you ended later are active \
         again: check `probity status` and `probity get probes`"
    );
}

async fn status(api: &mut Api, format: Format) -> Outcome {
    let members = api.read("/api/v1/members").await?;
    print_answer(format, &members, |members: &List<Member>| {
        Table::of(MEMBER_COLUMNS, members.items.iter().map(|m| &m.status)).lines()
    })?;
    let is_well = |Object { status: m, .. }: &Object<Member>| {
        m.reachable == Some(true)
            && m.lag_entries < Some(LAGGING_ENTRIES_MIN)
            && m.role != MemberRole::Unknown
            && m.state_problem.is_none()
            && m.condition.is_none()
    };
    let are_well = parse::<List<Member>>(&members)?.items.iter().all(is_well);
    Ok(if are_well { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}

/// A note on the state of a member, for example that it is leaving. Empty for an ordinary member.
fn note(member: &Member) -> String {
    if let Some(problem) = member.condition.as_ref().or(member.state_problem.as_ref()) {
        return problem.clone();
    }
    if member.leaving {
        return "leaves".to_owned();
    }
    if let Some(id) = &member.replaces {
        return format!("will replace {id}");
    }
    let upgrade = member.upgrade.as_ref().map(|upgrade| match upgrade {
        Upgrade::Done => "upgraded",
        Upgrade::Due | Upgrade::Other(_) => "not upgraded yet",
    });
    let notes: Vec<&str> = upgrade.into_iter().chain(member.cannot_issue.as_deref()).collect();
    notes.join("; ")
}

/// The number of log entries that a member lacks. Only the leader knows it, and only for members
/// that have confirmed an entry.
pub(crate) fn lag(member: &Member) -> Option<u64> {
    member.lag_entries.filter(|_| member.match_index != Some(0))
}
