//! The command `gameday explore`: finds the dependencies of a service, and cuts and slows each.
//!
//! Both halves are ordinary game days, so allow lists, leases, guards and approvals apply. The
//! command only writes their scenarios, and deletes them afterwards.

pub(crate) mod args;
mod dependencies;
mod scenarios;
mod service;

use std::io::{IsTerminal, Write};
use std::path::Path;
use std::process::ExitCode;

use probity_api::{FaultState, GameDay, GameDayResult, List, Object, Plan, PlannedStep, Prober};
use probity_proto::ResourceKind;
use probity_proto::footprint::CONTACTS_MAX;
use probity_proto::times::duration;
use probity_proto::v1::ResourceKey;
use probity_rpc::v1::{
    ApplyRequest, DeleteRequest, SourceFile, StartGameDayReply, StartGameDayRequest,
};
use serde_json::{Value, json};

use super::follow::{Interrupts, follow, print_progress};
use super::{conclude, confirm, plan_of};
use crate::args::{ExploreArgs, Output};
use crate::client::api::{Api, parse, print_answer, request_id};
use crate::client::approval_request;
use crate::client::kind::Kind;
use crate::cmd::shared::apply;
use crate::render::gameday::terminal::warning_lines;
use crate::render::output::{Line, Table, print_err, yaml_text};
use crate::{Fail, Outcome, exit};
use dependencies::Dependency;
use scenarios::Exploration;
use service::Service;

pub(crate) async fn run(api: &mut Api, args: &ExploreArgs, output: Output) -> Outcome {
    check(args)?;
    let mut stored = Vec::new();
    let outcome = explore(api, args, output, &mut stored).await;
    // A scenario would keep its probes from being deleted, and its addresses go out of date.
    for name in stored {
        let (kind, namespace) = (ResourceKind::Scenario.name().to_owned(), api.namespace.clone());
        let key = Some(ResourceKey { kind, namespace, name: name.clone() });
        let request = DeleteRequest { request_id: request_id(), key, ..DeleteRequest::default() };
        if let Err(fail) = api.call(async |mut c| c.delete(request.clone()).await).await {
            print_err!("warning: cannot delete the scenario {name}: {}", fail.message);
        }
    }
    outcome
}

/// Adds the names of the scenarios that it stores to `stored`.
async fn explore(
    api: &mut Api,
    args: &ExploreArgs,
    output: Output,
    stored: &mut Vec<String>,
) -> Outcome {
    let service = Service::find(api, args).await?;
    let (found, places) = match args.has_proxies() {
        true => proxies(api).await?,
        false => watch(api, args, &service, output, stored).await?,
    };
    let dependencies = dependencies::choose(found, &service, args)?;
    let table = || Table::of(dependencies::COLUMNS, &dependencies).lines();
    if dependencies.is_empty() {
        return Err(Fail::no(match args.has_proxies() {
            true => "no fault proxy to explore: use --pods, --hosts, --unit or --container",
            false => "no outgoing connection was seen: try a longer --watch",
        }));
    }
    if args.list {
        print_answer(output.format(), &json!({"items": dependencies}), |_: &Value| table())?;
        return Ok(ExitCode::SUCCESS);
    }
    print_progress(output, table());
    let thinning = places.div_ceil(args.max as usize) as u64;
    let exploration =
        Exploration { args, service: &service, dependencies: &dependencies, thinning };
    let plan = prepare(api, &exploration.exploring()?, stored).await?;
    print_progress(output, announcement(args, &service, &plan, places));
    // The watch has taken over Ctrl-C, which must still end the question.
    let mut interrupts = Interrupts::with_hangup()?;
    if !args.yes && !ask(&mut interrupts).await? {
        return Err(Fail::no("not run"));
    }
    let (reply, day) = play(api, &plan, output, interrupts).await?;
    let code = conclude(api, &reply, &day, output).await?;
    if thinning > 1 {
        print_err!("note: only {} of {places} had the faults; --max sets that", args.max);
    }
    if let Some(path) = &args.write {
        let day = parse::<Object<GameDay>>(&day)?.status;
        let is_whole =
            day.step as usize == day.plan.steps.len() && day.result != Some(GameDayResult::Aborted);
        match exploration.expecting(&api.namespace, &day.impacts)? {
            Some(scenario) if is_whole => write(path, &scenario)?,
            _ => print_err!("wrote no file: the exploration ended early, or nothing survived"),
        }
    }
    Ok(code)
}

