//! The command `probe -f`: runs each check of resource files once, from this host, and reports the
//! results to a CI job. It succeeds only with evidence: a check that could not be run fails the
//! command, and so do files with nothing to run (rule R15).

pub(crate) mod args;
mod checks;
mod report;
mod results;

use std::process::ExitCode;
use std::sync::Arc;

use jiff::Timestamp;
use probity_prober::kinds::{ContextConfig, run_boxed, runs_max};
use probity_prober::policy::AddressPolicy;
use probity_prober::{ProbeContext, RunInfo};
use tokio::sync::Semaphore;

use crate::args::{Global, ProbeFilesArgs};
use crate::cmd::shared::own_runner;
use crate::render::output::print_error;
use crate::{Outcome, exit};
use checks::Planned;
use report::Report;
use results::{CheckResult, Finding};

pub(crate) async fn run(args: &ProbeFilesArgs, global: &Global) -> Outcome {
    probity_rpc::crypto::install();
    probity_server::descriptors::raise_limit();
    let mut report = Report::begin(global.output);
    let probes = checks::read_probes(args, global).inspect_err(|fail| report.refuse(fail))?;
    let runner = own_runner::start(args.runner.as_deref()).await;
    let runner = runner.inspect_err(|fail| report.refuse(fail))?;
    let context = Arc::new(ProbeContext::new(ContextConfig {
        address_policy: AddressPolicy::Anywhere,
        secrets_dir: args.secrets_dir.clone(),
        runner: runner.as_ref().map(|runner| runner.socket().to_owned()),
        ..ContextConfig::default()
    }));
    let turns = Arc::new(Semaphore::new(runs_max().min(args.parallel.into())));
    let mut tasks = Vec::new();
    for (id, planned) in checks::plan(&probes, args).await {
        let task = tokio::spawn(run_check(context.clone(), turns.clone(), id.to_string(), planned));
        tasks.push((id, task));
    }
    // The results come in the order of the files, so that two reports can be compared.
    for (number, (id, task)) in (1..).zip(tasks) {
        let finding = task.await.unwrap_or_else(|error| Finding::NotRun(error.to_string()));
        if let (Some(dir), Finding::Ran(_, run)) = (&args.recordings, &finding)
            && let Some(recording) = &run.recording
            && let Err(error) = own_runner::save(dir, number, recording)
        {
            print_error(format!("cannot save the recording of {id} in {}: {error}", dir.display()));
        }
        report.add(CheckResult { id, finding });
    }
    Ok(if report.finish() { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}

async fn run_check(
    context: Arc<ProbeContext>,
    turns: Arc<Semaphore>,
    name: String,
    planned: Planned,
) -> Finding {
    let spec = match planned {
        Planned::Run(spec) => spec,
        Planned::Known(finding) => return finding,
    };
    let _turn = turns.acquire().await;
    let started_at_us = Timestamp::now().as_microsecond();
    let info = RunInfo { check: &name, started_at_us, ..RunInfo::default() };
    let result = run_boxed(&context, &spec, &info).await;
    Finding::Ran(spec, Box::new(result))
}
