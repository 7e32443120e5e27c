//! Implements `probity runner`, which runs commands and journeys until a signal stops it.

use std::path::PathBuf;
use std::process::ExitCode;

use probity_otel::Otel;
use probity_runner::{Offer, Offers, Runner, RunnerConfig};

use super::server;
use crate::args::{RunnerArgs, RunnerCommand};
use crate::render::output::{print_err, print_out};
use crate::{Fail, Outcome};

pub(crate) async fn run(args: RunnerArgs) -> Outcome {
    if let Some(RunnerCommand::Install { dir }) = args.command {
        return install(dir);
    }
    let config = RunnerConfig::load(&args.config.unwrap_or_default()).map_err(Fail::misuse)?;
    if args.check { check(config).await } else { serve(config).await }
}

async fn serve(config: RunnerConfig) -> Outcome {
    server::begin("info", &Otel::default());
    let stop = server::stop_on_signal();
    let runner = Runner::bind(config).await.map_err(Fail::no)?;
    let offers = runner.offers().await.map_err(|error| Fail::no(error.to_string()))?;
    for (kind, offer) in list(&offers) {
        if let Some(obstacle) = &offer.obstacle {
            tracing::warn!(kind, name = offer.name, obstacle, "cannot run yet");
        }
    }
    tracing::info!(socket = ?runner.socket(), isolation = offers.isolation, "runner is ready");
    stop.run_until_cancelled(runner.serve()).await;
    Ok(ExitCode::SUCCESS)
}

async fn check(config: RunnerConfig) -> Outcome {
    let runner = Runner::bind_privately(config).await.map_err(Fail::no)?;
    let offers = runner.offers().await.map_err(|error| Fail::no(error.to_string()))?;
    for (kind, offer) in list(&offers) {
        print_out!("{kind} {}: {}", offer.name, offer.obstacle.as_deref().unwrap_or("ok"));
    }
    print_out!("isolation: {}", offers.isolation);
    let is_complete = list(&offers).all(|(_, offer)| offer.obstacle.is_none());
    Ok(if is_complete { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn list(offers: &Offers) -> impl Iterator<Item = (&'static str, &Offer)> {
    let commands = offers.commands.iter().map(|offer| ("command", offer));
    commands.chain(offers.journeys.iter().map(|offer| ("journeys", offer)))
}

fn install(dir: Option<PathBuf>) -> Outcome {
    let is_chosen = dir.is_some();
    let (dir, chromium) =
        probity_runner::install(dir, |line| print_err!("+ {line}")).map_err(Fail::no)?;
    print_out!("Playwright is in {}, and uses {}.", dir.display(), chromium.display());
    if is_chosen {
        print_out!("Write `playwright: {}` in runner.yaml.", dir.display());
    }
    Ok(ExitCode::SUCCESS)
}