/// Refuses at once what would otherwise fail after minutes.
fn check(args: &ExploreArgs) -> Result<(), Fail> {
    if !args.list && !args.yes && !std::io::stdin().is_terminal() {
        return Err(Fail::misuse("standard input is not a terminal: use --yes, or --list"));
    }
    let Some(path) = &args.write else { return Ok(()) };
    let tried = std::fs::File::create_new(path).and_then(|_| std::fs::remove_file(path));
    tried.map_err(|e| Fail::misuse(format!("cannot create {}: {e}", path.display())))
}

async fn ask(interrupts: &mut Interrupts) -> Result<bool, Fail> {
    let (sender, answer) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || sender.send(confirm("Go on?")));
    tokio::select! {
        answer = answer => answer.unwrap_or(Ok(false)),
        _ = interrupts.next() => Ok(false),
    }
}

/// The fault proxies, and the number of hosts that have the most common one.
async fn proxies(api: &mut Api) -> Result<(Vec<Dependency>, usize), Fail> {
    let probers: List<Prober> = api.get(&api.list_path(Kind::Prober)).await?;
    let alive = probers.items.iter().filter(|prober| prober.status.alive);
    let all = alive.flat_map(|prober| &prober.status.proxies);
    let found = dependencies::of_proxies(all.clone());
    let hosts = found.iter().map(|one| all.clone().filter(|p| p.name == one.name).count()).max();
    Ok((found, hosts.unwrap_or(0)))
}

/// The servers that the service uses, and the number of its pods or hosts.
async fn watch(
    api: &mut Api,
    args: &ExploreArgs,
    service: &Service,
    output: Output,
    stored: &mut Vec<String>,
) -> Result<(Vec<Dependency>, usize), Fail> {
    let plan = prepare(api, &scenarios::watching(args, service)?, stored).await?;
    let step = plan.steps.first().cloned().unwrap_or_default();
    // A pod serves users even if its node allows no fault. The same holds for a chosen host.
    let is_named = args.pods.is_some() || args.hosts.is_some();
    let serving = step.targets.iter().filter(|target| is_named || target.refusal.is_none());
    let places = serving.count() + if is_named { step.targets_omitted } else { 0 };
    let line = format!("Watching {} for {}.", chosen(args, &step, places), duration(args.watch));
    print_progress(output, vec![line.into()]);
    let (reply, day) = play(api, &plan, Output::Json, Interrupts::with_hangup()?).await?;
    let day = parse::<Object<GameDay>>(&day)?.status;
    let is_whole = day.tested_ppm > Some(900_000)
        && day.faults.iter().all(|fault| fault.state == FaultState::Undone);
    let is_aborted = day.result == Some(GameDayResult::Aborted);
    if is_aborted || !is_whole {
        let code = if is_aborted { exit::ABORTED } else { exit::INCONCLUSIVE };
        let mut reason = day.reason.unwrap_or_default();
        let is_refused = day.faults.iter().any(|fault| fault.state == FaultState::Refused);
        if is_refused && day.faults.len() > 1 && args.pods.is_none() {
            reason +=
                "; if the service runs only on some hosts, choose them with --hosts LABEL=VALUE";
        }
        return Err(Fail::new(code, format!("{} ended early: {reason}", reply.name)));
    }
    if day.faults.iter().any(|fault| fault.contacts.len() >= CONTACTS_MAX) {
        print_err!("warning: only the first {CONTACTS_MAX} addresses of a pod or host are listed");
    }
    let contacts: Vec<_> = day.faults.iter().flat_map(|fault| &fault.contacts).collect();
    Ok((dependencies::of_contacts(&contacts), places))
}

