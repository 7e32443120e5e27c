//! Turns command-line arguments into a plan for a fault. Also decides which process injects the
//! fault: a child of this process, or the injector.

use std::io;
use std::path::{Path, PathBuf};

use probity_host_faults::{
    Host, Plan, Record, RemoteFault, Running, SOCKET, Supervisor, Wish, in_network_of,
    join_problems,
};
use probity_proto::units::parse_duration;
use probity_proto::v1::UndoClass;
use probity_scenario::host::{Fault, Problem, kind};
use probity_scenario::undo_word;
use serde_json::{Value, json};

use super::{control_path, watch};
use crate::Fail;
use crate::args::{FaultRunArgs, Global};
use crate::render::cells::seconds;
use crate::render::output::Line;

/// Which process injects a fault.
pub(super) enum Place {
    /// A child of this process.
    Worker,
    /// The injector at this socket. The `Wish` (the requested fault) is sent to the injector twice:
    /// first to plan the fault, and then to inject it.
    Injector(PathBuf, Box<Wish>),
}

impl Place {
    /// Chooses which process injects the fault. The undo class `supervised` requires the injector.
    fn choose(args: &FaultRunArgs, host: &Host, wish: &Wish) -> Result<Place, Problem> {
        let needs_injector =
            kind(&wish.kind).is_some_and(|kind| kind.undo == UndoClass::Supervised);
        let usual = Path::new(SOCKET);
        let socket = match &args.injector {
            Some(socket) => socket.clone(),
            None if needs_injector && !usual.exists() => {
                let message = format!(
                    "{} needs the injector, which undoes it even if this command is killed: start \
                     `sudo probity injector --config injector.yaml`",
                    wish.kind
                );
                return Err(Problem { parameter: String::new(), message });
            }
            None if needs_injector || !host.is_root && usual.exists() => usual.to_owned(),
            None => return Ok(Place::Worker),
        };
        Ok(Place::Injector(socket, Box::new(wish.clone())))
    }

    fn plan(&self, wish: &Wish, host: &Host, records: &Path) -> Result<Plan, Vec<Problem>> {
        match self {
            Place::Worker => {
                let plan = Plan::make(wish, host)?;
                Record::check_conflicts(&plan, records)
                    .map_err(|conflict| vec![Problem::new("", conflict.to_string())])?;
                plan.check_support().map_err(|problem| vec![problem])
            }
            Place::Injector(socket, wish) => Ok(RemoteFault::plan(socket, wish)?.plan.clone()),
        }
    }

    pub(super) fn inject(&self, plan: &Plan, records: &Path) -> io::Result<Box<dyn Running>> {
        match self {
            Place::Worker => Ok(Box::new(Supervisor::for_command(records)?.inject(plan)?)),
            Place::Injector(socket, wish) => {
                let mut fault = RemoteFault::plan(socket, wish)
                    .map_err(|problems| io::Error::other(join_problems(&problems)))?;
                fault.inject()?;
                Ok(Box::new(fault))
            }
        }
    }
}

/// Plans the fault that `args` describes, and tests the plan without disturbing the host. The
/// returned `Place` says which process will inject the fault. An error lists all problems at once.
pub(super) fn make_plan(args: &FaultRunArgs, global: &Global) -> Result<(Plan, Place), Fail> {
    let mut problems: Vec<String> = Vec::new();
    let length_us = parse_duration(&args.length).unwrap_or_else(|message| {
        problems.push(format!("--for: {message}"));
        1_000_000
    });
    if let Some(target) = &args.watch
        && let Err(message) = watch::parse(target)
    {
        problems.push(format!("--watch: {message}"));
    }
    let mut wish = Wish {
        kind: args.kind.clone(),
        parameters: args.parameters.given(),
        length_us,
        undo: undo_class(&args.undo),
        files: args.files.files(),
        ..Wish::default()
    };
    control_path::add_to(&mut wish, &global.server);
    let host = look()?;
    let planned = Place::choose(args, &host, &wish)
        .map_err(|problem| vec![problem])
        .and_then(|place| Ok((place.plan(&wish, &host, &args.records.directory)?, place)));
    match planned {
        Ok(planned) if problems.is_empty() => Ok(planned),
        found => {
            problems.extend(found.err().iter().flatten().map(Problem::to_string));
            let refused = format!("{} was rejected, and nothing was changed", args.kind);
            Err(Fail::misuse(format!("{refused}\n  {}", problems.join("\n  "))))
        }
    }
}

pub(super) fn look() -> Result<Host, Fail> {
    Host::look().map_err(|error| Fail::no(format!("cannot inspect this host: {error}")))
}

/// The undo class with this name. Clap has already checked that the name is valid.
fn undo_class(word: &str) -> UndoClass {
    let classes = [UndoClass::Automatic, UndoClass::Supervised, UndoClass::Permanent];
    classes.into_iter().find(|class| undo_word(*class) == word).unwrap_or_default()
}

/// Returns a human-readable description of what an undo class guarantees.
fn promise(undo: UndoClass) -> &'static str {
    match undo {
        UndoClass::Automatic => "the kernel ends it even if every Probity process is killed",
        UndoClass::Supervised => "Probity ends it; if Probity is killed, at its next start",
        UndoClass::Permanent => "it cannot be undone",
        UndoClass::Unspecified => "unknown",
    }
}

pub(super) fn plan_lines(plan: &Plan) -> Vec<Line> {
    let length = seconds(plan.length_us as f64 / 1e6);
    let mut lines = vec![
        format!("plan      {}", plan.text()).into(),
        format!("length    {length}, by {}", plan.mechanism()).into(),
        format!("undo      {}: {}", undo_word(plan.undo()), promise(plan.undo())).into(),
    ];
    lines.extend(own_port_note(plan).map(Line::from));
    if plan.has_pod_labels {
        lines.push(
            "note      the pod had these labels at its start, and may have others now".into(),
        );
    }
    lines
}

/// A note for a person who names a server of this host in `--to`, which spares remote clients.
fn own_port_note(plan: &Plan) -> Option<String> {
    let Fault::Network { traffic, .. } = &plan.fault else { return None };
    let own = in_network_of(plan.container.as_ref(), Host::look).ok()?.addresses;
    let mut peers = traffic.peers.iter().filter(|peer| !peer.address.is_loopback());
    let peer = peers.find(|peer| own.contains(&peer.address))?;
    Some(format!(
        "note      {peer} is this host, so other hosts' connections to it are not affected: a \
         network.* fault with --port {} affects them",
        peer.port?
    ))
}

pub(super) fn plan_json(plan: &Plan) -> Value {
    json!({
        "kind": plan.kind,
        "text": plan.text(),
        "forSeconds": plan.length_us as f64 / 1e6,
        "mechanism": plan.mechanism(),
        "undo": undo_word(plan.undo()),
    })
}
