//! Runs the subcommands. Each group of commands has its own folder. Most commands that need no
//! coordinator run before the user's context (the connection settings) is loaded, so they work
//! without a context.

mod about;
pub(crate) mod access;
pub(crate) mod alerts;
pub(crate) mod chaos;
pub(crate) mod cluster;
mod name_arguments;
pub(crate) mod probes;
pub(crate) mod resources;
pub(crate) mod servers;
mod shared;
pub(crate) mod slo;
pub(crate) mod up;

use crate::args::{
    AlertCommand, CaCommand, Cli, Command, GameDayCommand, Output, ReceiverCommand, SloCommand,
    TargetsCommand,
};
use crate::client::api::Api;
use crate::client::renewal;
use crate::client::settings::Settings;
use crate::client::trace::CommandTrace;
use crate::{Fail, Outcome};
use access::{ca, ca_issue, ca_revoke, context, token};
use alerts::{alert, annotate, incident, maintenance, on_call, receiver};
use chaos::{approve, drill, fault, gameday, gameday_notes, halt, proxy, shop};
use cluster::{backup, invite, join, members, restore, status, top};
use probes::{add, history, pause, probe, probe_files, trial, uptime, zones};
use resources::{change, delete, describe, edit, get, import, targets};
use servers::{blackbox, operator, runner, server};
use shared::apply;
use up::job::{Goal, Job};

/// Runs the subcommand.
pub(crate) async fn run(cli: Cli, commit: Option<&str>) -> Outcome {
    let global = cli.global;
    check_output(&cli.command, global.output)?;
    let format = global.output.format();
    // Commands that do not contact a coordinator do not need a context.
    let command = match cli.command {
        Command::Up(args) => return up::run(*args).await,
        Command::GameDay(GameDayCommand::Run(args)) if !args.alone.file.is_empty() => {
            return up::run_job(Job::new(Goal::Run, *args, &global)).await;
        }
        Command::GameDay(GameDayCommand::Plan(args)) if !args.alone.file.is_empty() => {
            return up::run_job(Job::new(Goal::Plan, *args, &global)).await;
        }
        Command::Add(args) => return add::run(*args, &global).await,
        Command::Coordinator(args) => return server::coordinator(args).await,
        Command::Prober(args) if args.joined => return join::serve(args).await,
        Command::Prober(args) => return server::prober(args).await,
        Command::Join(args) => return join::run(args).await,
        Command::Backup(args) => return backup::run(args, &global).await,
        Command::Restore(args) => return restore::run(&args, format),
        Command::Operator(args) => return operator::run(args, &global).await,
        Command::Shop(args) => return shop::run(args).await,
        Command::Probe(args) if !args.files.file.is_empty() => {
            return probe_files::run(&args.files, &global).await;
        }
        Command::Probe(args) => {
            return Ok(probe::run(*args, matches!(format, crate::args::Format::Json)).await);
        }
        Command::Explain(args) => return apply::explain(args),
        Command::Fault(command) => return fault::run(command, &global),
        Command::Injector(args) => return fault::injector::run(args, &global),
        Command::Runner(args) => return runner::run(args).await,
        Command::Ca(CaCommand::Init(args)) => return ca::init(args),
        Command::Ca(CaCommand::InitSecret { name, viewer }) => {
            return ca_issue::init_secret(&name, viewer.as_deref()).await;
        }
        Command::Ca(CaCommand::Issue(args)) => return ca_issue::issue(args),
        Command::Ca(CaCommand::Sign(args)) => return ca::sign(args),
        Command::Ca(CaCommand::Enrol(args)) => {
            return ca::enrol_here(&Settings::resolve(&global)?, args).await;
        }
        Command::Context(command) => return context::run(command, &global),
        Command::Blackbox(args) => return blackbox::run(args).await,
        Command::Proxy(args) => return proxy::run(args).await,
        Command::Import(command) => return import::run(command),
        Command::Completions { shell } => return about::print_completions(shell),
        Command::Man { dir } => return about::write_man_pages(&dir),
        Command::Version => return about::print_version(commit, format),
        command => command,
    };
    let settings = Settings::resolve(&global)?;
    renewal::complete_renewal(&settings);
    let mut api = Api::new(&settings)?;
    let trace = CommandTrace::begin(&mut api);
    let outcome = run_on_cluster(&mut api, &settings, command, global.output).await;
    trace.end(&api, &outcome).await;
    renewal::renew_if_due(&settings, api.operator.address()).await;
    outcome
}

/// Refuses the formats of reports for a command that prints none.
fn check_output(command: &Command, output: Output) -> Result<(), Fail> {
    if output == Output::Csv
        && !matches!(
            command,
            Command::Slo(SloCommand::Report { .. }) | Command::Uptime(_) | Command::History(_)
        )
    {
        return Err(Fail::misuse("-o csv is for slo report, uptime and history"));
    }
    let lists_once = matches!(command, Command::Get(args) if !args.watch && !args.export);
    if output == Output::Name && !lists_once {
        return Err(Fail::misuse("-o name is for get, without --watch and --export"));
    }
    if output == Output::Junit && matches!(command, Command::Probe(p) if !p.files.file.is_empty()) {
        return Ok(());
    }
    let has_review = matches!(command, Command::Diff(_))
        || matches!(command, Command::Apply(args) if args.dry_run || args.change.strict);
    if output == Output::Markdown && has_review {
        return Ok(());
    }
    let prints_report = matches!(command, Command::GameDay(command) if command.prints_report());
    if prints_report || ![Output::Junit, Output::Markdown].contains(&output) {
        return Ok(());
    }
    Err(Fail::misuse(
        "-o junit and -o markdown are for gameday report, observe, and run without --detach; \
         -o junit is also for probe -f, and -o markdown for diff and apply --dry-run",
    ))
}

