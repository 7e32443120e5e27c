//! The command `probe`: runs probes from this host, without a server, in the same way as a prober
//! of a cluster.

use std::process::ExitCode;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesOrdered;
use probity_api::SecondLook;
use probity_prober::kinds::{ContextConfig, Hop, run_boxed as run_once};
use probity_prober::oneshot::{ProbeVerdict, verdict_of_probe};
use probity_prober::policy::AddressPolicy;
use probity_prober::second_look::look_once;
use probity_prober::{ProbeContext, RunInfo, RunResult};
use probity_proto::lower;
use probity_proto::reason::Class;
use probity_proto::v1::{CheckSpec, Reason};
use serde_json::{Value, json};

use crate::args::ProbeArgs;
use crate::exit;
use crate::render::cells::{date, seconds};
use crate::render::look_lines;
use crate::render::output::{Line, bar, paint, print_err, print_json, print_lines};

/// The width of the longest bar, in terminal columns.
const BAR: u64 = 40;
/// The maximum width of a line that lists a run's facts (`name=value`), in terminal columns.
const WIDTH: usize = 100;

/// Probes all targets, and prints the results.
pub(crate) async fn run(args: ProbeArgs, as_json: bool) -> ExitCode {
    probity_rpc::crypto::install();
    let (checks, secrets) = match args.checks() {
        Ok(found) => found,
        Err(problems) => {
            for problem in problems {
                print_err!("error: {problem}");
            }
            return ExitCode::from(exit::MISUSE);
        }
    };
    let context = ProbeContext::new(ContextConfig {
        address_policy: AddressPolicy::Anywhere,
        secrets,
        ..ContextConfig::default()
    });
    let mut all_good = true;
    let mut items = Vec::new();
    let mut has_look = vec![false; checks.len()];
    for round in 0..args.count {
        if round > 0 {
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        }
        // The probes run at the same time. Their results are printed in the order of the arguments.
        let info = RunInfo {
            started_at_us: jiff::Timestamp::now().as_microsecond(),
            ..RunInfo::default()
        };
        let results = join_all(checks.iter().map(|check| run_once(&context, check, &info))).await;
        // Each target gets one look, so that a long series does not multiply its requests.
        let looks = checks.iter().zip(&results).zip(&mut has_look).map(|((check, run), has)| {
            let context = &context;
            async move {
                let look = if *has { None } else { look_once(context, check, run).await };
                *has |= look.is_some();
                let is_news =
                    |look: &SecondLook| run.reason != Reason::Good || look.finding.is_some();
                look.as_ref().map(SecondLook::from).filter(is_news)
            }
        });
        let mut looks: FuturesOrdered<_> = looks.collect();
        for (check, result) in checks.iter().zip(&results) {
            all_good &= result.reason.class() == Class::Good;
            let of_probe = verdict_of_probe(check, args.has_status_flag(), result);
            if as_json {
                items.push(item(check, result, of_probe, looks.next().await.flatten()));
                continue;
            }
            print_lines(&lines(check, result));
            if let Some(ProbeVerdict { reason, message, hint }) = of_probe {
                print_lines(&[
                    format!("  a Probe would say bad {}: {message}", reason.label()),
                    format!("  to make it agree, {hint}"),
                ]);
            }
            if let Some(look) = looks.next().await.flatten() {
                print_lines(&look_lines::lines(&look));
            }
        }
    }
    if as_json {
        print_json(&json!({"items": items}));
    }
    if all_good { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) }
}

/// The JSON of one run, with what only this command adds.
fn item(
    check: &CheckSpec,
    result: &RunResult,
    of_probe: Option<ProbeVerdict>,
    look: Option<SecondLook>,
) -> Value {
    let mut item = json(check, result);
    if let Some(ProbeVerdict { reason, message, hint }) = of_probe {
        item["asProbe"] = json!({
            "outcome": reason.class().label(),
            "reason": reason.label(),
            "message": message,
            "hint": hint,
        });
    }
    if let Some(look) = look {
        item["secondLook"] = json!(look);
    }
    item
}

pub(crate) fn target(check: &CheckSpec) -> (&'static str, String) {
    check.kind.as_ref().map_or(("unknown", String::new()), lower::describe)
}

