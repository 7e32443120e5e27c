//! Sends resources and prints the reply. Also the commands `validate` and `explain`,
//! which documents the fields of resources.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use probity_coordinator::{config as coordinator, maintenance};
use probity_prober::config as prober;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{Resource, ResourceKey};
use probity_rpc::v1::{ApplyReply, ApplyRequest, SourceFile};
use serde_json::json;

use super::files::read_files;
use crate::args::{ExplainArgs, Format, ValidateArgs};
use crate::client::api::Api;
use crate::render::output::{
    Line, paint, print_err, print_json, print_lines, print_out, print_text,
};
use crate::{Fail, Outcome, exit};

/// Parses a label selector: `key=value,key2=value2`.
pub(crate) fn selector(text: &str) -> Result<BTreeMap<String, String>, Fail> {
    text.split(',')
        .map(|pair| match pair.split_once('=') {
            Some((key, value)) if !key.is_empty() && !key.ends_with('!') => {
                Ok((key.to_owned(), value.to_owned()))
            }
            _ => Err(Fail::misuse(format!("invalid label {pair:?}: expected key=value"))),
        })
        .collect()
}

pub(crate) async fn send(api: &mut Api, request: &ApplyRequest) -> Result<ApplyReply, Fail> {
    api.call(async |mut c| c.apply(request.clone()).await).await
}

/// Checks files without a cluster. Prints all problems, and fails if there are any.
pub(crate) fn check_shape(files: &[SourceFile]) -> Result<(), Fail> {
    check_shape_with(files, &BTreeMap::new())
}

/// Like [`check_shape`], with the values of `--set`.
pub(crate) fn check_shape_with(
    files: &[SourceFile],
    values: &BTreeMap<String, String>,
) -> Result<(), Fail> {
    let mut parsed = probity_resources::parse_to_store(&parser_files(files), "default", values);
    let used = std::mem::take(&mut parsed.parameters);
    report_problems(parsed)?;
    super::parameters::check_used(values, &used)
}

/// Like [`check_shape_with`], but parameters may lack values. Returns the resources.
pub(crate) fn read_names(
    files: &[SourceFile],
    values: &BTreeMap<String, String>,
) -> Result<Vec<probity_resources::ParsedResource>, Fail> {
    let parsed = probity_resources::parse_names(&parser_files(files), "default", values);
    let resources = parsed.resources.clone();
    report_problems(parsed)?;
    Ok(resources)
}

fn report_problems(parsed: probity_resources::Parsed) -> Result<(), Fail> {
    let problems = check_parsed(parsed).problems;
    for problem in &problems {
        print_err!("{problem}");
    }
    match problems.len() {
        0 => Ok(()),
        n => Err(Fail::no(problem_count(n))),
    }
}

/// The files in the form that the parser takes.
pub(crate) fn parser_files(files: &[SourceFile]) -> Vec<probity_resources::SourceFile> {
    files
        .iter()
        .map(|f| probity_resources::SourceFile { name: f.name.clone(), text: f.text.clone() })
        .collect()
}

/// What the CLI finds when it validates resource files locally, without asking a cluster.
struct Shape {
    /// The number of resources.
    count: usize,
    /// The problems within single resources. References between resources are not checked.
    problems: Vec<probity_resources::Problem>,
    /// The problems that a cluster rejects only in a new or changed resource.
    unusable: Vec<probity_resources::Problem>,
    /// One line of text per maintenance in the files. Each line describes the current or next
    /// maintenance window, or says that the window has ended. Warnings follow.
    notes: Vec<String>,
}

fn check_parsed(mut parsed: probity_resources::Parsed) -> Shape {
    let now = jiff::Timestamp::now();
    maintenance::resolve_all(&mut parsed, now);
    probity_coordinator::schedules::check_all(&mut parsed, now);
    probity_coordinator::push::resolve_all(&mut parsed, now);
    probity_coordinator::route_hours::check_time_zones(&mut parsed);
    probity_coordinator::status_page::check_time_zones(&mut parsed);
    probity_coordinator::calendars::check_time_zones(&mut parsed);
    probity_coordinator::receiver_zones::check_time_zones(&mut parsed);
    let note = |parsed: &probity_resources::ParsedResource| match &parsed.resource.spec {
        Some(Spec::Maintenance(spec)) => {
            let window = maintenance::describe(spec, now);
            Some(format!("maintenance {}: {window}", parsed.resource.name))
        }
        _ => None,
    };
    let warnings = probity_resources::Problem::fold_warnings(&parsed.warnings);
    let notes = parsed.resources.iter().filter_map(note).chain(warnings).collect();
    let mut problems = parsed.problems;
    for resource in &parsed.resources {
        if let Some(Spec::Scenario(spec)) = &resource.resource.spec {
            problems.extend(
                probity_scenario::validate(spec)
                    .into_iter()
                    .map(|p| resource.problem(&p.path, p.message, p.hint)),
            );
        }
    }
    let unusable = parsed.resources.iter().flat_map(|r| r.problems_if_new()).collect();
    let count = parsed.resources.len() + parsed.experiments.unwrap_or(0);
    Shape { count, problems, unusable, notes }
}