/// Runs the commands that contact the coordinators.
async fn run_on_cluster(
    api: &mut Api,
    settings: &Settings,
    mut command: Command,
    output: Output,
) -> Outcome {
    name_arguments::resolve(api, &mut command).await?;
    let format = output.format();
    match command {
        Command::Apply(args) => change::apply(api, args, output).await,
        Command::Diff(args) => change::diff(api, args, output).await,
        Command::Validate(args) => apply::validate(&settings.namespace, args, format),
        Command::Get(args) if output == Output::Name => get::names(api, args).await,
        Command::Get(args) => get::get(api, args, format).await,
        Command::Describe(args) => describe::describe(api, args, format).await,
        Command::Zones(args) => zones::show(api, args, format).await,
        Command::History(args) => history::show(api, args, output).await,
        Command::Uptime(args) => uptime::show(api, args, output).await,
        Command::Edit(args) => edit::run(api, args, format).await,
        Command::Delete(args) => delete::run(api, args).await,
        Command::Run(args) => trial::run(api, args, format).await,
        Command::Pause(args) => pause::pause(api, args, format).await,
        Command::Resume(args) => pause::resume(api, args, format).await,
        Command::Ack(args) => on_call::ack(api, args, format).await,
        Command::Silence(args) => on_call::silence(api, args, format).await,
        Command::Token(command) => token::run(api, settings, command, format).await,
        Command::Status => status::status(api, format).await,
        Command::Top { words } => top::top(api, words, format).await,
        Command::Events(args) => get::events(api, args, format).await,
        Command::Audit(args) => get::audit(api, args, format).await,
        Command::Incident(command) => incident::run(api, command, format).await,
        Command::Alert(AlertCommand::Explain { name }) => alert::explain(api, &name, format).await,
        Command::Slo(command) => slo::run(api, command, output).await,
        Command::GameDay(command) => run_game_day(api, command, output).await,
        Command::Targets(command) => run_targets(api, command).await,
        Command::Receiver(command) => run_receiver(api, command, output).await,
        Command::Drill(args) => drill::run(api, args, format).await,
        Command::Annotate(args) => annotate::annotate(api, args, format).await,
        Command::Maintenance(command) => maintenance::run(api, command).await,
        Command::Halt(args) => halt::run(api, args, format).await,
        Command::Invite(args) => invite::run(api, settings, args, format).await,
        Command::Cluster(command) => members::run(api, settings, command, format).await,
        Command::Ca(CaCommand::Token(args)) => ca::token(api, settings, args, format).await,
        Command::Ca(CaCommand::Revoke(args)) => ca_revoke::revoke(api, args).await,
        Command::Up(_)
        | Command::Add(_)
        | Command::Coordinator(_)
        | Command::Prober(_)
        | Command::Join(_)
        | Command::Backup(_)
        | Command::Restore(_)
        | Command::Operator(_)
        | Command::Shop(_)
        | Command::Probe(_)
        | Command::Explain(_)
        | Command::Fault(_)
        | Command::Injector(_)
        | Command::Runner(_)
        | Command::Ca(CaCommand::Init(_) | CaCommand::Sign(_) | CaCommand::Enrol(_))
        | Command::Ca(CaCommand::InitSecret { .. } | CaCommand::Issue(_))
        | Command::Context(_)
        | Command::Blackbox(_)
        | Command::Proxy(_)
        | Command::Import(_)
        | Command::Completions { .. }
        | Command::Man { .. }
        | Command::Version => unreachable!("answered above"),
    }
}

async fn run_targets(api: &mut Api, command: TargetsCommand) -> Outcome {
    let TargetsCommand::Accept { probe, yes } = command;
    targets::accept(api, &probe, yes).await
}

async fn run_receiver(api: &mut Api, command: ReceiverCommand, output: Output) -> Outcome {
    let ReceiverCommand::Test { name } = command;
    receiver::test(api, name, output.format()).await
}

async fn run_game_day(api: &mut Api, command: GameDayCommand, output: Output) -> Outcome {
    let format = output.format();
    match command {
        GameDayCommand::Approve(args) => approve::approve(api, args, format).await,
        GameDayCommand::Note { name, text } => gameday_notes::note(api, &name, text).await,
        GameDayCommand::Continue { name, note } => gameday_notes::open_gate(api, &name, note).await,
        GameDayCommand::Plan(args) => gameday::plan(api, *args, format).await,
        GameDayCommand::Run(args) => gameday::run(api, *args, output).await,
        GameDayCommand::Observe(args) => gameday::observe(api, args, output).await,
        GameDayCommand::Explore(args) => gameday::explore::run(api, &args, output).await,
        GameDayCommand::Trend { scenario } => gameday::trend::show(api, &scenario, format).await,
        GameDayCommand::Report { name, html } => gameday::report(api, &name, html, output).await,
        GameDayCommand::Abort { name, reason } => gameday::abort(api, &name, reason).await,
    }
}
