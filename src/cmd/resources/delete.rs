//! The command `delete`: deletes resources and grants, ends silences, and removes stopped probers.
//! It resolves all names before the first change. With `--remove-from-file`, it also changes the
//! files of `up`.

use std::collections::BTreeMap;
use std::process::ExitCode;

use probity_api::{Object, Prober};
use probity_proto::ResourceKind;
use probity_proto::text::shell_word;
use probity_proto::v1::ResourceKey;
use probity_resources::owned_slo;
use probity_rpc::v1::{ApplyReply, DeleteRequest, RemoveProberRequest};

use super::source_files::{self, Sources, find_stored, name_of};
use crate::args::{DeleteArgs, Format};
use crate::client::api::{Api, request_id};
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::client::names::{Name, Query};
use crate::cmd::alerts::silence;
use crate::cmd::shared::apply::{keys_of_files, report};
use crate::render::output::{invoked, print_err, print_out};
use crate::{Fail, Outcome};

pub(crate) async fn run(api: &mut Api, args: DeleteArgs) -> Outcome {
    let keys = match &args.kind {
        None => keys_of_files(&args.file, api)?,
        Some(first)
            if Kind::parse(first).is_ok_and(|kind| kind == Kind::Grant)
                && !args.names.is_empty() =>
        {
            return super::grants::revoke(api, &args.names).await;
        }
        Some(first) => {
            let mut names = Vec::new();
            for query in queries(first, &args.names)? {
                names.push(lookup::resolve(api, &query).await?.whole()?);
            }
            if args.remove_from_file && names.iter().any(|n| !matches!(n.kind, Kind::Resource(_))) {
                return Err(Fail::misuse("--remove-from-file is only for resources: leave it out"));
            }
            if names.iter().all(|name| name.kind == Kind::Prober) {
                return remove_probers(api, names.into_iter().map(|n| n.name).collect()).await;
            }
            if names.iter().all(|name| name.kind == Kind::Silence) {
                return end_silences(api, names).await;
            }
            names.into_iter().map(key_of).collect::<Result<Vec<_>, _>>()?
        }
    };
    if !args.file.is_empty() {
        return report(&send(api, &keys, &args).await?, Format::Table, false);
    }
    let note = match find_files(api, &keys).await {
        Ok(Some((sources, _))) if args.remove_from_file => {
            return delete_with_files(api, &sources, &keys, &args).await;
        }
        Ok(Some((_, names))) => Some(format!(
            "it is still in {names}, so `up` may restore it; to remove it there too, run:\n  {}",
            removal_commands(&keys).join("\n  ")
        )),
        Ok(None) if args.remove_from_file => {
            return Err(Fail::no(
                "nothing was deleted: no `up` in this directory has it in a file; run this where \
                 `up` runs, or without --remove-from-file",
            ));
        }
        Ok(None) => None,
        Err(fail) if args.remove_from_file => return Err(fail),
        Err(fail) => Some(format!("it may still be in a file: {}", fail.message)),
    };
    let code = report(&send(api, &keys, &args).await?, Format::Table, false)?;
    if let Some(note) = note {
        format!("note: {note}").lines().for_each(|line| print_err!("{line}"));
    }
    Ok(code)
}

async fn send(api: &mut Api, keys: &[ResourceKey], args: &DeleteArgs) -> Result<ApplyReply, Fail> {
    let mut keys = keys.iter().cloned();
    let request = DeleteRequest {
        request_id: request_id(),
        key: keys.next(),
        purge: args.purge,
        more: keys.collect(),
    };
    api.call(async |mut c| c.delete(request.clone()).await).await
}

/// Skips the resources that are only in the files, because an earlier `delete` has left them there.
async fn send_for_stored(
    api: &mut Api,
    keys: &[ResourceKey],
    args: &DeleteArgs,
) -> Result<ApplyReply, Fail> {
    let stored = find_stored(api, keys).await?;
    if stored.is_empty() {
        return Ok(ApplyReply::default());
    }
    send(api, &stored, args).await
}

/// The commands that remove the resources from their files. They have the form `KIND NAME...`,
/// because the other forms find only stored resources.
fn removal_commands(keys: &[ResourceKey]) -> Vec<String> {
    let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for Name { kind, namespace, name, .. } in keys.iter().filter_map(name_of) {
        groups.entry((kind.singular(), namespace)).or_default().push(name);
    }
    let command = |((kind, namespace), names): ((&str, String), Vec<String>)| {
        let names = names.join(" ");
        format!("{} delete {kind} {names} -n {namespace} --remove-from-file", invoked())
    };
    // In this order, a route goes before its receiver, and an SLO before its probe and its policy.
    groups.into_iter().rev().map(command).collect()
}

/// Returns the files of `up`, and the names of those that have one of the resources.
async fn find_files(
    api: &mut Api,
    keys: &[ResourceKey],
) -> Result<Option<(Sources, String)>, Fail> {
    let sources = Sources::of_local_up(api).await?;
    let names = match sources.defining(keys)?.as_slice() {
        [] => return Ok(None),
        [only] => only.name.clone(),
        [first, more @ ..] => format!("{} and {} more", first.name, more.len()),
    };
    Ok(Some((sources, names)))
}