/// Prints all problems of a reply, and fails if there are any.
pub(crate) fn accepted(reply: &ApplyReply) -> Result<(), Fail> {
    if reply.problems.is_empty() {
        return Ok(());
    }
    problem_lines(reply).for_each(|line| print_err!("{line}"));
    let count = problem_count(reply.problems.len());
    Err(Fail::no(format!("{count}; nothing was changed")))
}

/// Each problem of a reply, with its place, field and hint.
pub(crate) fn problem_lines(reply: &ApplyReply) -> impl Iterator<Item = String> {
    reply.problems.iter().map(|p| {
        let hint = if p.hint.is_empty() { String::new() } else { format!(" ({})", p.hint) };
        let path = if p.path.is_empty() { String::new() } else { format!("{}: ", p.path) };
        format!("{}:{}:{}: {path}{}{hint}", p.file, p.line, p.column, p.message)
    })
}

fn problem_count(count: usize) -> String {
    if count == 1 { "1 problem".to_owned() } else { format!("{count} problems") }
}

/// Prints the changes of an apply, or all problems.
pub(crate) fn report(reply: &ApplyReply, format: Format, dry_run: bool) -> Outcome {
    let refused = !reply.problems.is_empty();
    if format == Format::Json {
        let items: Vec<_> = reply
            .changes
            .iter()
            .map(|c| {
                let key = c.key.clone().unwrap_or_default();
                json!({
                    "kind": key.kind,
                    "namespace": key.namespace,
                    "name": key.name,
                    "action": c.action,
                    "generation": c.generation,
                    "diff": c.diff,
                })
            })
            .collect();
        let problems: Vec<_> = reply
            .problems
            .iter()
            .map(|p| {
                json!({
                    "file": p.file,
                    "line": p.line,
                    "column": p.column,
                    "path": p.path,
                    "message": p.message,
                    "hint": p.hint,
                })
            })
            .collect();
        let mut all =
            json!({"items": items, "problems": problems, "notes": reply.notes, "dryRun": dry_run});
        if let Ok(review) = serde_json::from_str(&reply.review_json) {
            all["review"] = review;
        }
        print_json(&all);
        return Ok(if refused { ExitCode::from(exit::NO) } else { ExitCode::SUCCESS });
    }
    accepted(reply)?;
    let suffix = if dry_run { " (dry run)" } else { "" };
    for change in &reply.changes {
        let key = change.key.clone().unwrap_or_default();
        let what = format!("{}/{} ", key.kind.to_ascii_lowercase(), key.name);
        print_lines(&[Line::from(what).then(paint(&change.action)).then(suffix)]);
    }
    print_notes(reply);
    Ok(ExitCode::SUCCESS)
}

/// Prints the notes on an accepted change, for example that an alert cannot notify any receiver.
pub(crate) fn print_notes(reply: &ApplyReply) {
    for note in &reply.notes {
        print_out!("  {note}");
    }
}

