//! The command `gameday`: runs a scenario, follows its progress, and prints the measurements.

pub(crate) mod args;
pub(crate) mod explore;
mod follow;
mod observer;
pub(crate) mod trend;

use std::io::{BufRead, IsTerminal};
use std::process::ExitCode;

use probity_api::{GameDay, GameDayPhase, GameDayResult, List, Object, Plan, Status};
use probity_proto::commands::{self, Commands};
use probity_rpc::v1::{Observation, StartGameDayReply, StartGameDayRequest};
use serde_json::Value;

use crate::args::{Expected, Format, GameDayRunArgs, ObserveArgs, Output, named_values};
use crate::client::api::{Api, parse, print_answer, request_id};
use crate::client::approval_request;
use crate::client::kind::Kind;
use crate::render::cells::optional;
use crate::render::gameday::terminal::{plan_lines, report_lines};
use crate::render::gameday::{junit, markdown, tables, terminal};
use crate::render::output::{Line, print_err, print_lines, print_out, print_question, print_text};
use crate::{Fail, Outcome, exit};
use follow::{Interrupts, follow, print_progress, send_abort};
use observer::Observer;

fn start_request(
    api: &Api,
    args: &GameDayRunArgs,
    dry_run: bool,
) -> Result<StartGameDayRequest, Fail> {
    Ok(StartGameDayRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        scenario: args.scenario().to_owned(),
        parameters: named_values(&args.parameters)?,
        seed: args.seed.unwrap_or(probity_scenario::DEFAULT_SEED),
        renews_seed: args.seed.is_none(),
        dry_run,
        ..StartGameDayRequest::default()
    })
}

async fn planned(api: &mut Api, args: &GameDayRunArgs) -> Result<StartGameDayReply, Fail> {
    let request = start_request(api, args, true)?;
    api.call(async |mut c| c.start_game_day(request.clone()).await).await
}

fn plan_of(reply: &StartGameDayReply) -> Result<Value, Fail> {
    serde_json::from_str(&reply.plan_json)
        .map_err(|e| Fail::no(format!("the plan is not valid JSON: {e}")))
}

pub(crate) async fn plan(api: &mut Api, args: GameDayRunArgs, format: Format) -> Outcome {
    print_answer(format, &plan_of(&planned(api, &args).await?)?, plan_lines)?;
    Ok(ExitCode::SUCCESS)
}

