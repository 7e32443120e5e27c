//! The command `fault`: injects faults into this host without a cluster, lists and undoes them, and
//! shows what the host supports.

mod control_path;
pub(crate) mod injector;
mod planning;
mod run;
mod watch;

use std::path::Path;
use std::process::ExitCode;

use probity_host_faults::{HostFiles, Record, State, run_worker, supported, try_pods};
use probity_scenario::undo_word;
use serde_json::json;

use self::planning::{look, make_plan, plan_json, plan_lines};
use crate::args::{FaultCommand, Format, Global};
use crate::render::cells::{seconds, yes_no};
use crate::render::output::{Line, Table, print_out, print_result};
use crate::{Fail, Outcome, exit};

/// Runs the subcommand.
pub(crate) fn run(command: FaultCommand, global: &Global) -> Outcome {
    let format = global.output.format();
    match command {
        FaultCommand::Run(args) => {
            let (plan, place) = make_plan(&args, global)?;
            run::run(&plan, &place, &args, format)
        }
        FaultCommand::Plan(args) => {
            let (plan, _) = make_plan(&args, global)?;
            print_result(format, &plan_json(&plan), || plan_lines(&plan));
            Ok(ExitCode::SUCCESS)
        }
        FaultCommand::List { records } => list(&read_records(&records.directory)?, format),
        FaultCommand::Undo { id, records, .. } => undo(id.as_deref(), &records.directory),
        FaultCommand::Doctor { files } => doctor(&files.files(), format),
        FaultCommand::Worker => Ok(run_worker()),
    }
}

fn read_records(directory: &Path) -> Result<Vec<Record>, Fail> {
    let reason = |e| format!("cannot read the records in {}: {e}", directory.display());
    Record::all(directory).map_err(|e| Fail::no(reason(e)))
}

fn list(records: &[Record], format: Format) -> Outcome {
    let mut items = Vec::new();
    let mut table = Table::new(&["ID", "STATE", "ENDS IN", "FAULT"]);
    for record in records {
        let state =
            record.state().map_err(|e| Fail::no(format!("cannot inspect the host: {e}")))?;
        let state = match state {
            State::Active => "active",
            State::LeftOver => "left over",
            State::Gone => "gone",
        };
        items.push(json!({
            "id": record.id,
            "kind": record.kind,
            "text": record.text,
            "gameDayFault": Some(&record.label).filter(|label| !label.is_empty()),
            "state": state,
            "endsInSeconds": record.left().as_secs_f64(),
        }));
        let left = seconds(record.left().as_secs_f64().ceil());
        table.row([record.id.clone(), state.to_owned(), left, record.text.clone()]);
    }
    print_result(format, &json!({"items": items}), || {
        if items.is_empty() {
            return vec![Line::from("no faults on this host")];
        }
        table.lines()
    });
    Ok(ExitCode::SUCCESS)
}

fn undo(id: Option<&str>, directory: &Path) -> Outcome {
    let mut records = read_records(directory)?;
    if let Some(id) = id {
        records.retain(|record| record.id == id);
        if records.is_empty() {
            return Err(Fail::no(format!(
                "this host has no fault {id:?}: `probity fault list` shows all"
            )));
        }
    }
    if records.is_empty() {
        print_out!("no faults on this host");
    }
    let mut failed = Vec::new();
    for record in records {
        match record.undo(directory) {
            Ok(()) => print_out!("{}  undone, verified: nothing is left behind", record.id),
            Err(error) => failed.push(format!("cannot undo {}: {error}", record.id)),
        }
    }
    if failed.is_empty() { Ok(ExitCode::SUCCESS) } else { Err(Fail::no(failed.join("\n"))) }
}

fn doctor(files: &HostFiles, format: Format) -> Outcome {
    if !look()?.is_root {
        return Err(Fail::no("only root can try faults: run `sudo probity fault doctor`"));
    }
    let found = supported(files);
    let pods = try_pods(files);
    let (Ok(detail) | Err(detail)) = &pods;
    let pods_json = json!({"supported": pods.is_ok(), "detail": detail});
    let mut items = Vec::new();
    let mut table = Table::new(&["FAULT", "SUPPORTED", "UNDO", "BY"]);
    for support in &found {
        let (is_supported, detail) = match &support.mechanism {
            Ok(mechanism) => (true, *mechanism),
            Err(reason) => (false, reason.as_str()),
        };
        let (kind, undo) = (support.kind.name, undo_word(support.kind.undo));
        items.push(json!({
            "kind": kind,
            "supported": is_supported,
            "undo": undo,
            "detail": detail,
            "text": support.kind.text,
        }));
        table.row([kind, &yes_no(is_supported), undo, detail].map(str::to_owned));
    }
    table.row(["in pods", &yes_no(pods.is_ok()), "-", detail].map(str::to_owned));
    print_result(format, &json!({"items": items, "pods": pods_json}), || table.lines());
    let all = found.iter().all(|support| support.mechanism.is_ok());
    Ok(if all { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}