pub(crate) fn validate(namespace: &str, args: ValidateArgs, format: Format) -> Outcome {
    let files = parser_files(&read_files(&args.files.file)?);
    let trusted = args.trusted_namespaces.into_iter().collect();
    let values = super::parameters::read(&args.set)?;
    let parsed = probity_resources::parse_any(&files, namespace, &values, trusted);
    if parsed.experiments.is_some() && !values.is_empty() {
        return Err(Fail::misuse("the operator has no --set: write the values into the manifests"));
    }
    if parsed.problems.is_empty() {
        super::parameters::check_used(&values, &parsed.parameters)?;
    }
    let next = match parsed.experiments {
        Some(_) => "the operator",
        None => "`probity apply --dry-run`",
    };
    let Shape { count, mut problems, unusable, notes } = check_parsed(parsed);
    problems.extend(unusable);
    if format == Format::Json {
        let list: Vec<_> = problems
            .iter()
            .map(|p| {
                json!({
                    "file": p.file,
                    "line": p.line,
                    "column": p.column,
                    "path": p.path,
                    "message": p.message,
                    "hint": p.hint,
                })
            })
            .collect();
        print_json(&json!({"resources": count, "problems": list, "notes": notes}));
    } else {
        for problem in &problems {
            print_err!("{problem}");
        }
    }
    match problems.len() {
        0 if format == Format::Json => Ok(ExitCode::SUCCESS),
        0 => {
            let valid = if count == 1 {
                "1 resource is valid".to_owned()
            } else {
                format!("{count} resources are valid")
            };
            print_out!("{valid}; {next} also checks their references");
            notes.iter().for_each(|note| print_out!("  {note}"));
            Ok(ExitCode::SUCCESS)
        }
        n => Err(Fail::no(problem_count(n))),
    }
}

/// Warns of resources that name another namespace than the chosen one. Returns whether any does.
pub(crate) fn warn_of_other_namespaces(api: &Api, parsed: &probity_resources::Parsed) -> bool {
    let chosen = &api.namespace;
    let mut others: BTreeMap<&String, Vec<_>> = BTreeMap::new();
    if api.namespace_given || chosen != "default" {
        for one in parsed.resources.iter().filter(|one| one.resource.namespace != *chosen) {
            others.entry(&one.resource.namespace).or_default().push(one);
        }
    }
    for (namespace, all) in &others {
        let Resource { kind, name, .. } = &all[0].resource;
        let more =
            if all.len() > 1 { format!(" and {} more", all.len() - 1) } else { String::new() };
        let message = format!("the namespace of {kind} {name}{more} is {namespace}, not {chosen}");
        let hint = "a file's namespace wins: remove it, as `probity get --export` does";
        print_err!("warning: {}", all[0].problem("metadata.namespace", message, hint));
    }
    !others.is_empty()
}

/// The keys of all resources in the files.
pub(crate) fn keys_of_files(paths: &[PathBuf], api: &Api) -> Result<Vec<ResourceKey>, Fail> {
    let files = parser_files(&read_files(paths)?);
    let parsed = probity_resources::parse_names(&files, &api.namespace, &BTreeMap::new());
    warn_of_other_namespaces(api, &parsed);
    if !parsed.problems.is_empty() {
        parsed.problems.iter().for_each(|problem| print_err!("{problem}"));
        let count = problem_count(parsed.problems.len());
        return Err(Fail::no(format!("{count}; nothing was deleted")));
    }
    let key = |resource: Resource| ResourceKey {
        kind: resource.kind,
        namespace: resource.namespace,
        name: resource.name,
    };
    let keys: Vec<_> = parsed.resources.into_iter().map(|parsed| key(parsed.resource)).collect();
    if keys.is_empty() {
        return Err(Fail::misuse("the files contain no resources"));
    }
    Ok(keys)
}

pub(crate) fn explain(args: ExplainArgs) -> Outcome {
    if args.schema {
        print_json(&probity_resources::json_schema());
        return Ok(ExitCode::SUCCESS);
    }
    let path = args.path.unwrap_or_default();
    // For a whole configuration file, an example is printed before the documentation.
    for (file, example, rows) in [
        ("coordinator", coordinator::EXAMPLE, coordinator::docs()),
        ("prober", prober::EXAMPLE, prober::docs()),
        ("runner", probity_runner::EXAMPLE, probity_runner::docs()),
        ("injector", probity_host_faults::EXAMPLE, probity_host_faults::docs()),
    ] {
        let Some(doc) = probity_resources::explain_in(&rows, &path) else { continue };
        let example =
            if path == file { format!("# {file}.yaml\n{example}\n") } else { String::new() };
        print_text(&format!("{example}{doc}"));
        return Ok(ExitCode::SUCCESS);
    }
    match probity_resources::explain(&path) {
        Some(doc) => {
            print_text(&doc.to_string());
            Ok(ExitCode::SUCCESS)
        }
        None => Err(Fail::no(format!(
            "no field {path:?} (try `probity explain probe` or `probity explain prober`)"
        ))),
    }
}