/// Asks the user a yes-or-no question.
pub(crate) fn confirm(question: &str) -> Result<bool, Fail> {
    if !std::io::stdin().is_terminal() {
        return Err(Fail::misuse(
            "standard input is not a terminal, so the command cannot ask for confirmation (use \
             --yes)",
        ));
    }
    print_question(&format!("{question} [y/N]"));
    let mut answer = String::new();
    std::io::stdin()
        .lock()
        .read_line(&mut answer)
        .map_err(|e| Fail::misuse(format!("cannot read the response: {e}")))?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

pub(crate) async fn run(api: &mut Api, args: GameDayRunArgs, output: Output) -> Outcome {
    let shown = planned(api, &args).await?;
    let plan: Plan = parse(&plan_of(&shown)?)?;
    print_progress(output, plan_lines(&plan));
    let needs_confirmed_labels = plan.unconfirmed_labels.is_none();
    let question = match needs_confirmed_labels {
        true => "run this plan?",
        false => "do these pods still have their labels, and should this plan run?",
    };
    if !args.yes && !confirm(question)? {
        return Err(Fail::no("not run"));
    }
    // From here on, a signal must not end the command and leave the game day running.
    let interrupts = Interrupts::listen()?;
    let request = StartGameDayRequest {
        needs_confirmed_labels,
        seed: plan.seed,
        renews_seed: false,
        confirmed: if args.yes { String::new() } else { shown.fingerprint },
        ..start_request(api, &args, false)?
    };
    let mut reply = api.call(async |mut c| c.start_game_day(request.clone()).await).await?;
    if reply.request != 0 {
        if args.detach {
            print_out!(
                "{}",
                approval_request::advice(&api.namespace, args.scenario(), reply.request)
            );
            return Ok(ExitCode::SUCCESS);
        }
        reply.name = approval_request::wait(api, args.scenario(), reply.request).await?;
    }
    if args.detach {
        print_out!(
            "{} started; `probity gameday report {}` shows its progress",
            reply.name,
            reply.name
        );
        return Ok(ExitCode::SUCCESS);
    }
    let day = follow(api, &reply.name, output, interrupts).await?;
    if !args.alone.file.is_empty() {
        // Its web page ends with this command.
        return print_result(api, &day, output).await;
    }
    conclude(api, &reply, &day, output).await
}

pub(crate) async fn observe(api: &mut Api, args: ObserveArgs, output: Output) -> Outcome {
    let undo_by = args.undo.as_deref().map(commands::split).transpose();
    let undo_by = undo_by.map_err(|why| Fail::misuse(format!("invalid --undo: {why}")))?;
    let commands = Commands { run: args.command.clone(), undo_by: undo_by.unwrap_or_default() };
    probity_chaos::command::check_programs(&commands).map_err(Fail::misuse)?;
    let observation = observation(&args, commands.clone())?;
    let goal = if observation.expects_outage { "go down and recover" } else { "stay up" };
    let request = StartGameDayRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        observe: Some(observation),
        ..StartGameDayRequest::default()
    };
    let (interrupts, own_interrupts) = (Interrupts::listen()?, Interrupts::with_hangup()?);
    let reply = api.call(async |mut c| c.start_game_day(request.clone()).await).await?;
    let mut lines = vec![format!("{}: {} must {goal}", reply.name, args.probes.join(", ")).into()];
    lines.extend(plan_lines(&parse(&plan_of(&reply)?)?));
    print_progress(output, lines);
    let (observer, mut own_api) =
        (Observer::new(&reply.name, &commands, args.timeout), api.clone());
    let observed = observer.run(&mut own_api, own_interrupts);
    let observed =
        async { observed.await.inspect_err(|fail| print_err!("error: {}", fail.message)) };
    // The observer goes on to its undo even if the game day cannot be followed.
    let (_, day) = tokio::join!(observed, follow(api, &reply.name, output, interrupts));
    conclude(api, &reply, &day?, output).await
}

fn observation(args: &ObserveArgs, commands: Commands) -> Result<Observation, Fail> {
    let expects_outage = args.expect.map_or(args.undo.is_some(), |e| e == Expected::Down);
    if !expects_outage && args.within.or(args.recovers_within).is_some() {
        return Err(Fail::misuse("--within and --recovers-within need --expect down"));
    }
    if expects_outage && args.max_errors.is_some() {
        return Err(Fail::misuse("--max-errors needs --expect up"));
    }
    let host = probity_os::host_name();
    Ok(Observation {
        probes: args.probes.clone(),
        run: commands.run,
        undo_by: commands.undo_by,
        host: host.trim().to_owned(),
        expects_outage,
        alerts: args.alerts.clone(),
        hold_us: args.hold.unwrap_or(0),
        within_us: args.within.unwrap_or(0),
        recovers_within_us: args.recovers_within.unwrap_or(0),
        timeout_us: args.timeout,
        errors_max_ppm: args.max_errors,
    })
}

/// Prints the result of a game day that was followed to its end.
async fn print_result(api: &mut Api, day: &Value, output: Output) -> Outcome {
    print_report(output, day, &others(api).await, |day| terminal::result_lines(&day.status))?;
    let status = parse::<Object<GameDay>>(day)?.status;
    if let Some(url) = &status.trace_url {
        print_progress(output, vec![format!("trace   {url}").into()]);
    }
    Ok(exit_code(&status))
}