/// Formats the result of a run: a summary, a bar for each phase, and the facts (`name=value`).
pub(crate) fn lines(check: &CheckSpec, result: &RunResult) -> Vec<Line> {
    let (kind, text) = target(check);
    let took = seconds(result.duration.as_secs_f64());
    let why = if result.reason.class() == Class::Good {
        String::new()
    } else {
        format!(" {}", result.reason.label())
    };
    let mut lines = vec![
        Line::from(format!("{kind} {text}  "))
            .then(paint(result.reason.class().label()))
            .then(format!("{why}  {took}{}", at(&result.peer))),
    ];
    if !result.message.is_empty() {
        lines.push(Line::from(&result.message).indented());
    }
    let whole = (result.duration.as_micros() as u64).max(1);
    for phase in &result.phases {
        let column = |us: u64| (us * BAR + whole / 2) / whole;
        let from = column(phase.start_us).min(BAR - 1);
        let to = column(phase.start_us + phase.duration_us).clamp(from + 1, BAR);
        let (took, pad) = (seconds(phase.duration_us as f64 / 1e6), " ".repeat(from as usize));
        let name = format!("  {:<9} {took:>9}  {pad}", phase.name);
        lines.push(Line::from(name).then(bar((to - from) as usize)));
    }
    if let Some((_, found)) = result.facts.iter().find(|(name, _)| *name == "tls.verification") {
        lines.push(format!("  WARNING: the certificate was not verified ({found})").into());
    }
    // The message of a run that failed on an oddity already explains it.
    if result.reason != Reason::Oddity {
        let notes = result.oddities.iter().map(|odd| format!("  odd: {} ({odd})", odd.meaning()));
        lines.extend(notes.map(Line::from));
    }
    for (i, failed) in result.failed.iter().enumerate() {
        let why = format!("{} {}", failed.reason.label(), failed.message);
        lines.push(format!("  attempt {} failed: {why}", i + 1).into());
    }
    lines.extend(result.path.iter().map(hop_line).map(Line::from));
    if !result.facts.is_empty() {
        let facts = result
            .facts
            .iter()
            .filter(|(name, _)| *name != "icmp.path")
            .map(|(name, value)| format!("{name}={}", fact_text(name, value)));
        lines.extend(wrapped(facts).into_iter().map(Line::from));
    }
    lines
}

/// Formats a fact for display. A fact is a named detail that a run found, such as a certificate's
/// expiry time. A certificate's times are converted from Unix seconds to dates. Other values stay
/// unchanged.
fn fact_text(name: &str, value: &str) -> String {
    let is_time = name.ends_with(".not_after") || name.ends_with(".not_before");
    let seconds = value.parse().ok().filter(|_| is_time);
    let time = seconds.and_then(|s| jiff::Timestamp::from_second(s).ok());
    time.map_or_else(|| value.to_owned(), date)
}

/// Joins facts into lines of at most [`WIDTH`] columns.
fn wrapped(facts: impl Iterator<Item = String>) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for fact in facts {
        match lines
            .last_mut()
            .filter(|line| line.chars().count() + 2 + fact.chars().count() <= WIDTH)
        {
            Some(line) => *line = format!("{line}  {fact}"),
            None => lines.push(format!("  {fact}")),
        }
    }
    lines
}

/// A hop of a trace, with its fastest, mean and slowest response: `  3  10.0.0.1  0/3 lost  0.41 ms
/// 0.52 ms 0.71 ms`.
fn hop_line(hop: &Hop) -> String {
    if hop.received == 0 {
        return format!("  {:>2}  *", hop.ttl);
    }
    let hosts: Vec<String> = hop.hosts.iter().map(ToString::to_string).collect();
    let times: Vec<String> = [hop.rtt_min_ns, hop.rtt_mean_ns, hop.rtt_max_ns]
        .iter()
        .map(|ns| seconds(*ns as f64 / 1e9))
        .collect();
    let said = if hop.error.is_empty() { String::new() } else { format!("  {}", hop.error) };
    format!(
        "  {:>2}  {:<15}  {}/{} lost  {}{said}",
        hop.ttl,
        hosts.join(" "),
        hop.sent - hop.received,
        hop.sent,
        times.join("  ")
    )
}

fn at(peer: &str) -> String {
    if peer.is_empty() { String::new() } else { format!("  from {peer}") }
}

pub(crate) fn json(check: &CheckSpec, result: &RunResult) -> Value {
    let (kind, text) = target(check);
    let phases: Vec<Value> = result
        .phases
        .iter()
        .map(|p| {
            json!({
                "name": p.name,
                "startSeconds": p.start_us as f64 / 1e6,
                "durationSeconds": p.duration_us as f64 / 1e6,
            })
        })
        .collect();
    let facts: serde_json::Map<_, _> =
        result.facts.iter().map(|(k, v)| ((*k).to_owned(), json!(v))).collect();
    let mut value = json!({
        "kind": kind,
        "target": text,
        "outcome": result.reason.class().label(),
        "reason": result.reason.label(),
        "durationSeconds": result.duration.as_secs_f64(),
        "phases": phases,
        "attempts": result.attempts,
        "failedAttempts": result.failed.iter().map(|f| json!({
            "reason": f.reason.label(),
            "message": f.message,
            "durationSeconds": f.duration.as_secs_f64(),
        })).collect::<Vec<_>>(),
        "facts": facts,
    });
    if !result.path.is_empty() {
        let hop = |h: &Hop| {
            json!({
                "ttl": h.ttl,
                "hosts": h.hosts.iter().map(ToString::to_string).collect::<Vec<_>>(),
                "sent": h.sent,
                "received": h.received,
                "rttMinSeconds": h.rtt_min_ns as f64 / 1e9,
                "rttMeanSeconds": h.rtt_mean_ns as f64 / 1e9,
                "rttMaxSeconds": h.rtt_max_ns as f64 / 1e9,
                "said": h.error, "target": h.target,
            })
        };
        value["path"] = result.path.iter().map(hop).collect();
    }
    for (key, text) in [("message", &result.message), ("peer", &result.peer)] {
        if !text.is_empty() {
            value[key] = json!(text);
        }
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_times_are_dates() {
        assert_eq!(fact_text("tls.server.not_after", "1798351821"), "2026-12-27");
        assert_eq!(fact_text("http.response.body.size", "1798351821"), "1798351821");
    }
}
