//! Opens and closes the routes that have hours.

use probity_proto::v1::*;

use crate::alerting::muting::hours;
use crate::alerting::recipients::routes;
use crate::state::State;
use crate::table::path_key;

fn hours_of<'a>(state: &'a State, namespace: &str, name: &str) -> Option<&'a RouteHours> {
    routes::find(state, namespace, name)?.hours.as_ref()
}

/// Stores what the leader has computed, unless the route has changed meanwhile.
pub(crate) fn switch(state: &mut State, op: &SwitchRoutes) {
    for new in &op.routes {
        if new.hours.is_none() || hours_of(state, &new.namespace, &new.route) != new.hours.as_ref()
        {
            continue;
        }
        let since_us = match hours::record(state, &new.namespace, &new.route) {
            Some(old) if old.is_open == new.is_open => old.since_us,
            None if !new.is_open => 0,
            Some(_) | None => state.now(),
        };
        state.route_hours.put(RouteHoursRecord { since_us, ..new.clone() });
        state.current.routed.insert(new.namespace.clone());
    }
}

/// Forgets a route that was deleted, or has no hours any more.
pub(crate) fn on_route_changed(state: &mut State, namespace: &str, name: &str) {
    if hours_of(state, namespace, name).is_none() {
        state.route_hours.remove(&path_key([namespace, name]));
    }
}
