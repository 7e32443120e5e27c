//! The command `drill`: starts drills, waits for their end, and prints what they found.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use probity_api::{Drill, DrillOutcome, GameDayResult, List, Object};
use probity_rpc::v1::{AbortDrillRequest, StartDrillRequest};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::gameday;
use crate::args::{DrillArgs, Every, Format};
use crate::client::api::{Api, request_id};
use crate::client::kind::Kind;
use crate::render::drill_report;
use crate::render::output::{print_err, print_out, print_result};
use crate::{Fail, Outcome, exit};

/// The command polls, because the list of drills can have more pages than a watch sends.
pub(crate) const READ_EVERY: Duration = Duration::from_millis(500);
/// How long the command waits for a new leader.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn run(api: &mut Api, args: DrillArgs, format: Format) -> Outcome {
    if args.abort {
        abort(api, args.names, 0).await?;
        print_out!("aborted");
        return Ok(ExitCode::SUCCESS);
    }
    let request = StartDrillRequest {
        owner: String::new(),
        request_id: request_id(),
        namespace: api.namespace.clone(),
        probes: args.names.clone(),
        quick: args.quick,
        deliver: args.deliver.clone(),
        every_us: if let Some(Every::Us(us)) = args.every { us } else { 0 },
        unschedule: args.every == Some(Every::Off),
        dry_run: false,
    };
    if request.unschedule {
        api.call(async |mut c| c.start_drill(request.clone()).await).await?;
        print_out!("schedule removed");
        return Ok(ExitCode::SUCCESS);
    }
    let dry = StartDrillRequest { dry_run: true, ..request.clone() };
    let probes = api.call(async |mut c| c.start_drill(dry.clone()).await).await?.probes;
    let subject = match probes.as_slice() {
        [only] => only.clone(),
        all => format!("{} probes", all.len()),
    };
    let question = format!("page the real receivers of {subject}, once for each failure mode?");
    if args.deliver == "marked" && !args.yes && !gameday::confirm(&question)? {
        return Err(Fail::no("not run"));
    }
    let listen = |kind| signal(kind).map_err(|e| Fail::no(format!("cannot wait for Ctrl-C: {e}")));
    let signals = [listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?];
    let number = api.call(async |mut c| c.start_drill(request.clone()).await).await?.number;
    if args.detach {
        let started = read(api, &probes).await?;
        let line = format!("drill of {subject} started; `probity get drills` shows its progress");
        print_result(format, &as_list(&started), || vec![line]);
        return Ok(ExitCode::SUCCESS);
    }
    let hint = if args.quick { "" } else { "; --quick finds the same gaps sooner" };
    print_err!("drilling copies of {subject}{hint}");
    let drills = follow(api, &probes, number, signals).await?;
    print_result(format, &as_list(&drills), || match drills.as_slice() {
        [only] if !args.all => drill_report::of_one(only),
        all => drill_report::map(all),
    });
    let any = |result| drills.iter().any(|drill| drill.status.result.as_ref() == Some(result));
    let passed = drills.iter().filter(|d| d.status.result == Some(GameDayResult::Passed));
    if drills.len() < probes.len() {
        let text = "results are missing: a probe was deleted, or drilled again";
        return Err(Fail::new(exit::INCONCLUSIVE, text));
    }
    Ok(ExitCode::from(if any(&GameDayResult::Aborted) {
        exit::ABORTED
    } else if any(&GameDayResult::Failed) {
        exit::NO
    } else if passed.count() < drills.len() {
        exit::INCONCLUSIVE
    } else {
        0
    }))
}

fn as_list(drills: &[Object<Drill>]) -> serde_json::Value {
    serde_json::to_value(List { items: drills.to_vec(), next: None }).unwrap_or_default()
}

pub(crate) async fn abort(api: &mut Api, probes: Vec<String>, number: u64) -> Result<(), Fail> {
    let (request_id, namespace) = (request_id(), api.namespace.clone());
    let request = AbortDrillRequest { request_id, namespace, probes, number };
    api.call(async |mut c| c.abort_drill(request.clone()).await).await.map(drop)
}

/// Reads the newest drills of `probes`, which are sorted.
pub(crate) async fn read(api: &mut Api, probes: &[String]) -> Result<Vec<Object<Drill>>, Fail> {
    let mut drills = api.get::<List<Drill>>(&api.list_path(Kind::Drill)).await?.items;
    drills.retain(|drill| probes.binary_search(&drill.metadata.name).is_ok());
    Ok(drills)
}

/// Waits until the drills with this number have ended. A signal aborts them.
async fn follow(
    api: &mut Api,
    probes: &[String],
    number: u64,
    [mut interrupt, mut terminate]: [Signal; 2],
) -> Result<Vec<Object<Drill>>, Fail> {
    let goes_on = |fail: Fail| {
        let text = format!("{}; the drill continues: see `probity get drills`", fail.message);
        Fail::new(fail.code, text)
    };
    let (mut answered_at, mut reported) = (Instant::now(), BTreeSet::new());
    // An ended drill is kept here, because a schedule can replace it while others still run.
    let (mut open, mut ended) = (probes.to_vec(), Vec::new());
    while !open.is_empty() {
        let is_signalled = tokio::select! {
            () = tokio::time::sleep(READ_EVERY) => false,
            _ = interrupt.recv() => true,
            _ = terminate.recv() => true,
        };
        if is_signalled {
            abort(api, Vec::new(), number).await.map_err(goes_on)?;
        }
        let drills = match read(api, &open).await {
            Ok(drills) => drills,
            Err(fail) if fail.code != exit::UNREACHABLE => return Err(goes_on(fail)),
            Err(fail) if answered_at.elapsed() > RECONNECT_TIMEOUT => return Err(goes_on(fail)),
            Err(_) => continue,
        };
        answered_at = Instant::now();
        open.clear();
        for drill in drills.into_iter().filter(|drill| drill.status.number <= number) {
            if probes.len() == 1 && !drill.status.quick {
                report_progress(&drill.status, &mut reported);
            }
            if drill.status.number == number && drill.status.result.is_some() {
                ended.push(drill);
                continue;
            }
            open.push(drill.metadata.name);
        }
    }
    ended.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
    Ok(ended)
}

fn report_progress(drill: &Drill, reported: &mut BTreeSet<String>) {
    for mode in &drill.modes {
        let is_done = !matches!(mode.outcome, DrillOutcome::Running | DrillOutcome::NotShown);
        if is_done && reported.insert(mode.mode.clone()) {
            print_err!("  {}/{} {}: {}", reported.len(), drill.shown(), mode.title, mode.outcome);
        }
    }
}
