//! The command `gameday`: runs a scenario, follows its progress, and prints the measurements.

use std::collections::BTreeMap;
use std::io::{BufRead, IsTerminal};
use std::process::ExitCode;
use std::time::Duration;

use probity_rpc::v1::{AbortGameDayRequest, StartGameDayRequest};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

use crate::api::{Api, Watch, request_id};
use crate::args::{Format, GameDayRunArgs};
use crate::output::{
    Column, Line, Table, at, cell, duration, list, paint, print_err, print_json, print_lines,
    print_out, print_question, print_result, seconds, texts,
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
    let plan = planned(api, &args).await?;
    print_result(format, &plan, || plan_lines(&plan));
    Ok(ExitCode::SUCCESS)
}

/// For each step, a line such as "demo: proxy.reset on shop-http, 30 s, 1 host (demo-a), undo
/// automatic", and a line for each of its targets.
fn plan_lines(plan: &Value) -> Vec<Line> {
    let cluster = cell(plan, "cluster");
    let mut lines = Vec::new();
    for step in list(plan, "steps") {
        let hosts = texts(step, "hosts");
        lines.push(Line::from(format!(
            "{cluster}: {}{}, {}, {} host{} ({}), undo {}",
            cell(step, "fault"),
            step["object"].as_str().map(|object| format!(" on {object}")).unwrap_or_default(),
            duration(step, "holdSeconds"),
            hosts.len(),
            if hosts.len() == 1 { "" } else { "s" },
            hosts.join(", "),
            cell(step, "undo"),
        )));
        let mut table = Table::new(&["TARGET", "FAULT", "HOW"]);
        for target in list(step, "targets") {
            let by = format!("by {}, undo {}", cell(target, "mechanism"), cell(step, "undo"));
            let (fault, how) = match target["refusal"].as_str() {
                Some(refusal) => ("would refuse", refusal.to_owned()),
                None if target["chosen"] == true => ("gets it", by),
                None => ("not chosen", by),
            };
            table.row([cell(target, "name"), fault.to_owned(), how]);
        }
        lines.extend(table.lines().into_iter().map(Line::indented));
        if let Some(more @ 1..) = step["targetsOmitted"].as_u64() {
            lines.push(Line::from(format!("{more} more targets do not get the fault")).indented());
        }
    }
    lines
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
        print_lines(&plan_lines(&plan));
    }
    if !args.yes && !confirm("run this plan?")? {
        return Err(Fail::no("not run"));
    }
    let request = start_request(api, &args, false)?;
    let reply = api.call(async |mut c| c.start_game_day(request.clone()).await).await?;
    if args.detach {
        print_out!(
            "{} started; `probity gameday report {}` shows its progress",
            reply.name,
            reply.name
        );
        return Ok(ExitCode::SUCCESS);
    }
    let day = follow(api, &reply.name, quiet).await?;
    if quiet {
        print_json(&day);
    } else {
        print_lines(&verdict_lines(api, &day).await);
    }
    Ok(exit_code(&day))
}

/// Prints the timeline as it grows, until the game day has ended. Ctrl-C aborts the game day and
/// waits for its end.
async fn follow(api: &mut Api, name: &str, quiet: bool) -> Result<Value, Fail> {
    let path = super::kinds::GAME_DAYS.item_path(&api.namespace, name);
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
        let Some(day) = reading else {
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
        let timeline = at(&day, "status.timeline").as_array().cloned().unwrap_or_default();
        if !quiet {
            let lines: Vec<Line> = timeline.iter().skip(printed).map(timeline_line).collect();
            print_lines(&lines);
        }
        printed = timeline.len().max(printed);
        if day["status"]["phase"] == "ended" {
            return Ok(day);
        }
    }
}

/// Watches a game day. If this fails, the error tells the user that the game day continues.
async fn watch(api: &mut Api, path: &str, name: &str) -> Result<Watch, Fail> {
    api.watch_within(path, Some(RECONNECT_TIMEOUT)).await.map_err(|fail| {
        let text = format!(
            "{}; this command no longer follows {name}, but the game day continues: `probity \
             gameday report {name}` shows it",
            fail.message
        );
        Fail::new(fail.code, text)
    })
}

fn not_aborted(name: &str, fail: &Fail) -> Fail {
    let text = format!(
        "{}; {name} is not aborted: try `probity gameday abort {name}` later",
        fail.message
    );
    Fail::new(fail.code, text)
}

fn timeline_line(entry: &Value) -> Line {
    let offset = format!("+{:.1} s", entry["offsetSeconds"].as_f64().unwrap_or(0.0));
    let what = cell(entry, "what");
    let word = match what.as_str() {
        "steady" => return format!("{offset:>8}  {}", cell(entry, "detail")).into(),
        "injected" | "down" | "firing" | "undone" | "recovered" | "resolved" | "aborted" => {
            what.to_uppercase()
        }
        other => other.replace('_', " "),
    };
    let pad = " ".repeat(10usize.saturating_sub(word.len()));
    let detail = format!("{pad} {}", cell(entry, "detail"));
    Line::from(format!("{offset:>8}  ")).then(paint(&word)).then(detail)
}

