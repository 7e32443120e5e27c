//! Commits the opening and closing of routes with hours, while this coordinator leads.

use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::dates;
use probity_coordinator_node::look_timer::LookTimer;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_core::alerting::hours;
use probity_core::bounds::SWITCHED_ROUTES_MAX;
use probity_proto::ResourceKind;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{Resource, RouteHoursRecord, SwitchRoutes};
use tokio_util::sync::CancellationToken;

use crate::calendar::route_hours::state_at;

const LOOK_EVERY: Duration = Duration::from_millis(500);

pub(crate) async fn run(node: Node, stop: CancellationToken) {
    let mut timer = LookTimer::new(&node, LOOK_EVERY);
    let mut has_work = true;
    while stop.run_until_cancelled(timer.wait(has_work)).await.is_some() {
        if node.leadership.borrow().leading {
            // The next look finds what was not committed.
            let has_hours = stop.run_until_cancelled(switch_due(&node)).await;
            has_work = !matches!(has_hours, Some(Ok(false)));
        }
    }
}

/// Returns whether any route has hours.
async fn switch_due(node: &Node) -> Result<bool, ProposeError> {
    let add = |all: &mut Vec<_>, state: &State, _: &Live<'_>, resource: &Resource| {
        if let Some(Spec::Route(route)) = &resource.spec
            && route.hours.is_some()
        {
            let known = hours::record(state, &resource.namespace, &resource.name);
            let known = known.filter(|known| known.hours == route.hours).cloned();
            all.push(known.unwrap_or_else(|| RouteHoursRecord {
                namespace: resource.namespace.clone(),
                route: resource.name.clone(),
                hours: route.hours.clone(),
                ..RouteHoursRecord::default()
            }));
        }
    };
    let all = api::fold_kind(node, ResourceKind::Route, Vec::new(), add).await?;
    let has_hours = !all.is_empty();
    let now = dates::timestamp(node.now_us());
    let switched = |known: RouteHoursRecord| {
        let found = state_at(known.hours.as_ref()?, now);
        let (is_open, until_us) =
            found.map_or((true, i64::MAX), |(is_open, until)| (is_open, until.as_microsecond()));
        if (is_open, until_us) == (known.is_open, known.until_us) {
            return None;
        }
        if found.is_none() {
            tracing::warn!(known.namespace, known.route, "unknown time zone: the route stays open");
        }
        Some(RouteHoursRecord { is_open, until_us, ..known })
    };
    let routes: Vec<_> = all.into_iter().filter_map(switched).take(SWITCHED_ROUTES_MAX).collect();
    if !routes.is_empty() {
        node.propose(Node::command(Op::SwitchRoutes(SwitchRoutes { routes }))).await?;
    }
    Ok(has_hours)
}
