//! The leader's work for push checks. It commits the next times of each cron pattern, and whether
//! it can use each token. The core needs both to decide whether a job's silence is a bad run.

use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::dates;
use probity_coordinator_node::look_timer::LookTimer;
use probity_coordinator_node::tasks;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::bounds::{PUSH_MESSAGE_BYTES_MAX, PUSH_PLANS_MAX};
use probity_core::{State, push};
use probity_proto::text::shorten;
use probity_proto::v1::command::Op;
use probity_proto::v1::{PlanPushChecks, PushPlan, PushRecord};
use tokio_util::sync::CancellationToken;

use super::schedule::due_times_us;
use super::tokens::{Table, Tokens};

/// How often the leader looks at the push checks.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Plans the push checks while this member leads.
pub(crate) async fn run(node: Node, tokens: Tokens, stop: CancellationToken) {
    let mut timer = LookTimer::new(&node, LOOK_EVERY);
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = timer.wait(node.agenda().has_push_checks) => {}
        }
        if node.leadership.borrow().leading {
            // The next look finds what was not committed.
            let _ = plan_next(&node, &tokens).await;
        }
    }
}

/// Plans one batch of the checks that need it.
async fn plan_next(node: &Node, tokens: &Tokens) -> Result<(), ProposeError> {
    if node.query(|state, _| state.push_checks.is_empty()).await? {
        return Ok(());
    }
    let table = tokens.current(node).await?;
    let for_search = table.clone();
    let see = move |found: &mut Vec<_>, state: &State, _: &Live<'_>, record: &PushRecord| {
        let is_outdated = push::unplanned_after_us(record).is_some()
            || record.problem != token_problem(&for_search, record);
        if is_outdated && let Some(check) = state.checks.get(&record.check) {
            found.push((record.clone(), check.generation));
        }
    };
    let found = api::fold(node, |state| &state.push_checks, Vec::new(), see).await?;
    if found.is_empty() {
        return Ok(());
    }
    let plans = move || {
        let plans =
            found.iter().filter_map(|(record, generation)| plan(&table, record, *generation));
        plans.take(PUSH_PLANS_MAX).collect()
    };
    let plans: Vec<PushPlan> = tasks::run_blocking(plans).await.unwrap_or_default();
    if !plans.is_empty() {
        node.propose(Node::command(Op::PlanPushChecks(PlanPushChecks { plans }))).await?;
    }
    Ok(())
}

fn token_problem(table: &Table, record: &PushRecord) -> String {
    shorten(table.problem(&record.check).unwrap_or_default(), PUSH_MESSAGE_BYTES_MAX)
}

/// Returns `None` if the record needs no change.
fn plan(table: &Table, record: &PushRecord, generation: u64) -> Option<PushPlan> {
    let spec = record.spec.as_ref()?;
    let times = push::unplanned_after_us(record)
        .map(|after_us| due_times_us(spec, dates::date_us(after_us)));
    let (due_us, problem) = match times.unwrap_or(Ok(Vec::new())) {
        Ok(due_us) => (due_us, token_problem(table, record)),
        // This host may lack a time zone that an earlier leader knew.
        Err(problem) => (Vec::new(), shorten(&problem, PUSH_MESSAGE_BYTES_MAX)),
    };
    let is_news = !due_us.is_empty() || problem != record.problem;
    is_news.then(|| PushPlan { check: record.check.clone(), generation, due_us, problem })
}
