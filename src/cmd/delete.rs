//! The command `delete`: deletes resources, ends silences, and removes stopped probers. It resolves
//! all names before the first change.

use std::process::ExitCode;

use probity_api::{Object, Prober};
use probity_proto::text::shell_word;
use probity_proto::v1::ResourceKey;
use probity_rpc::v1::{DeleteRequest, RemoveProberRequest};

use super::apply::{keys_of_files, report};
use super::silence;
use crate::api::{Api, request_id};
use crate::args::{DeleteArgs, Format};
use crate::client::lookup;
use crate::client::names::{Name, Query};
use crate::kind::Kind;
use crate::output::print_out;
use crate::{Fail, Outcome};

pub(super) async fn run(api: &mut Api, args: DeleteArgs) -> Outcome {
    let keys = match &args.kind {
        None => keys_of_files(&args.file, api)?,
        Some(first) => {
            let mut names = Vec::new();
            for query in queries(first, &args.names)? {
                names.push(lookup::resolve(api, &query).await?.whole()?);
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
    let mut keys = keys.into_iter();
    let request = DeleteRequest {
        request_id: request_id(),
        key: keys.next(),
        purge: args.purge,
        more: keys.collect(),
    };
    let reply = api.call(async |mut c| c.delete(request.clone()).await).await?;
    report(&reply, Format::Table, false)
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
