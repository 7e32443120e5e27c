//! Estimates how much work a command is.
//!
//! A coordinator applies most commands in less than a millisecond. But a command that changes
//! 10,000 resources takes as long as a leader election, and would delay the coordinator's
//! heartbeats. So the coordinator recognises such a command in advance, and applies it on another
//! thread (`replica/src/apply_job.rs`).

use probity_proto::times::HOUR_US;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::checks;
use crate::resources::windows;
use crate::slo::references;
use crate::state::State;
use crate::table::path_key;

/// Whether a command will take long to apply. The function estimates how many checks, resources and
/// ledgers the command changes in total. The command is long if that total exceeds `rows_max`.
pub fn is_long(state: &State, command: &Command, rows_max: usize) -> bool {
    let checks_of = |namespace: &str, probe: &str| {
        checks::records_of_probe(state, namespace, probe).take(rows_max + 1).count()
    };
    if windows::is_due(state, command.time_us) && state.checks.len() > rows_max {
        return true;
    }
    // After a pause, each assignment and each ledger has to catch up.
    if command.time_us.saturating_sub(state.now()) > HOUR_US && state.checks.len() > rows_max {
        return true;
    }
    match &command.op {
        Some(Op::SetClock(_)) => state.checks.len() + state.ledgers.len() > rows_max,
        Some(Op::ApplyResources(op)) => {
            let put = op.put.iter().map(|new| match &new.spec {
                Some(Spec::Probe(probe)) => {
                    1 + probe.targets.len() + checks_of(&new.namespace, &new.name)
                }
                Some(Spec::Slo(slo)) => 1 + checks_of(&new.namespace, &slo.probe),
                Some(Spec::BurnRatePolicy(_)) => 1 + state.ledgers.len(),
                _ if references::is_resolved_into_slos(&new.kind) => 1 + state.objectives.len(),
                Some(Spec::Maintenance(new)) if new.pause_probing => 1 + state.checks.len(),
                _ => 1,
            });
            let deleted = op.delete.iter().map(|key| 1 + checks_of(&key.namespace, &key.name));
            let within = |rows, more| Some(rows + more).filter(|rows| *rows <= rows_max);
            put.chain(deleted).try_fold(0, within).is_none()
        }
        Some(Op::DiscoverTargets(op)) => {
            op.targets.len() + checks_of(&op.namespace, &op.probe) > rows_max
        }
        Some(Op::RevokeGrants(_)) => state.checks.len() > rows_max,
        Some(Op::StartDrill(_) | Op::AbortDrill(_)) => state.resources.len() > rows_max,
        Some(Op::AcceptTargets(op)) => {
            let found = state.discoveries.get(&path_key([&op.namespace, &op.probe]));
            let held = found.map_or(0, |discovery| discovery.held.len());
            held + checks_of(&op.namespace, &op.probe) > rows_max
        }
        // Each of these commands can move up to 1,000 checks to other probers (`rebalance.rs`).
        Some(
            Op::FleetChange(_)
            | Op::RemoveProber(_)
            | Op::PlanMaintenance(_)
            | Op::EndMaintenance(_),
        ) => state.checks.len() > rows_max,
        Some(Op::Tick(_)) => !state.passes.is_empty() && state.checks.len() > rows_max,
        _ => false,
    }
}