/// `1 of 2 pods (shop/checkout-1)`.
fn chosen(args: &ExploreArgs, step: &PlannedStep, places: usize) -> String {
    let names: Vec<&str> = step.targets.iter().filter(|t| t.chosen).map(|t| &*t.name).collect();
    let noun = if args.pods.is_some() { "pod" } else { "host" };
    let count = match places {
        0 | 1 => format!("1 {noun}"),
        _ if names.len() == places => format!("{places} {noun}s"),
        _ => format!("{} of {places} {noun}s", names.len()),
    };
    format!("{count} ({})", names.join(", "))
}

fn announcement(args: &ExploreArgs, service: &Service, plan: &Plan, places: usize) -> Vec<Line> {
    let place = plan.steps.first().map(|step| chosen(args, step, places)).unwrap_or_default();
    let probes: Vec<&str> = service.probes.iter().map(|probe| probe.name.as_str()).collect();
    let mut lines = vec![
        format!("Each will be cut, then slowed, on {place}. Its users will notice."),
        format!("Pages of {} are suppressed; any other page ends it.", probes.join(", ")),
    ];
    if !service.slos.is_empty() {
        let spent = probity_proto::percent::exact(args.budget.into());
        lines.push(format!("It may spend {spent} of the budget of {}.", service.slos.join(", ")));
    }
    lines.into_iter().map(Line::from).chain(warning_lines(plan)).collect()
}

fn start_request(api: &Api, scenario: &str, dry_run: bool) -> StartGameDayRequest {
    let (namespace, scenario) = (api.namespace.clone(), scenario.to_owned());
    let request_id = request_id();
    StartGameDayRequest { request_id, namespace, scenario, seed: 1, dry_run, ..Default::default() }
}

/// Stores a scenario, and plans it.
async fn prepare(api: &mut Api, scenario: &Value, stored: &mut Vec<String>) -> Result<Plan, Fail> {
    let name = scenario["metadata"]["name"].as_str().unwrap_or_default();
    let path = api.list_path(Kind::Resource(ResourceKind::Scenario));
    let all = api.get::<List<Option<Value>>>(&path).await?.items;
    if let Some(same) = all.iter().find(|other| other.metadata.name == name)
        && same.metadata.annotations.as_ref().is_none_or(|all| all[scenarios::OWN].is_null())
    {
        return Err(Fail::no(format!(
            "a user-defined scenario {name} already exists: rename it first"
        )));
    }
    let request = ApplyRequest {
        request_id: request_id(),
        files: vec![SourceFile { name: format!("scenario {name}"), text: yaml_text(scenario) }],
        default_namespace: api.namespace.clone(),
        ..ApplyRequest::default()
    };
    apply::accepted(&apply::send(api, &request).await?)?;
    stored.push(name.to_owned());
    let request = start_request(api, name, true);
    parse(&plan_of(&api.call(async |mut c| c.start_game_day(request.clone()).await).await?)?)
}

/// Runs a game day to its end.
async fn play(
    api: &mut Api,
    plan: &Plan,
    output: Output,
    interrupts: Interrupts,
) -> Result<(StartGameDayReply, Value), Fail> {
    let mut request = start_request(api, &plan.scenario, false);
    request.needs_confirmed_labels = plan.unconfirmed_labels.is_none();
    let mut reply = api.call(async |mut c| c.start_game_day(request.clone()).await).await?;
    if reply.request != 0 {
        reply.name = approval_request::wait(api, &plan.scenario, reply.request).await?;
    }
    let day = follow(api, &reply.name, output, interrupts).await?;
    Ok((reply, day))
}

fn write(path: &Path, scenario: &Value) -> Result<(), Fail> {
    let text = format!("# Fails if a probe no longer survives a step.\n{}", yaml_text(scenario));
    let written = std::fs::File::create_new(path).and_then(|mut f| f.write_all(text.as_bytes()));
    written.map_err(|e| Fail::no(format!("cannot write {}: {e}", path.display())))?;
    let name = scenario["metadata"]["name"].as_str().unwrap_or_default();
    print_err!("wrote {}: apply it, then `probity gameday run {name}`", path.display());
    Ok(())
}
