//! The command `cluster`: forms a cluster, and manages its members.

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use probity_coordinator::CoordinatorConfig;
use probity_coordinator::backup::{self, Writer};
use probity_rpc::v1::{
    BackupRequest, InitClusterRequest, JoinMemberRequest, MembershipReply, RemoveMemberRequest,
    TransferLeaderRequest,
};
use serde_json::{Value, json};

use crate::api::{Api, request_id};
use crate::args::{ClusterCommand, Format, ServerArgs};
use crate::output::{Column, Table, cell, list, print_json, print_out, print_result};
use crate::{Fail, Outcome, exit};

/// How long the command waits for a new member to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);
/// A member that is at least this many log entries behind is lagging.
const LAGGING_ENTRIES_MIN: u64 = 1_000;

/// The columns of `cluster status`.
const MEMBER_COLUMNS: &[Column] = &[
    Column::field("MEMBER", cell, "metadata.name"),
    Column::field("ID", cell, "status.id"),
    Column::field("ADDRESS", cell, "status.address"),
    Column::field("ROLE", cell, "status.role"),
    Column::computed("LAG", |member| lag(&member["status"])),
    // Only the leader knows this. With `--stale`, another member can answer, and the cell is then a
    // dash.
    Column::field("ANSWERS", cell, "status.reachable"),
    Column::field("VERSION", cell, "status.version"),
    Column::computed("NOTE", |member| note(&member["status"])),
];

