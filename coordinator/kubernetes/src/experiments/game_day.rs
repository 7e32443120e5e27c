//! Starts, follows and aborts the game day of a GameDay.
//!
//! Its seed comes from the object's uid. By that seed, an operator finds a game day whose start was
//! never answered, and tells it from a later one with the same name.

use std::collections::BTreeMap;

use probity_api::{GameDay, GameDayPhase, Happening, Measured, Object, Scenario};
use probity_proto::text::printable;
use probity_rpc::client::{Operator, request_id};
use probity_rpc::v1::*;
use tonic::Status;

use super::progress::{Case, Phase, Progress, first_lines};
use crate::coordinators::{read, read_pages};

/// The last 48 bits of a uid are random, and fit into a number of JavaScript.
fn seed(case: &Case<'_>) -> u64 {
    let digits = case.uid.chars().filter_map(|c| c.to_digit(16));
    digits.fold(0, |seed, digit| (seed << 4 | u64::from(digit)) & ((1 << 48) - 1))
}

pub(super) async fn advance(
    client: &mut Operator,
    case: &mut Case<'_>,
    scenario: &str,
    parameters: &BTreeMap<String, String>,
) -> Result<(), Status> {
    if let Some(name) = case.progress.name.clone() {
        return follow(client, case, name).await;
    }
    let (namespace, seed) = (case.namespace, seed(case));
    // A request can become a game day between two reads, so it is read first.
    let stored: Object<Scenario> =
        read(client, &format!("scenarios/{namespace}/{scenario}")).await?;
    if let Some(request) = stored.status.request.filter(|request| request.plan.seed == seed) {
        return await_approval(client, case, scenario, request.number).await;
    }
    let all: Vec<Object<GameDay>> =
        read_pages(client, &format!("gamedays?namespace={namespace}")).await?;
    if let Some(own) = all.into_iter().find(|day| day.status.plan.seed == seed) {
        return follow(client, case, own.metadata.name).await;
    }
    if let Some(reason) = &case.abort {
        case.progress.enter(Phase::Aborted, reason);
    } else if case.progress.number.is_some() {
        let end = stored.status.attempts.iter().find(|a| a.request == case.progress.number);
        case.progress.enter(Phase::NotStarted, end.map_or("it was not approved", |a| &a.message));
    } else {
        let request = StartGameDayRequest {
            request_id: case.uid.to_owned(),
            namespace: namespace.to_owned(),
            scenario: scenario.to_owned(),
            parameters: parameters.clone(),
            seed,
            owner: case.owner.to_owned(),
            needs_confirmed_labels: true,
            ..StartGameDayRequest::default()
        };
        let reply = client.call(async |mut c| c.start_game_day(request.clone()).await).await?;
        return match reply.request {
            0 => follow(client, case, reply.name).await,
            number => await_approval(client, case, scenario, number).await,
        };
    }
    Ok(())
}

async fn await_approval(
    client: &mut Operator,
    case: &mut Case<'_>,
    scenario: &str,
    number: u64,
) -> Result<(), Status> {
    let namespace = case.namespace;
    let message = format!("a user must run `probity gameday approve {scenario} -n {namespace}`");
    case.progress.enter(Phase::AwaitingApproval, message);
    case.progress.number = Some(number);
    if case.abort.is_some() {
        let request = DecideGameDayRequest {
            request_id: request_id(),
            namespace: namespace.to_owned(),
            scenario: scenario.to_owned(),
            request: number,
            reject: true,
        };
        // If an approval came first, the next look finds the game day.
        let _ = client.call(async |mut c| c.decide_game_day(request.clone()).await).await;
    }
    Ok(())
}

async fn follow(client: &mut Operator, case: &mut Case<'_>, name: String) -> Result<(), Status> {
    case.progress.name = Some(name.clone());
    case.progress.phase = Phase::Running;
    let namespace = case.namespace.to_owned();
    let day =
        read::<Object<GameDay>>(client, &format!("gamedays/{namespace}/{name}")).await?.status;
    if day.plan.seed != seed(case) {
        return Err(Status::not_found(format!("{name} is now the name of another game day")));
    }
    show(case.progress, &day);
    if day.result.is_some() {
        return Ok(());
    }
    let step = day.plan.steps.get(day.step as usize).map(|step| &step.name);
    if let Some(reason) = case.abort.clone() {
        let request_id = format!("{}-abort", case.uid);
        let request = AbortGameDayRequest { request_id, namespace, name, reason };
        client.call(async |mut c| c.abort_game_day(request.clone()).await).await?;
    } else if day.at_gate && step == case.gate {
        let request_id = format!("{}-gate-{}", case.uid, day.step);
        let text = "continued with kubectl".to_owned();
        let request = NoteGameDayRequest { request_id, namespace, name, text };
        client.call(async |mut c| c.continue_game_day(request.clone()).await).await?;
    }
    Ok(())
}

fn show(progress: &mut Progress, day: &GameDay) {
    let happening = |h: &Happening| format!("{:.1}s {}: {}", h.offset_seconds, h.what, h.detail);
    progress.timeline = first_lines(day.timeline.iter().map(happening));
    if let (GameDayPhase::Ended, Some(result)) = (&day.phase, &day.result) {
        progress.report = first_lines(day.measured.iter().map(describe));
        let summary = day.summary();
        let message = summary.as_deref().unwrap_or("all expectations were met");
        return progress.enter(Phase::of(result), printable(message));
    }
    let message = match (&day.phase, day.plan.steps.get(day.step as usize)) {
        (GameDayPhase::Steady, _) => "waiting for the steady state".to_owned(),
        (GameDayPhase::Steps, Some(step)) => match &step.gate {
            Some(gate) => format!("{gate} (annotate with probity.dev/continue={})", step.name),
            None => format!("step {}", step.name),
        },
        (phase, _) => phase.to_string(),
    };
    progress.enter(Phase::Running, message);
}

fn describe(m: &Measured) -> String {
    let result = match (m.ok, m.unknown) {
        (true, _) => "ok",
        (false, true) => "unknown",
        (false, false) => "FAILED",
    };
    let seconds = |seconds: f64| format!("{seconds:.1}s");
    let limit = m.within_seconds.map(seconds).or(m.limit.clone());
    let parts = [
        m.step.as_ref().map(|step| format!("step {step}")),
        m.subject.clone(),
        Some(m.what.clone()),
        m.value(seconds),
        limit.map(|limit| format!("limit {limit}")),
        m.note.as_deref().map(|note| printable(note).into_owned()),
    ];
    format!("{result}: {}", Vec::from_iter(parts.into_iter().flatten()).join(", "))
}

#[cfg(test)]
mod tests {
    use probity_api::{GameDayPage, GameDayResult};

    use super::*;

    #[test]
    fn message_of_a_pass_has_its_caveats() {
        let page = GameDayPage {
            alert: Some("out/down".into()),
            outside_footprint: true,
            ..Default::default()
        };
        let line = Measured {
            subject: Some("slow".into()),
            ok: true,
            bad_runs: Some(1),
            runs: Some(4),
            ..Default::default()
        };
        let day = GameDay {
            phase: GameDayPhase::Ended,
            result: Some(GameDayResult::Passed),
            pages: Some(vec![page]),
            measured: vec![line],
            ..Default::default()
        };
        let mut progress = Progress::default();

        show(&mut progress, &day);

        assert_eq!(progress.message, "unexpected pages: out/down; bad runs: 1 of 4 for slow");
    }
}
