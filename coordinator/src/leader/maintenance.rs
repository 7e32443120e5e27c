//! Plans the windows of recurring maintenances while this coordinator is the leader.
//!
//! The leader computes the start and end times well in advance, and stores them in the replicated
//! state. So the next windows are already known, even if the cluster has no leader for hours.

use std::time::Duration;

use jiff::Timestamp;
use probity_coordinator_node::dates;
use probity_coordinator_node::look_timer::LookTimer;
use probity_coordinator_node::{Node, ProposeError};
use probity_core::bounds::PLANNED_MAX;
use probity_core::{Unplanned, unplanned};
use probity_proto::v1::command::Op;
use probity_proto::v1::{MaintenancePlan, PlanMaintenance};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::calendar::maintenance::windows;

/// How often the leader checks whether resources have changed.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How often the leader checks whether more maintenance windows must be planned. A change to any
/// resource triggers this check sooner.
const PLAN_EVERY: Duration = Duration::from_secs(30);
/// Maximum number of maintenances whose windows are planned in one command.
const PLANS_MAX: usize = 100;

/// Plans windows while this member leads.
pub(crate) async fn run(node: Node, stop: CancellationToken) {
    let mut timer = LookTimer::new(&node, LOOK_EVERY);
    // The resource revision for which all windows are planned, and when to check again.
    let mut planned: Option<(u64, Instant)> = None;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = timer.wait(planned.is_none()) => {}
        }
        if !node.leadership.borrow().leading {
            planned = None;
            continue;
        }
        let Ok(revision) = node.query(|state, _| state.meta().resource_revision).await else {
            continue;
        };
        if planned.is_some_and(|(seen, until)| seen == revision && Instant::now() < until) {
            continue;
        }
        planned = None;
        if let Ok(true) = plan_next(&node).await {
            planned = Some((revision, Instant::now() + PLAN_EVERY));
        }
    }
}

/// Plans the windows of one batch of maintenances. Returns whether it was the last batch.
async fn plan_next(node: &Node) -> Result<bool, ProposeError> {
    let found = node.query(|state, _| (unplanned(state, PLANS_MAX), state.now())).await?;
    let (unplanned, now_us) = found;
    let complete = unplanned.len() < PLANS_MAX;
    if unplanned.is_empty() {
        return Ok(complete);
    }
    let now = dates::timestamp(now_us);
    let plans = move || unplanned.into_iter().filter_map(|next| plan(next, now)).collect();
    let plans: Vec<MaintenancePlan> =
        probity_coordinator_node::tasks::run_blocking(plans).await.unwrap_or_default();
    if !plans.is_empty() {
        let op = Op::PlanMaintenance(PlanMaintenance { plans });
        node.propose(Node::command(op)).await?;
    }
    Ok(complete)
}

fn plan(next: Unplanned, now: Timestamp) -> Option<MaintenancePlan> {
    let Unplanned { maintenance, generation, spec, new_schedule } = next;
    // A window that has begun is planned only for a new schedule: a person may have ended it.
    let windows = windows(&spec, now, PLANNED_MAX + 1);
    let is_wanted = |start_us: i64| new_schedule || start_us > now.as_microsecond();
    let windows: Vec<_> = windows.into_iter().filter(|w| is_wanted(w.start_us)).collect();
    if windows.is_empty() {
        let name = format!("{}/{}", maintenance.namespace, maintenance.name);
        let (cron, zone) = (spec.cron, spec.time_zone);
        tracing::warn!(maintenance = name, cron, zone, "could not plan the next windows");
        return None;
    }
    let (namespace, name) = (maintenance.namespace, maintenance.name);
    Some(MaintenancePlan { namespace, name, generation, windows, new_schedule })
}
