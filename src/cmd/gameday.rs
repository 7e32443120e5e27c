//! The command `gameday`: runs a scenario, follows its progress, and prints the measurements.

use std::collections::BTreeMap;
use std::io::{BufRead, IsTerminal};
use std::process::ExitCode;
use std::time::Duration;

use probity_api::{
    Account, GameDay, GameDayPhase, GameDayResult, Happening, HappeningKind, Measured, Object,
    Plan, Status,
};
use probity_rpc::v1::{AbortGameDayRequest, StartGameDayRequest};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

use super::approval_request;
use crate::api::{Api, Watch, parse, print_answer, request_id};
use crate::args::{Format, GameDayRunArgs};
use crate::cells::{cell, optional, seconds};
use crate::kind::Kind;
use crate::output::{
    Column, Line, Table, paint, print_err, print_json, print_lines, print_out, print_question,
};
use crate::{Fail, Outcome, exit};

/// How long the CLI tries to reach a leader while it shows the progress of a game day. Without a
/// coordinator, faults end after 20 s. This time-out is longer, so the faults end before the CLI
/// gives up.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);

fn parameters(args: &GameDayRunArgs) -> Result<BTreeMap<String, String>, Fail> {
    args.parameters
        .iter()
        .map(|text| match text.split_once('=') {
            Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
            _ => Err(Fail::misuse(format!("invalid --set {text:?}: expected name=value"))),
        })
        .collect()
}

fn start_request(
    api: &Api,
    args: &GameDayRunArgs,
    dry_run: bool,
) -> Result<StartGameDayRequest, Fail> {
    Ok(StartGameDayRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        scenario: args.scenario.clone(),
        parameters: parameters(args)?,
        seed: args.seed,
        dry_run,
    })
}

async fn planned(api: &mut Api, args: &GameDayRunArgs) -> Result<Value, Fail> {
    let request = start_request(api, args, true)?;
    let reply = api.call(async |mut c| c.start_game_day(request.clone()).await).await?;
    serde_json::from_str(&reply.plan_json)
        .map_err(|e| Fail::no(format!("the plan is not valid JSON: {e}")))
}

pub(super) async fn plan(api: &mut Api, args: GameDayRunArgs, format: Format) -> Outcome {
    print_answer(format, &planned(api, &args).await?, plan_lines)?;
    Ok(ExitCode::SUCCESS)
}

/// For each step, a line such as "demo: proxy.reset on shop-http, 30 s, 1 host (demo-a), undo
/// automatic", and a line for each of its targets.
fn plan_lines(plan: &Plan) -> Vec<Line> {
    let mut lines = Vec::new();
    for step in &plan.steps {
        lines.push(Line::from(format!(
            "{}: {}{}, {}, {} host{} ({}), undo {}",
            cell(&plan.cluster),
            cell(&step.fault),
            step.object.as_ref().map(|object| format!(" on {object}")).unwrap_or_default(),
            seconds(step.hold_seconds),
            step.hosts.len(),
            if step.hosts.len() == 1 { "" } else { "s" },
            step.hosts.join(", "),
            step.undo,
        )));
        let mut table = Table::new(&["TARGET", "FAULT", "HOW"]);
        for target in &step.targets {
            let by = format!("by {}, undo {}", optional(&target.mechanism), step.undo);
            let (fault, how) = match &target.refusal {
                Some(refusal) => ("would refuse", refusal.clone()),
                None if target.chosen => ("gets it", by),
                None => ("not chosen", by),
            };
            table.row([cell(&target.name), fault.to_owned(), how]);
        }
        lines.extend(table.lines().into_iter().map(Line::indented));
        if let more @ 1.. = step.targets_omitted {
            lines.push(Line::from(format!("{more} more targets do not get the fault")).indented());
        }
    }
    lines.extend(plan.costs.iter().map(cost_line));
    lines.extend(plan.warnings.iter().map(|warning| Line::from(format!("warning: {warning}"))));
    lines
}

fn cost_line(cost: &probity_api::PlannedCost) -> Line {
    let [full, left] = [cost.full_outage_ppm, cost.left_ppm].map(|ppm| ppm as f64 / 10_000.0);
    let full = if full < 0.1 { "less than 0.1".to_owned() } else { format!("{full:.1}") };
    let (verb, but) =
        if cost.excluded { ("would cost", ", but is excluded") } else { ("costs", "") };
    format!("budget of {}: a full outage {verb} {full}%{but}; {left:.1}% is left", cost.slo).into()
}

