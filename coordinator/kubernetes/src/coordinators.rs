//! Reads and changes the resources of the coordinators.
//!
//! A request is applied whole or not at all. So the operator sends many resources together, which
//! lets them refer to each other, and repeats the request without those that were refused.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use probity_api::{Metadata, Page, Slo};
use probity_proto::ResourceKind;
use probity_proto::v1::ResourceKey;
use probity_rpc::client::{Operator, cause, request_id};
use probity_rpc::v1::{
    ApplyReply, ApplyRequest, DeleteRequest, DiagnoseRequest, ProblemMessage, ReadRequest,
    SourceFile,
};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, from_value};
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::model::{Config, Content, Failure, Health, Key, Scope, Stored, describe_problem};
use crate::plan::Plan;

/// Time limit for reading all resources. It also limits the age of a status.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Time limit for one change, which can include trial queries to Prometheus.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);
/// Limits for one request, well below those of the coordinators.
const BATCH_MAX: usize = 1_000;
const BATCH_BYTES_MAX: usize = 4 << 20;
/// The number of lists that are read at the same time.
const READS_MAX: usize = 4;

#[derive(Deserialize)]
struct Item {
    metadata: Metadata,
    #[serde(default)]
    spec: Value,
    #[serde(default)]
    status: Value,
}

/// Reads the resources of all served namespaces. This needs a quorum.
pub(crate) async fn read_all(
    client: &mut Operator,
    config: &Config,
) -> Result<HashMap<Key, Stored>, String> {
    let read = async {
        let mut scopes = config.scopes();
        let Some(first) = scopes.pop() else { return Ok(HashMap::new()) };
        // The first call finds a coordinator, and the copies of the client share its connection.
        let mut all = read_list(client, first).await?;
        let lists = stream::iter(scopes).map(|scope| {
            let mut client = client.clone();
            async move { read_list(&mut client, scope).await }
        });
        all.extend(lists.buffer_unordered(READS_MAX).try_concat().await?);
        if let Err(status) = add_diagnoses(client, config, &mut all).await {
            tracing::warn!(error = cause(&status), "could not ask who would be notified");
        }
        Ok(all)
    };
    let late = |_| Err(format!("no response within {} s", READ_TIMEOUT.as_secs()));
    timeout(READ_TIMEOUT, read).await.unwrap_or_else(late)
}

async fn add_diagnoses(
    client: &mut Operator,
    config: &Config,
    all: &mut HashMap<Key, Stored>,
) -> Result<(), Status> {
    let namespaces = config.namespaces.iter().cloned().collect();
    let mut request = DiagnoseRequest { namespaces, after: String::new() };
    loop {
        let page = client.read(async |mut c| c.diagnose(request.clone()).await).await?;
        for mut item in page.items {
            if let Some(stored) = item.key.take().and_then(to_key).and_then(|k| all.get_mut(&k)) {
                stored.diagnosis = Some(item);
            }
        }
        if page.next.is_empty() {
            return Ok(());
        }
        request.after = page.next;
    }
}

/// Reads a path below `/api/v1/`.
pub(crate) async fn read<T: DeserializeOwned>(
    client: &mut Operator,
    path: &str,
) -> Result<T, Status> {
    let request = ReadRequest { path: format!("/api/v1/{path}"), stale: false };
    let reply = client.read(async |mut c| c.read(request.clone()).await).await?;
    serde_json::from_str(&reply.json).map_err(|e| Status::internal(format!("{path}: {e}")))
}

/// Reads all pages of a list. Its path must have a query.
pub(crate) async fn read_pages<T: DeserializeOwned>(
    client: &mut Operator,
    first: &str,
) -> Result<Vec<T>, Status> {
    let mut all = Vec::new();
    let mut next = Some(first.to_owned());
    while let Some(path) = next {
        let page: Page<T> = read(client, &path).await?;
        all.extend(page.items);
        let from = page.next.as_deref().map(|from| utf8_percent_encode(from, NON_ALPHANUMERIC));
        next = from.map(|from| format!("{first}&continue={from}"));
    }
    Ok(all)
}

async fn read_list(client: &mut Operator, scope: Scope) -> Result<HashMap<Key, Stored>, String> {
    let kind = scope.kind;
    let filter = scope.namespace.map(|name| format!("&namespace={name}")).unwrap_or_default();
    let path = format!("{}?checks=false&paged=true{filter}", kind.plural());
    let unreadable = |e: serde_json::Error| format!("cannot read the {}: {e}", kind.plural());
    let mut all = HashMap::new();
    for item in read_pages::<Item>(client, &path).await.map_err(|status| cause(&status))? {
        let Metadata { namespace, name, .. } = &item.metadata;
        let key = Key { namespace: namespace.clone(), kind, name: name.clone() };
        // A page can repeat only the name of the probe with which the previous page ended.
        if item.metadata.generation.is_some() {
            all.insert(key, to_stored(kind, item).map_err(unreadable)?);
        }
    }
    Ok(all)
}

