//! The bounds of the commands that bring the counts and the periods of SLOs.

use probity_proto::v1::*;
use prost::Message;

use super::{FieldChecks, OBJECTIVES_MAX, PLAN_BYTES_MAX, PLANNED_MAX, POINTS_MAX, TEXT_BYTES_MAX};

impl FieldChecks {
    pub(super) fn put_counts(&mut self, op: &PutCounts) {
        let points = op.objectives.iter().map(|counts| counts.points.len()).sum();
        self.at_most("the command", op.objectives.len(), OBJECTIVES_MAX, "objectives");
        self.at_most("the command", points, POINTS_MAX, "points");
        for counts in &op.objectives {
            self.resource(&counts.namespace, &counts.slo);
            let bytes = counts.group.as_ref().map_or(0, Message::encoded_len);
            self.at_most("a group", bytes, TEXT_BYTES_MAX, "bytes");
            let bytes = counts.as_events.as_ref().map_or(0, Message::encoded_len);
            self.at_most("an indicator", bytes, PLAN_BYTES_MAX, "bytes");
        }
    }

    pub(super) fn plan_periods(&mut self, op: &PlanPeriods) {
        self.at_most("the plan", op.plans.len(), OBJECTIVES_MAX, "objectives");
        for plan in &op.plans {
            self.resource(&plan.namespace, &plan.slo);
            if let Some(calendar) = &plan.calendar {
                self.name("the start", &calendar.start).name("the time zone", &calendar.time_zone);
            }
            self.at_most("the plan of an SLO", plan.edges_us.len(), PLANNED_MAX, "edges");
        }
    }
}