async fn delete_with_files(
    api: &mut Api,
    sources: &Sources,
    keys: &[ResourceKey],
    args: &DeleteArgs,
) -> Outcome {
    let written = sources.parse().resources.into_iter();
    let written = Vec::from_iter(written.map(|one| source_files::key_of(&one.resource)));
    // A mistyped name must fail before the first change.
    for name in keys.iter().filter(|key| !written.contains(key)).filter_map(name_of) {
        api.read(&lookup::summary_path(&name)).await?;
    }
    let all = [keys.to_vec(), own_policies(sources, keys)].concat();
    let mut staged = sources.stage_removal(&all)?;
    let mut reply = send_for_stored(api, &all, args).await?;
    if !reply.problems.is_empty() && all.len() > keys.len() {
        // Another SLO uses the policy, so that stays.
        staged.clear();
        staged = sources.stage_removal(keys)?;
        reply = send_for_stored(api, keys, args).await?;
    }
    let code = report(&reply, Format::Table, false)?;
    for file in staged {
        print_out!("{}", file.commit()?);
    }
    Ok(code)
}

/// The policies that `add --slo` has written directly after these probes.
fn own_policies(sources: &Sources, keys: &[ResourceKey]) -> Vec<ResourceKey> {
    let mut found = Vec::new();
    for pair in sources.parse().resources.windows(2) {
        let [probe, next] = [0, 1].map(|i: usize| source_files::key_of(&pair[i].resource));
        let policy = ResourceKey {
            kind: ResourceKind::BurnRatePolicy.into(),
            namespace: probe.namespace.clone(),
            name: owned_slo::name_for(&probe.name),
        };
        let is_own =
            probe.kind == ResourceKind::Probe && next == policy && pair[0].file == pair[1].file;
        if is_own && keys.contains(&probe) && !keys.contains(&policy) {
            found.push(policy);
        }
    }
    found
}

/// Parses `KIND NAME...`, one name, or several names such as `probe/a slo/b`.
fn queries(first: &str, rest: &[String]) -> Result<Vec<Query>, Fail> {
    let any = Vec::from_iter(Kind::all());
    let query = Query::new(first, &any);
    match Kind::parse(first) {
        Ok(kind) if rest.is_empty() => Err(Fail::misuse(format!(
            "expected a name after {first:?}: `probity get {}` lists them",
            kind.plural()
        ))),
        Ok(kind) => Ok(rest.iter().map(|text| Query::new(text, &[kind])).collect()),
        Err(unknown) if query.is_bare() && !rest.is_empty() => Err(unknown),
        Err(_) => {
            let others = rest.iter().map(|text| Query::new(text, &any));
            Ok(std::iter::once(query).chain(others).collect())
        }
    }
}

/// The key of a resource. For another object, the error names the command that ends it.
fn key_of(name: Name) -> Result<ResourceKey, Fail> {
    let word = shell_word(&name.name);
    let command = match name.kind {
        Kind::Resource(kind) => {
            return Ok(ResourceKey {
                kind: kind.into(),
                namespace: name.namespace,
                name: name.name,
            });
        }
        Kind::Prober | Kind::Silence => format!("delete {name}"),
        Kind::Grant => format!("delete grant {word} -n {}", name.namespace),
        Kind::Member => format!("cluster remove {word}"),
        Kind::Token => format!("token revoke {word}"),
        Kind::GameDay => format!("gameday abort {name}"),
        Kind::Drill => format!("drill {word} --abort -n {}", name.namespace),
        Kind::Alert | Kind::Episode | Kind::Incident => format!("silence {name}"),
        Kind::Fault => "halt".to_owned(),
        Kind::Undelivered | Kind::Event | Kind::Audit | Kind::Annotation | Kind::Revocation => {
            let plural = name.kind.plural();
            return Err(Fail::misuse(format!("cannot delete {plural}: they are not resources")));
        }
    };
    let plural = name.kind.plural();
    Err(Fail::misuse(format!(
        "nothing was deleted: {plural} are not resources; use `probity {command}`"
    )))
}

async fn end_silences(api: &mut Api, names: Vec<Name>) -> Outcome {
    for name in &names {
        lookup::read(api, name).await?;
    }
    for name in names {
        lookup::enter(api, &name);
        silence::end(api, vec![name.name]).await?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Each removal is a command of its own, so several probers are checked before the first one goes.
async fn remove_probers(api: &mut Api, names: Vec<String>) -> Outcome {
    for name in names.iter().skip(1) {
        let prober: Object<Prober> = api.get(&api.item_path(Kind::Prober, name)).await?;
        if prober.status.alive {
            return Err(Fail::no(format!(
                "prober {name:?} is alive: stop it first; nothing was deleted"
            )));
        }
    }
    for name in names {
        remove_prober(api, name).await?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn remove_prober(api: &mut Api, name: String) -> Result<(), Fail> {
    let request = RemoveProberRequest { request_id: request_id(), name };
    api.call(async |mut c| c.remove_prober(request.clone()).await).await?;
    print_out!(
        "prober {} is removed; slots that it did not report count as missed(prober_lost)",
        request.name
    );
    Ok(())
}
