//! The limits of the commands in which the leader commits times of a calendar.

use probity_proto::v1::*;

use super::{
    FieldChecks, NAMESPACE_MAINTENANCES_MAX, PLANNED_MAX, PUSH_PLANS_MAX, SWITCHED_ROUTES_MAX,
    TEXT_BYTES_MAX,
};

impl FieldChecks {
    pub(super) fn plan_maintenance(&mut self, op: &PlanMaintenance) {
        self.at_most("the plan", op.plans.len(), NAMESPACE_MAINTENANCES_MAX, "maintenances");
        for plan in &op.plans {
            // The plan can also contain the current window, hence one more than `PLANNED_MAX`.
            self.resource(&plan.namespace, &plan.name).at_most(
                "the plan of a maintenance window",
                plan.windows.len(),
                PLANNED_MAX + 1,
                "windows",
            );
        }
    }

    pub(super) fn plan_push_checks(&mut self, op: &PlanPushChecks) {
        self.at_most("the plan", op.plans.len(), PUSH_PLANS_MAX, "checks");
        for plan in &op.plans {
            self.name("the check", &plan.check)
                .at_most("the plan of a check", plan.due_us.len(), PLANNED_MAX, "times")
                .at_most("the problem", plan.problem.len(), TEXT_BYTES_MAX, "bytes");
        }
    }

    pub(super) fn switch_routes(&mut self, op: &SwitchRoutes) {
        self.at_most("the command", op.routes.len(), SWITCHED_ROUTES_MAX, "routes");
        for route in &op.routes {
            self.resource(&route.namespace, &route.route);
            if let Some(hours) = &route.hours {
                self.name("the time zone", &hours.time_zone);
            }
        }
    }
}
