//! Reads the probes of the files, and finds the checks of each.

use futures_util::{StreamExt, stream};
use probity_coordinator::LocalDiscovery;
use probity_proto::lower;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{CheckSpec, ProbeSpec, Resource};
use probity_resources::ParsedResource;

use super::results::{CheckId, Finding};
use crate::Fail;
use crate::args::{Global, ProbeFilesArgs};
use crate::client::settings::Settings;
use crate::cmd::shared::apply::{parser_files, selector};
use crate::cmd::shared::files::read_files;
use crate::cmd::shared::parameters;
use crate::render::output::print_err;

/// Maximum number of sources of targets that are asked at the same time, as in a coordinator.
const SOURCES_MAX: usize = 16;

pub(super) struct Probe {
    /// The name of its checks, without a target.
    id: CheckId,
    spec: ProbeSpec,
}

/// What to do for a check.
pub(super) enum Planned {
    Run(Box<CheckSpec>),
    /// The check cannot run, so its finding is known.
    Known(Finding),
}

/// Returns the selected probes, of which at least one needs no server.
pub(super) fn read_probes(args: &ProbeFilesArgs, global: &Global) -> Result<Vec<Probe>, Fail> {
    let values = parameters::read(&args.set)?;
    let wanted = args.selector.as_deref().map(selector).transpose()?.unwrap_or_default();
    let files = parser_files(&read_files(&args.file)?);
    let namespace = Settings::resolve(global)?.namespace;
    let mut parsed = probity_resources::parse_with(&files, &namespace, &values);
    parsed.warnings.iter().for_each(|warning| print_err!("warning: {warning}"));
    let probes = parsed
        .resources
        .iter()
        .filter(|one| one.resource.kind == probity_proto::ResourceKind::Probe);
    parsed.problems.extend(probes.flat_map(ParsedResource::problems_if_new));
    if !parsed.problems.is_empty() {
        let lines: Vec<String> = parsed.problems.iter().map(ToString::to_string).collect();
        let lines = lines.join("\n");
        return Err(Fail::misuse(format!("the files are invalid; nothing was run\n{lines}")));
    }
    parameters::check_used(&values, &parsed.parameters)?;
    let mut probes = Vec::new();
    for ParsedResource { resource, file, .. } in parsed.resources {
        if let Resource { namespace, name, labels, spec: Some(Spec::Probe(spec)), .. } = resource
            && wanted.iter().all(|(key, value)| labels.get(key) == Some(value))
        {
            let id = CheckId { file, namespace, probe: name, target: String::new() };
            probes.push(Probe { id, spec });
        }
    }
    if probes.iter().all(|probe| explain_skip(&probe.spec).is_some()) {
        let mut message = "nothing to run: the files have no Probe".to_owned();
        message.extend(args.selector.iter().map(|labels| format!(" with the labels {labels}")));
        message.extend(probes.first().map(|_| ", except push checks and meshes"));
        return Err(Fail::misuse(message));
    }
    Ok(probes)
}

fn explain_skip(spec: &ProbeSpec) -> Option<&'static str> {
    if lower::push(spec.kind.as_ref()).is_some() {
        return Some("a push check waits for a job, so it needs a server");
    }
    probity_proto::mesh::is_mesh(spec).then_some("a mesh pings its probers, so it needs a server")
}

/// Returns at least one entry for each probe.
pub(super) async fn plan(probes: &[Probe], args: &ProbeFilesArgs) -> Vec<(CheckId, Planned)> {
    let discovery = LocalDiscovery::new(args.secrets_dir.clone(), args.targets_dir.clone());
    let plans = stream::iter(probes).map(|probe| plan_probe(probe, &discovery));
    plans.buffered(SOURCES_MAX).concat().await
}

async fn plan_probe(
    Probe { id, spec }: &Probe,
    discovery: &LocalDiscovery,
) -> Vec<(CheckId, Planned)> {
    if let Some(why) = explain_skip(spec) {
        return vec![(id.clone(), Planned::Known(Finding::Skipped(why)))];
    }
    let not_run = |why: String| (id.clone(), Planned::Known(Finding::NotRun(why)));
    let found = match spec.discovery {
        Some(_) => discovery.targets(&id.namespace, spec).await,
        None => Ok((spec.targets.clone(), String::new())),
    };
    let (targets, left_out) = match found {
        Ok(found) => found,
        Err(error) => return vec![not_run(format!("cannot discover the targets: {error}"))],
    };
    let mut checks = Vec::new();
    for target in targets {
        let planned = match lower::check_spec(spec, &target) {
            Ok(check) => Planned::Run(Box::new(check)),
            Err(error) => Planned::Known(Finding::NotRun(error.to_string())),
        };
        checks.push((CheckId { target: target.key, ..id.clone() }, planned));
    }
    if !left_out.is_empty() {
        checks.push(not_run(format!("some discovered targets are unusable: {left_out}")));
    } else if checks.is_empty() {
        checks.push(not_run("the probe has no targets".to_owned()));
    }
    checks
}