pub(super) async fn run(api: &mut Api, command: ClusterCommand, format: Format) -> Outcome {
    match command {
        ClusterCommand::Init => init(api, format).await,
        ClusterCommand::Join { address, no_wait } => {
            add(api, address, String::new(), no_wait, format).await
        }
        ClusterCommand::Replace { member, address, no_wait } => {
            add(api, address, member, no_wait, format).await
        }
        ClusterCommand::Remove { member } => remove(api, member, format).await,
        ClusterCommand::Transfer { member } => {
            transfer(api, member.unwrap_or_default(), format).await
        }
        ClusterCommand::Backup { file } => backup(api, &file, format).await,
        ClusterCommand::Restore { file, server } => restore(&file, &server, format),
        ClusterCommand::Status => status(api, format).await,
    }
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
    let request = JoinMemberRequest { request_id: request_id(), address, replaces };
    let reply = api.call(async |mut c| c.join_member(request.clone()).await).await?;
    let member = reply.member.clone().unwrap_or_default();
    if no_wait {
        print_change("is a learner, and becomes a voter when it has caught up", &reply, format);
        return Ok(ExitCode::SUCCESS);
    }
    if format != Format::Json {
        print_out!("{} is a learner; it becomes a voter when it has caught up", member.name);
    }
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut last_lag = None;
    while Instant::now() < deadline {
        // Reads can fail during an election. The command continues to wait.
        let members = api.read("/api/v1/members").await.unwrap_or_default();
        let id = format!("{:x}", member.id);
        let settled = list(&members, "items").all(|m| m["status"]["leaving"] != true);
        let found = list(&members, "items").find(|m| m["status"]["id"] == id.as_str());
        if settled && found.is_some_and(|m| m["status"]["votes"] == true) {
            // The leader already counts the new member as a voter, but a quorum may not know this
            // yet. The leader answers a repeated join request only when a quorum does. From then
            // on, an election does not need the replaced member.
            let again = JoinMemberRequest {
                request_id: request_id(),
                address: request.address.clone(),
                replaces: String::new(),
            };
            api.call(async |mut c| c.join_member(again.clone()).await).await?;
            print_change("votes", &reply, format);
            return Ok(ExitCode::SUCCESS);
        }
        // Before its first snapshot, a member has not confirmed any entries, so its lag is unknown.
        let lag = found
            .filter(|m| m["status"]["matchIndex"].as_u64() > Some(0))
            .and_then(|m| m["status"]["lagEntries"].as_u64());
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
    print_change(
        "is removed: its process ends, and its data directory can be deleted",
        &reply,
        format,
    );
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

async fn backup(api: &mut Api, path: &Path, format: Format) -> Outcome {
    let mut writer = Writer::create(path).map_err(|e| Fail::of(exit::NO, &e))?;
    let request = BackupRequest { stale: api.stale() };
    let mut stream =
        api.operator.read(async |mut c| c.backup(request).await).await.map_err(|s| api.fail(&s))?;
    while let Some(part) = stream.message().await.map_err(|s| api.fail(&s))? {
        writer.add_part(part).map_err(|e| Fail::of(exit::NO, &e))?;
    }
    let (header, rows, bytes) = writer.finish().map_err(|e| Fail::of(exit::NO, &e))?;
    let hash = format!("{:016x}", header.state_hash);
    if format == Format::Json {
        print_json(&json!({
            "file": path,
            "clusterId": header.cluster_id,
            "index": header.index,
            "stateHash": hash,
            "rows": rows,
            "bytes": bytes,
        }));
    } else {
        print_out!(
            "{}: cluster {} at index {}, {rows} rows, {bytes} bytes, state hash {hash}, checked",
            path.display(),
            header.cluster_id,
            header.index
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn restore(path: &Path, server: &ServerArgs, format: Format) -> Outcome {
    let config = CoordinatorConfig::load(&server.config, server.insecure).map_err(Fail::misuse)?;
    if server.check {
        let checked = backup::read(path).map_err(|e| Fail::of(exit::NO, &e))?;
        let (header, rows) = checked.whole().map_err(|e| Fail::of(exit::NO, &e))?;
        print_out!(
            "{}: cluster {} at index {}, {rows} rows: the backup is intact",
            path.display(),
            header.cluster_id,
            header.index
        );
        return Ok(ExitCode::SUCCESS);
    }
    let restored = backup::restore(path, &config).map_err(|e| Fail::of(exit::NO, &e))?;
    let (old, index) = (restored.header.cluster_id, restored.header.index);
    if format == Format::Json {
        print_json(&json!({
            "clusterId": restored.cluster_id,
            "restoredFrom": {"clusterId": old, "index": index},
            "dataDir": config.data_dir,
        }));
        return Ok(ExitCode::SUCCESS);
    }
    print_out!(
        "cluster {} restored from cluster {old} at index {index}, in {}",
        restored.cluster_id,
        config.data_dir.display()
    );
    print_out!("  probity coordinator --config {}", server.config.display());
    print_out!(
        "  probity cluster join ADDRESS      for each further member, with an empty data directory"
    );
    print_out!(
        "  probity halt lift                 the cluster starts halted: no fault can start before \
         this"
    );
    Ok(ExitCode::SUCCESS)
}

async fn status(api: &mut Api, format: Format) -> Outcome {
    let members = api.read("/api/v1/members").await?;
    print_result(format, &members, || Table::of(MEMBER_COLUMNS, list(&members, "items")).lines());
    let well = |m: &Value| {
        m["status"]["reachable"] == true
            && m["status"]["lagEntries"].as_u64() < Some(LAGGING_ENTRIES_MIN)
            && m["status"]["role"] != "unknown"
            && m["status"]["stateProblem"].is_null()
    };
    Ok(if list(&members, "items").all(well) { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}

/// A note on the state of a member, for example that it is leaving. Empty for an ordinary member.
fn note(member: &Value) -> String {
    if let Some(problem) = member["condition"].as_str().or(member["stateProblem"].as_str()) {
        return problem.to_owned();
    }
    if member["leaving"] == true {
        return "leaves".to_owned();
    }
    if let Some(id) = member["replaces"].as_str() {
        return format!("will replace {id}");
    }
    let upgrade = match member["upgrade"].as_str() {
        Some("done") => Some("upgraded"),
        Some(_) => Some("not upgraded yet"),
        None => None,
    };
    let notes: Vec<&str> = upgrade.into_iter().chain(member["cannotIssue"].as_str()).collect();
    notes.join("; ")
}

/// The number of log entries that a member lacks. Only the leader knows it, and only for members
/// that have answered.
pub(super) fn lag(member: &Value) -> String {
    match member["matchIndex"].as_u64() {
        Some(0) => "-".to_owned(),
        _ => cell(member, "lagEntries"),
    }
}