/// Asks the user a yes-or-no question.
pub(super) fn confirm(question: &str) -> Result<bool, Fail> {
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
        .map_err(|e| Fail::misuse(format!("cannot read the answer: {e}")))?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

pub(super) async fn run(api: &mut Api, args: GameDayRunArgs, format: Format) -> Outcome {
    let quiet = format == Format::Json;
    let plan = planned(api, &args).await?;
    if !quiet {
        print_lines(&plan_lines(&parse(&plan)?));
    }
    if !args.yes && !confirm("run this plan?")? {
        return Err(Fail::no("not run"));
    }
    let request = start_request(api, &args, false)?;
    let mut reply = api.call(async |mut c| c.start_game_day(request.clone()).await).await?;
    if reply.request != 0 {
        if args.detach {
            print_out!(
                "{}",
                approval_request::advice(&api.namespace, &args.scenario, reply.request)
            );
            return Ok(ExitCode::SUCCESS);
        }
        reply.name = approval_request::wait(api, &args.scenario, reply.request).await?;
    }
    if args.detach {
        print_out!(
            "{} started; `probity gameday report {}` shows its progress",
            reply.name,
            reply.name
        );
        return Ok(ExitCode::SUCCESS);
    }
    let (value, day) = follow(api, &reply.name, quiet).await?;
    if quiet {
        print_json(&value);
    } else {
        print_lines(&verdict_lines(api, &reply.name, &day).await);
    }
    Ok(exit_code(&day))
}

/// Prints the timeline as it grows, until the game day has ended. Ctrl-C aborts the game day and
/// waits for its end. Returns the last answer, and the status in it.
async fn follow(api: &mut Api, name: &str, quiet: bool) -> Result<(Value, GameDay), Fail> {
    let path = api.item_path(Kind::GameDay, name);
    let mut printed = 0;
    let mut aborted = false;
    // One signal stream for the whole loop, so that a Ctrl-C between two waits is not lost.
    let mut interrupts = signal(SignalKind::interrupt())
        .map_err(|e| Fail::no(format!("cannot wait for Ctrl-C: {e}")))?;
    let mut stream = watch(api, &path, name).await?;
    loop {
        let reading = tokio::select! {
            reading = stream.next() => reading,
            _ = interrupts.recv() => {
                if aborted {
                    return Err(Fail::new(exit::ABORTED, format!("{name} is being aborted by the \
                        cluster; its faults end by their leases")));
                }
                aborted = true;
                print_err!("aborting {name}: waiting for the verified undo");
                let reason = "interrupted by the operator".to_owned();
                send_abort(api, name, reason).await.map_err(|fail| not_aborted(name, &fail))?;
                continue;
            }
        };
        let Some(value) = reading else {
            // The game day continues during a failover, so the command tries again.
            tokio::time::sleep(Duration::from_millis(200)).await;
            stream = tokio::select! {
                stream = watch(api, &path, name) => stream?,
                _ = interrupts.recv() => {
                    let fail = Fail::new(exit::UNREACHABLE, "no coordinator answers".to_owned());
                    return Err(not_aborted(name, &fail));
                }
            };
            continue;
        };
        let day = parse::<Object<GameDay>>(&value).map_err(|f| not_followed(name, &f))?.status;
        if !quiet {
            print_lines(&day.timeline.iter().skip(printed).map(timeline_line).collect::<Vec<_>>());
        }
        printed = day.timeline.len().max(printed);
        if day.phase == GameDayPhase::Ended {
            return Ok((value, day));
        }
    }
}

/// Watches a game day. If this fails, the error tells the user that the game day continues.
async fn watch(api: &mut Api, path: &str, name: &str) -> Result<Watch, Fail> {
    api.watch_within(path, Some(RECONNECT_TIMEOUT)).await.map_err(|f| not_followed(name, &f))
}

fn not_followed(name: &str, fail: &Fail) -> Fail {
    let text = format!(
        "{}; this command no longer follows {name}, but the game day continues: `probity gameday \
         report {name}` shows it",
        fail.message
    );
    Fail::new(fail.code, text)
}

fn not_aborted(name: &str, fail: &Fail) -> Fail {
    let text = format!(
        "{}; {name} is not aborted: try `probity gameday abort {name}` later",
        fail.message
    );
    Fail::new(fail.code, text)
}

fn timeline_line(entry: &Happening) -> Line {
    use HappeningKind as What;
    let offset = format!("+{:.1} s", entry.offset_seconds);
    let word = match &entry.what {
        What::Steady => return format!("{offset:>8}  {}", cell(&entry.detail)).into(),
        What::Injected
        | What::Down
        | What::Firing
        | What::Undone
        | What::Recovered
        | What::Resolved
        | What::Aborted => entry.what.as_str().to_uppercase(),
        // The smaller events are in lower case.
        other => other.as_str().replace('_', " "),
    };
    let pad = " ".repeat(10usize.saturating_sub(word.len()));
    let detail = format!("{pad} {}", cell(&entry.detail));
    Line::from(format!("{offset:>8}  ")).then(paint(&word)).then(detail)
}

/// The complete report of one game day.
pub(super) fn report_lines(Object { metadata, status: day, .. }: &Object<GameDay>) -> Vec<Line> {
    let mut lines = vec![format!("{} of scenario {}", metadata.name, day.plan.scenario).into()];
    lines.extend(day.timeline.iter().map(timeline_line));
    lines.extend(measured_lines(day));
    lines
}

fn measured_lines(day: &GameDay) -> Vec<Line> {
    let mut lines = vec![Line::default()];
    if !day.measured.is_empty() {
        // The expectations of an aborted game day are not evaluated.
        let judgement: Column<Measured> =
            if matches!(day.result, Some(GameDayResult::Passed | GameDayResult::Failed)) {
                ("", |m| if m.ok { "ok" } else { "FAILED" }.to_owned())
            } else {
                ("", |m| if m.ok { "ok" } else { "-" }.to_owned())
            };
        let columns: [Column<Measured>; 5] = [
            ("EXPECTED", |m| cell(&m.what)),
            ("WITHIN", |m| m.within_seconds.map_or_else(|| optional(&m.limit), seconds)),
            ("MEASURED", measured),
            judgement,
            ("", |m| m.note.clone().unwrap_or_default()),
        ];
        lines.extend(Table::of(&columns, &day.measured).lines().into_iter().map(Line::trimmed));
    }
    if day.phase == GameDayPhase::Ended {
        let reason = day.reason.as_ref().map(|reason| format!("  {reason}")).unwrap_or_default();
        lines.push(paint(&optional(&day.result).to_uppercase()).then(reason));
    } else {
        lines.push(format!("{}: still running", day.phase).into());
    }
    lines.extend(day.accounts.iter().map(|a| Line::from(account(a)).indented()));
    lines
}

/// Formats one measurement of a game day report. A duration is followed by its uncertainty, if the
/// uncertainty is at least 0.05 s. Some measurements hold a text instead, such as "did not fire".
/// That text is returned unchanged.
fn measured(measurement: &Measured) -> String {
    let Some(time) = measurement.measured_seconds.map(seconds) else {
        return optional(&measurement.text);
    };
    match measurement.error_seconds {
        Some(error) if error >= 0.05 => format!("{time} \u{b1}{error:.1}"),
        Some(_) | None => time,
    }
}

/// A line with the run counts of a probe during a game day.
fn account(Account { probe, planned, good, bad, missed, pending }: &Account) -> String {
    let pending = if *pending > 0 { format!(" + {pending} pending") } else { String::new() };
    format!("{probe}: {planned} planned = {good} good + {bad} bad + {missed} missed{pending}")
}

async fn verdict_lines(api: &mut Api, name: &str, day: &GameDay) -> Vec<Line> {
    let mut lines = measured_lines(day);
    let namespace =
        if api.namespace == "default" { String::new() } else { format!("{}/", api.namespace) };
    if let Ok(Status { leader: Some(leader), members, .. }) = api.get("/api/v1/status").await
        && let Some(member) = members.iter().find(|member| member.id == leader.id)
        && !member.http_address.is_empty()
    {
        let (scheme, address) = (api.web_scheme, &member.http_address);
        lines.push(format!("report  {scheme}://{address}/gamedays/{namespace}{name}").into());
    }
    lines
}

fn exit_code(day: &GameDay) -> ExitCode {
    match day.result {
        Some(GameDayResult::Passed) => ExitCode::SUCCESS,
        Some(GameDayResult::Aborted) => ExitCode::from(exit::ABORTED),
        Some(GameDayResult::Inconclusive) => ExitCode::from(exit::INCONCLUSIVE),
        Some(GameDayResult::Failed | GameDayResult::Other(_)) | None => ExitCode::from(exit::NO),
    }
}

pub(super) async fn report(
    api: &mut Api,
    name: &str,
    html: Option<std::path::PathBuf>,
    format: Format,
) -> Outcome {
    let day = api.read(&api.item_path(Kind::GameDay, name)).await?;
    if let Some(path) = html {
        let view = serde_json::from_value(day.clone())
            .map_err(|e| Fail::no(format!("cannot read the game day: {e}")))?;
        std::fs::write(&path, probity_pages::gameday_report(&view, jiff::Timestamp::now()))
            .map_err(|e| Fail::no(format!("cannot write {}: {e}", path.display())))?;
    }
    print_answer(format, &day, report_lines)?;
    let day = parse::<Object<GameDay>>(&day)?.status;
    Ok(if day.phase == GameDayPhase::Ended { exit_code(&day) } else { ExitCode::SUCCESS })
}

async fn send_abort(api: &mut Api, name: &str, reason: String) -> Result<(), Fail> {
    let request = AbortGameDayRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        name: name.to_owned(),
        reason,
    };
    api.call(async |mut c| c.abort_game_day(request.clone()).await).await.map(|_| ())
}

pub(super) async fn abort(api: &mut Api, name: &str, reason: String) -> Outcome {
    send_abort(api, name, reason).await?;
    let (_, day) = follow(api, name, false).await?;
    print_lines(&[format!("{name}: {}", optional(&day.result))]);
    Ok(ExitCode::SUCCESS)
}
