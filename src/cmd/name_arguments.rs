//! Resolves the names of the commands that take objects of one kind, before such a command runs.
//! So `slo budget shop/web` arrives as the name `web`, with `shop` as the current namespace.

use probity_proto::ResourceKind;

use crate::Fail;
use crate::args::{
    AlertCommand, AnnotateArgs, AuditArgs, ClusterCommand, Command, EventsArgs, GameDayCommand,
    MaintenanceCommand, ReceiverCommand, SloCommand, SloExportCommand, TargetsCommand,
};
use crate::client::api::Api;
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::client::names::{Name, Query};
use crate::render::output::print_err;

const SCENARIO: Kind = Kind::Resource(ResourceKind::Scenario);

/// The kind that a command takes, and its arguments that are names.
type Arguments<'a> = (Kind, Vec<&'a mut String>);

pub(super) async fn resolve(api: &mut Api, command: &mut Command) -> Result<(), Fail> {
    if let Some(subject) = subject_of(command) {
        return resolve_subject(api, subject).await;
    }
    if let Command::Drill(args) = command
        && args.names.len() > 1
        && Kind::parse(&args.names[0]).ok() == Some(Kind::PROBE)
        && lookup::try_find(api, &Query::new(&args.names[0], &[Kind::PROBE])).await?.is_none()
    {
        args.names.remove(0);
    }
    if let Some((kinds, text)) = selector_of(command) {
        let query = Query::new(text, &kinds);
        if !query.is_bare()
            && let Some(name) = lookup::try_find(api, &query).await?
        {
            *text = name.with_target();
        }
        return Ok(());
    }
    let Some((kind, texts)) = names_of(command) else { return Ok(()) };
    let mut names: Vec<Name> = Vec::new();
    for text in texts {
        let name = lookup::resolve(api, &Query::new(text, &[kind])).await?.whole()?;
        if let Some(other) = names.iter().find(|other| other.namespace != name.namespace) {
            return Err(Fail::misuse(format!("expected one namespace, not {other} and {name}")));
        }
        text.clone_from(&name.name);
        names.push(name);
    }
    if let Some(name) = names.first() {
        lookup::enter(api, name);
    }
    Ok(())
}

/// Completes the value of `--for` to `KIND/NAME`. Its object may be deleted, or not exist yet.
async fn resolve_subject(api: &mut Api, subject: &mut String) -> Result<(), Fail> {
    // Records also have kinds that the read API lacks, such as `Certificate`.
    let is_kind = |word: &str| Kind::parse(word).is_ok() || word.starts_with(char::is_uppercase);
    if subject.is_empty() || subject.split_once('/').is_some_and(|(word, _)| is_kind(word)) {
        return Ok(());
    }
    let query = Query::new(subject, &Vec::from_iter(Kind::all()));
    if let Some(name) = lookup::try_find(api, &query).await? {
        *subject = format!("{}/{}", name.kind.singular(), name.name);
    } else if query.is_bare() {
        let example = format!("probe/{subject}");
        print_err!("note: {subject:?} does not name one current object; add a kind: {example}");
    }
    Ok(())
}

fn subject_of(command: &mut Command) -> Option<&mut String> {
    if let Command::Events(EventsArgs { subject, .. })
    | Command::Audit(AuditArgs { subject, .. })
    | Command::Annotate(AnnotateArgs { subject, .. }) = command
    {
        return subject.as_mut();
    }
    None
}

/// An argument that the command interprets itself, unless it is the name of an object.
fn selector_of(command: &mut Command) -> Option<(Vec<Kind>, &mut String)> {
    if let Command::Maintenance(MaintenanceCommand::Start(args)) = command {
        return Some((vec![Kind::PROBE, Kind::SLO], &mut args.selector));
    }
    if let Command::Alert(AlertCommand::Explain { name }) = command {
        return Some((vec![Kind::Alert], name));
    }
    None
}

fn names_of(command: &mut Command) -> Option<Arguments<'_>> {
    if let Command::Slo(command) = command {
        Some((Kind::SLO, slos_of(command)))
    } else if let Command::GameDay(command) = command {
        names_of_game_day(command)
    } else if let Command::Drill(args) = command {
        Some((Kind::PROBE, args.names.iter_mut().collect()))
    } else if let Command::Targets(TargetsCommand::Accept { probe, .. }) = command {
        Some((Kind::PROBE, vec![probe]))
    } else if let Command::Receiver(ReceiverCommand::Test { name }) = command {
        Some((Kind::Resource(ResourceKind::Receiver), vec![name]))
    } else if let Command::Maintenance(MaintenanceCommand::End { name: Some(name) }) = command {
        Some((Kind::MAINTENANCE, vec![name]))
    } else if let Command::Cluster(
        ClusterCommand::Replace { member, .. }
        | ClusterCommand::Remove { member }
        | ClusterCommand::Transfer { member: Some(member) },
    ) = command
    {
        Some((Kind::Member, vec![member]))
    } else {
        None
    }
}

fn slos_of(command: &mut SloCommand) -> Vec<&mut String> {
    match command {
        SloCommand::Explain { name }
        | SloCommand::Budget { name, .. }
        | SloCommand::Sensitivity { name }
        | SloCommand::Verify { name } => vec![name],
        SloCommand::Report { name, .. } => name.iter_mut().collect(),
        SloCommand::Export(SloExportCommand::Prometheus { names, .. }) => {
            names.iter_mut().collect()
        }
    }
}

fn names_of_game_day(command: &mut GameDayCommand) -> Option<Arguments<'_>> {
    Some(match command {
        GameDayCommand::Plan(args) | GameDayCommand::Run(args) => {
            (SCENARIO, args.scenario.iter_mut().collect())
        }
        GameDayCommand::Approve(args) => (SCENARIO, vec![&mut args.scenario]),
        GameDayCommand::Trend { scenario } => (SCENARIO, vec![scenario]),
        GameDayCommand::Observe(args) => (Kind::PROBE, args.probes.iter_mut().collect()),
        GameDayCommand::Report { name, .. }
        | GameDayCommand::Note { name, .. }
        | GameDayCommand::Continue { name, .. }
        | GameDayCommand::Abort { name, .. } => (Kind::GameDay, vec![name]),
        GameDayCommand::Explore(_) => return None,
    })
}
