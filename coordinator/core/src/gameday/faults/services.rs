//! Says which calls through Services of Kubernetes may have passed the faults of a plan.

use std::collections::BTreeSet;

use probity_proto::footprint::written_name;
use probity_proto::v1::*;

use super::roles;

/// One text for each step that a known Service bypasses. Such a step cannot prove a pass.
pub(in crate::gameday) fn bypasses(plan: &GameDayPlan) -> BTreeSet<String> {
    let describe = |step: &PlannedStep| {
        let services = roles::listed(step.bypassing_services.iter().map(String::as_str));
        format!(
            "calls through the Service {services} bypass step {}, because it also leads to pods \
             outside the peer group: widen the group, or name the Service in `to`",
            written_name(&step.name)
        )
    };
    plan.steps.iter().filter(|step| !step.bypassing_services.is_empty()).map(describe).collect()
}

pub(in crate::gameday) fn warnings(plan: &GameDayPlan) -> Vec<String> {
    let mut found = Vec::from_iter(bypasses(plan));
    if !plan.unread_services.is_empty() {
        found.push(format!(
            "cannot read the Services of the peers, so calls through them may pass the fault ({}): \
             name them in `to`",
            plan.unread_services
        ));
    }
    found
}