fn to_stored(kind: ResourceKind, item: Item) -> serde_json::Result<Stored> {
    let health = if kind == ResourceKind::Probe {
        Health::Probe(from_value(item.status)?)
    } else if kind == ResourceKind::Slo {
        let slo: Slo = from_value(item.status)?;
        let left = slo.left().filter(|_| slo.stale.is_none() && !slo.no_data);
        Health::Slo { left, is_estimated: slo.budget.estimated }
    } else {
        Health::None
    };
    let content = Content {
        labels: item.metadata.labels.unwrap_or_default(),
        annotations: item.metadata.annotations.unwrap_or_default(),
        spec: item.spec,
    };
    Ok(Stored { content, updated_at: item.metadata.updated_at, health, diagnosis: None })
}

/// Carries out as much of a plan as the coordinators accept, and returns the failures of the rest.
/// An error means that the plan should be tried again.
pub(crate) async fn carry_out(
    client: &mut Operator,
    plan: &Plan,
) -> Result<HashMap<Key, Failure>, String> {
    let mut failures = HashMap::new();
    for (key, problems) in change_all(client, plan, plan.puts.keys().collect()).await? {
        failures.insert(key.clone(), Failure::Refused(describe(&problems)));
    }
    for (key, problems) in change_all(client, plan, plan.deletes.iter().collect()).await? {
        let why = describe(&problems);
        tracing::warn!(namespace = key.namespace, resource = %key, why, "could not delete");
        for user in problems.into_iter().filter_map(|problem| to_key(problem.referrer?)) {
            let message = format!("{key} was deleted, but stays in effect while this refers to it");
            failures.entry(user).or_insert(Failure::ReferenceDeleted(message));
        }
    }
    Ok(failures)
}

fn to_key(ResourceKey { kind, namespace, name }: ResourceKey) -> Option<Key> {
    Some(Key { namespace, kind: ResourceKind::from_name(&kind)?, name })
}

fn describe(problems: &[ProblemMessage]) -> String {
    let texts = problems.iter().map(|p| describe_problem(&p.path, &p.message, &p.hint));
    texts.collect::<Vec<_>>().join("; ")
}

/// Applies or deletes resources, and returns the problems of each refused one.
async fn change_all<'p>(
    client: &mut Operator,
    plan: &Plan,
    mut keys: Vec<&'p Key>,
) -> Result<Vec<(&'p Key, Vec<ProblemMessage>)>, String> {
    keys.sort_by_key(|&key| (key.kind as usize, &key.name));
    let (mut batches, mut refused) = (vec![keys], Vec::new());
    while let Some(mut batch) = batches.pop() {
        let count = batch.len();
        let bytes: usize = batch.iter().filter_map(|k| plan.puts.get(*k)).map(|t| t.len()).sum();
        if count == 1 || (2..=BATCH_MAX).contains(&count) && bytes <= BATCH_BYTES_MAX {
            let problems = change(client, plan, &batch).await?;
            if problems.is_empty() {
                continue;
            }
            batch.retain(|&key| {
                let name = key.to_string();
                let own = problems.iter().filter(|problem| count == 1 || problem.file == name);
                let own: Vec<_> = own.cloned().collect();
                if own.is_empty() {
                    return true;
                }
                refused.push((key, own));
                false
            });
        }
        // The batch is too large, or its refusal names no resource.
        if batch.len() == count && count > 1 {
            batches.push(batch.split_off(count / 2));
        }
        if !batch.is_empty() {
            batches.push(batch);
        }
    }
    Ok(refused)
}

/// Sends one request. The `file` of a problem is the name of its resource, or empty.
async fn change(
    client: &mut Operator,
    plan: &Plan,
    keys: &[&Key],
) -> Result<Vec<ProblemMessage>, String> {
    let reply = timeout(CHANGE_TIMEOUT, send(client, plan, keys)).await;
    let reply = match reply.map_err(|e| e.to_string())? {
        Ok(reply) => reply,
        Err(status) if is_final(&status) => {
            return Ok(vec![ProblemMessage { message: cause(&status), ..Default::default() }]);
        }
        Err(status) => return Err(cause(&status)),
    };
    for change in reply.changes {
        let ResourceKey { kind, namespace, name } = change.key.unwrap_or_default();
        tracing::info!(namespace, kind, name, action = change.action, "changed a resource");
    }
    reply.notes.iter().for_each(|note| tracing::info!(note, "the coordinators sent a note"));
    Ok(reply.problems)
}

/// Whether the same request would fail again.
pub(crate) fn is_final(status: &Status) -> bool {
    [Code::InvalidArgument, Code::PermissionDenied, Code::FailedPrecondition, Code::OutOfRange]
        .contains(&status.code())
}

/// Applies the keys if the plan has documents for them, and otherwise deletes them.
async fn send(client: &mut Operator, plan: &Plan, keys: &[&Key]) -> Result<ApplyReply, Status> {
    let file =
        |k: &&Key| Some(SourceFile { name: k.to_string(), text: plan.puts.get(*k)?.to_string() });
    let request_id = request_id();
    if let Some(files) = keys.iter().map(file).collect() {
        let request = ApplyRequest { request_id, files, ..ApplyRequest::default() };
        return client.call(async |mut c| c.apply(request.clone()).await).await;
    }
    let mut keys = keys.iter().map(|key| ResourceKey {
        kind: key.kind.into(),
        namespace: key.namespace.clone(),
        name: key.name.clone(),
    });
    let request =
        DeleteRequest { request_id, key: keys.next(), more: keys.collect(), purge: false };
    client.call(async |mut c| c.delete(request.clone()).await).await
}
