//! The command `run`: the probers of a stored probe run it once. Such a trial does not affect
//! verdicts, alerts or error budgets.

use std::process::ExitCode;

use probity_api::TriedRun;
use probity_rpc::v1::RunProbeRequest;
use serde_json::json;

use crate::args::{Format, NameArgs};
use crate::client::api::Api;
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::render::cells::{cell, duration, joined};
use crate::render::output::{Column, Line, Table, print_result};
use crate::{Outcome, exit};

const COLUMNS: &[Column<TriedRun>] = &[
    ("TARGET", |t| cell(&t.target)),
    ("PROBER", |t| cell(&t.prober)),
    ("OUTCOME", |t| t.run.as_ref().map_or_else(|| "not run".to_owned(), |run| cell(&run.reason))),
    ("TOOK", |t| duration(t.run.as_ref().map(|run| run.duration_seconds))),
    ("DETAIL", detail),
];

pub(crate) async fn run(api: &mut Api, args: NameArgs, format: Format) -> Outcome {
    let probe = lookup::find(api, &args.query(&[Kind::PROBE])?).await?.whole()?;
    let request = RunProbeRequest { namespace: probe.namespace, name: probe.name };
    let reply = api.call(async |mut c| c.run_probe(request.clone()).await).await?;
    let left_out = reply.targets_left_out;
    let mut runs = Vec::from_iter(reply.runs.into_iter().map(probity_coordinator::tried_run));
    runs.sort_by_key(is_good);
    let good = runs.iter().filter(|run| is_good(run)).count();
    let has_passed = good > 0 && good == runs.len();
    print_result(format, &json!({"runs": runs, "targetsLeftOut": left_out}), || {
        let result = if has_passed { "PASSED" } else { "FAILED" };
        let summary =
            format!("{result}  {}: {good} of {} runs succeeded", request.name, runs.len());
        let mut lines = vec![Line::from(summary)];
        lines.extend(Table::of(COLUMNS, &runs).lines());
        if left_out > 0 {
            lines.push(format!("{left_out} more targets were not run").into());
        }
        lines
    });
    Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}

fn is_good(tried: &TriedRun) -> bool {
    tried.run.as_ref().is_some_and(|run| run.reason == probity_api::Outcome::GOOD)
}

fn detail(tried: &TriedRun) -> String {
    let texts = tried.run.iter().flat_map(|run| [&run.message, &run.body_excerpt]).flatten();
    joined(texts.chain(&tried.error).cloned(), ": ")
}