/// The complete report of one game day.
pub(super) fn report_lines(day: &Value) -> Vec<Line> {
    let head =
        format!("{} of scenario {}", cell(day, "metadata.name"), cell(day, "status.scenario"));
    let mut lines = vec![Line::from(head)];
    lines.extend(list(day, "status.timeline").map(timeline_line));
    lines.extend(measured_lines(day));
    lines
}

fn measured_lines(day: &Value) -> Vec<Line> {
    let status = &day["status"];
    let mut lines = vec![Line::default()];
    if list(status, "measured").next().is_some() {
        // The expectations of an aborted game day are not evaluated.
        let judged = matches!(status["result"].as_str(), Some("passed" | "failed"));
        let columns = [
            Column::field("EXPECTED", cell, "what"),
            Column::computed("WITHIN", time_limit),
            Column::computed("MEASURED", measured),
            Column::field("", if judged { ok_or_failed } else { ok_or_dash }, "ok"),
            Column::computed("", |m| m["note"].as_str().unwrap_or("").to_owned()),
        ];
        let table = Table::of(&columns, list(status, "measured"));
        lines.extend(table.lines().into_iter().map(Line::trimmed));
    }
    let result = cell(status, "result").to_uppercase();
    let reason = status["reason"]
        .as_str()
        .filter(|r| !r.is_empty())
        .map(|r| format!("  {r}"))
        .unwrap_or_default();
    if status["phase"] == "ended" {
        lines.push(paint(&result).then(reason));
    } else {
        lines.push(format!("{}: still running", cell(status, "phase")).into());
    }
    lines.extend(list(status, "accounts").map(|a| Line::from(account(a)).indented()));
    lines
}

fn time_limit(measurement: &Value) -> String {
    match measurement["withinSeconds"].as_f64() {
        Some(s) => seconds(s),
        None => cell(measurement, "limit"),
    }
}

/// Formats one measurement of a game day report. A duration is followed by its uncertainty, if the
/// uncertainty is at least 0.05 s. Some measurements hold a text instead, such as "did not fire".
/// That text is returned unchanged.
fn measured(measurement: &Value) -> String {
    let Some(time) = measurement["measuredSeconds"].as_f64().map(seconds) else {
        return cell(measurement, "text");
    };
    match measurement["errorSeconds"].as_f64() {
        Some(error) if error >= 0.05 => format!("{time} \u{b1}{error:.1}"),
        Some(_) | None => time,
    }
}

fn ok_or_failed(measurement: &Value, path: &str) -> String {
    if measurement[path] == true { "ok" } else { "FAILED" }.to_owned()
}

fn ok_or_dash(measurement: &Value, path: &str) -> String {
    if measurement[path] == true { "ok" } else { "-" }.to_owned()
}

/// A line with the run counts of a probe during a game day.
fn account(runs: &Value) -> String {
    let pending = match runs["pending"].as_u64() {
        Some(n) if n > 0 => format!(" + {n} pending"),
        Some(_) | None => String::new(),
    };
    let [probe, planned, good, bad, missed] =
        ["probe", "planned", "good", "bad", "missed"].map(|path| cell(runs, path));
    format!("{probe}: {planned} planned = {good} good + {bad} bad + {missed} missed{pending}")
}

async fn verdict_lines(api: &mut Api, day: &Value) -> Vec<Line> {
    let mut lines = measured_lines(day);
    let namespace =
        if api.namespace == "default" { String::new() } else { format!("{}/", api.namespace) };
    if let Ok(status) = api.read("/api/v1/status").await {
        let leader = cell(&status, "leader.id");
        let http = list(&status, "members")
            .find(|m| cell(m, "id") == leader)
            .map(|m| cell(m, "httpAddress"));
        if let Some(address) = http.filter(|a| a != "-") {
            let name = cell(day, "metadata.name");
            lines.push(format!("report  http://{address}/gamedays/{namespace}{name}").into());
        }
    }
    lines
}

fn exit_code(day: &Value) -> ExitCode {
    match day["status"]["result"].as_str() {
        Some("passed") => ExitCode::SUCCESS,
        Some("aborted") => ExitCode::from(exit::ABORTED),
        Some("inconclusive") => ExitCode::from(exit::INCONCLUSIVE),
        _ => ExitCode::from(exit::NO),
    }
}

pub(super) async fn report(
    api: &mut Api,
    name: &str,
    html: Option<std::path::PathBuf>,
    format: Format,
) -> Outcome {
    let day = api.read(&super::kinds::GAME_DAYS.item_path(&api.namespace, name)).await?;
    if let Some(path) = html {
        let view = serde_json::from_value(day.clone())
            .map_err(|e| Fail::no(format!("cannot read the game day: {e}")))?;
        std::fs::write(&path, probity_pages::gameday_report(&view, jiff::Timestamp::now()))
            .map_err(|e| Fail::no(format!("cannot write {}: {e}", path.display())))?;
    }
    print_result(format, &day, || report_lines(&day));
    Ok(if day["status"]["phase"] == "ended" { exit_code(&day) } else { ExitCode::SUCCESS })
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
    let day = follow(api, name, false).await?;
    print_lines(&[format!("{name}: {}", cell(&day, "status.result"))]);
    Ok(ExitCode::SUCCESS)
}
