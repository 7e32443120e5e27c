//! Starts, follows and aborts the drills of a Drill. The result is that of `probity drill`.

use probity_api::{Drill, DrillFix, DrillOutcome, DrilledMode, Metadata, Object, drill_caveats};
use probity_rpc::client::{Operator, request_id};
use probity_rpc::v1::{AbortDrillRequest, StartDrillRequest};
use tonic::Status;

use super::progress::{Case, Phase, Progress, first_lines};
use crate::coordinators::read_pages;
use crate::model::TEST;

/// `options` has the fields of the object's `spec`.
pub(super) async fn advance(
    client: &mut Operator,
    case: &mut Case<'_>,
    options: StartDrillRequest,
) -> Result<(), Status> {
    let Some(number) = case.progress.number else { return start(client, case, options).await };
    let namespace = case.namespace.to_owned();
    let mut drills: Vec<Object<Drill>> =
        read_pages(client, &format!("drills?namespace={namespace}")).await?;
    drills.retain(|drill| drill.status.number == number);
    show(case.progress, &drills);
    if let (Some(reason), Phase::Aborted) = (&case.abort, case.progress.phase) {
        case.progress.enter(Phase::Aborted, reason);
    }
    if case.abort.is_some() && !case.progress.phase.is_final() {
        let request =
            AbortDrillRequest { request_id: request_id(), namespace, probes: Vec::new(), number };
        client.call(async |mut c| c.abort_drill(request.clone()).await).await?;
    }
    Ok(())
}

async fn start(
    client: &mut Operator,
    case: &mut Case<'_>,
    options: StartDrillRequest,
) -> Result<(), Status> {
    let (request_id, namespace) = (case.uid.to_owned(), case.namespace.to_owned());
    let request =
        StartDrillRequest { request_id, namespace, owner: case.owner.to_owned(), ..options };
    if case.progress.probes.is_none() {
        let dry = StartDrillRequest { dry_run: true, ..request.clone() };
        let reply = client.read(async |mut c| c.start_drill(dry.clone()).await).await?;
        case.progress.probes = Some(reply.probes.len());
    }
    let reply = client.call(async |mut c| c.start_drill(request.clone()).await).await?;
    case.progress.number = Some(reply.number);
    case.progress.enter(Phase::Running, "the drill has started");
    Ok(())
}

fn show(progress: &mut Progress, drills: &[Object<Drill>]) {
    let results: Vec<Phase> = drills.iter().flat_map(|d| &d.status.result).map(Phase::of).collect();
    if results.len() < drills.len() {
        let message = format!("{} of {} probes are drilled", results.len(), drills.len());
        return progress.enter(Phase::Running, message);
    }
    let mut modes = Vec::new();
    for Object { metadata, status, .. } in drills {
        let shown = status.modes.iter().filter(|mode| mode.outcome != DrillOutcome::NotShown);
        modes.extend(shown.map(|mode| (metadata, mode)));
    }
    modes.sort_by_key(|(_, mode)| mode.outcome != DrillOutcome::Gap);
    progress.report = first_lines(modes.iter().map(|(probe, mode)| describe(probe, mode)));
    if Some(drills.len()) < progress.probes {
        let message = "results are missing: a probe was deleted, or drilled again";
        return progress.enter(Phase::Inconclusive, message);
    }
    let paged = modes.iter().filter(|(_, mode)| mode.outcome == DrillOutcome::Paged).count();
    let statuses = drills.iter().map(|drill| &drill.status);
    let caveats = drill_caveats(statuses, "deliver: marked").join(" ");
    let summary = format!("{paged} of {} failures would page. {caveats}", modes.len());
    let reason = drills.iter().find_map(|drill| drill.status.reason.as_ref());
    let worst = [Phase::Aborted, Phase::Failed, Phase::Inconclusive];
    let phase = worst.into_iter().find(|phase| results.contains(phase)).unwrap_or(Phase::Passed);
    progress.enter(phase, reason.unwrap_or(&summary));
}

/// A team that has only kubectl tests a receiver with an annotation.
fn for_kubectl(fix: &DrillFix, namespace: &str) -> String {
    match &fix.tested_receiver {
        Some(name) => {
            format!("kubectl annotate --overwrite pbreceiver {name} -n {namespace} {TEST}=$RANDOM")
        }
        None => fix.line.clone(),
    }
}

fn describe(probe: &Metadata, mode: &DrilledMode) -> String {
    let mut line = format!("{}: {}, {}", mode.outcome, probe.name, mode.title);
    line.extend(mode.paged_seconds.map(|seconds| format!(", after {seconds:.0}s")));
    line.extend(mode.why.iter().map(|why| format!(", {why}")));
    if let Some(fix) = &mode.fix {
        line += &format!("; {}: {}", fix.action, for_kubectl(fix, &probe.namespace));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_test_of_a_receiver_becomes_a_command_of_kubectl() {
        let plain = DrillFix { line: "timeout: 5s".to_owned(), ..DrillFix::default() };
        let test = DrillFix { tested_receiver: Some("chat".to_owned()), ..plain.clone() };

        assert_eq!(
            for_kubectl(&test, "shop"),
            "kubectl annotate --overwrite pbreceiver chat -n shop probity.dev/test=$RANDOM"
        );
        assert_eq!(for_kubectl(&plain, "shop"), "timeout: 5s");
    }
}