/// Like [`print_result`], with the link to the report.
async fn conclude(
    api: &mut Api,
    start: &StartGameDayReply,
    day: &Value,
    output: Output,
) -> Outcome {
    let code = print_result(api, day, output).await?;
    if let Some(home) = home_url(api, &start.external_url).await {
        let namespace =
            if api.namespace == "default" { String::new() } else { format!("{}/", api.namespace) };
        print_progress(
            output,
            vec![format!("report  {home}/gamedays/{namespace}{}", start.name).into()],
        );
    }
    Ok(code)
}

/// The URL of the web pages: `externalUrl`, or else the address of the leader.
async fn home_url(api: &mut Api, external_url: &str) -> Option<String> {
    if !external_url.is_empty() {
        return Some(external_url.to_owned());
    }
    let Status { leader, members, .. } = api.get("/api/v1/status").await.ok()?;
    let leader = leader?;
    let member = members.iter().find(|m| m.id == leader.id && !m.http_address.is_empty())?;
    Some(format!("{}://{}", api.web_scheme, member.http_address))
}

/// The game days of the namespace, newest first. A report can do without them.
async fn others(api: &mut Api) -> List<GameDay> {
    let mut all: List<GameDay> = api.get(&api.list_path(Kind::GameDay)).await.unwrap_or_default();
    all.items.sort_by_key(|day| std::cmp::Reverse(day.status.started_at));
    all
}

fn print_report(
    output: Output,
    day: &Value,
    others: &List<GameDay>,
    lines: fn(&Object<GameDay>) -> Vec<Line>,
) -> Result<(), Fail> {
    let trend = tables::trend(&parse::<Object<GameDay>>(day)?.status, &others.items);
    match output {
        Output::Junit => print_text(&junit::report(&parse(day)?)),
        Output::Markdown => print_text(&markdown::report(&parse(day)?, trend)),
        Output::Table | Output::Wide | Output::Json | Output::Yaml | Output::Csv | Output::Name => {
            print_answer(output.format(), day, |day| {
                let mut lines = lines(day);
                lines.extend(trend.clone().map(|trend| Line::from(trend).indented()));
                lines
            })?;
        }
    }
    Ok(())
}

fn exit_code(day: &GameDay) -> ExitCode {
    match day.result {
        Some(GameDayResult::Passed) => ExitCode::SUCCESS,
        Some(GameDayResult::Aborted) => ExitCode::from(exit::ABORTED),
        Some(GameDayResult::Inconclusive) => ExitCode::from(exit::INCONCLUSIVE),
        Some(GameDayResult::Failed | GameDayResult::Other(_)) | None => ExitCode::from(exit::NO),
    }
}

pub(crate) async fn report(
    api: &mut Api,
    name: &str,
    html: Option<std::path::PathBuf>,
    output: Output,
) -> Outcome {
    let day = api.read(&api.item_path(Kind::GameDay, name)).await?;
    let others = others(api).await;
    if let Some(path) = html {
        let view = crate::client::api::parse(&day)?;
        std::fs::write(
            &path,
            probity_pages::gameday_report(&view, &others, jiff::Timestamp::now()),
        )
        .map_err(|e| Fail::no(format!("cannot write {}: {e}", path.display())))?;
    }
    print_report(output, &day, &others, report_lines)?;
    let day = parse::<Object<GameDay>>(&day)?.status;
    Ok(if day.phase == GameDayPhase::Ended { exit_code(&day) } else { ExitCode::SUCCESS })
}

pub(crate) async fn abort(api: &mut Api, name: &str, reason: String) -> Outcome {
    send_abort(api, name, reason).await?;
    let day = follow(api, name, Output::Table, Interrupts::listen()?).await?;
    let day = parse::<Object<GameDay>>(&day)?.status;
    print_lines(&[format!("{name}: {}", optional(&day.result))]);
    Ok(ExitCode::SUCCESS)
}
