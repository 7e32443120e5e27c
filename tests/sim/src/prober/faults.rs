//! The faults of a simulated prober: their orders, their events, and the end of their leases.

use super::*;

impl World {
    pub(super) fn fault_event(&mut self, p: usize, id: &str, state: FaultState, detail: &str) {
        let cluster = self.probers[p].cluster_us(self.now);
        let Some(process) = &mut self.probers[p].process else { return };
        process.session.faults.on_event(
            id,
            state,
            detail.to_owned(),
            UndoClass::Automatic,
            cluster,
        );
        process.session.save_faults();
    }

    pub(super) fn apply_fault_actions(&mut self, p: usize) {
        let now = self.now;
        let prober = &mut self.probers[p];
        let (clock_us, cluster) = (prober.lease_clock_us(now), prober.cluster_us(now));
        let Some(process) = &mut prober.process else { return };
        for action in process.session.fault_actions(cluster) {
            match action {
                FaultAction::Start { fault_id, lease_us, not_after_us, .. } => {
                    let order = Order { id: fault_id, lease_us, not_after_us };
                    if let Err(broken) =
                        process.engine.start(order, &mut prober.journal, clock_us, now)
                    {
                        return self.violate("R4", broken);
                    }
                    self.counts.add("game-day fault started");
                }
                FaultAction::Renew { fault_id, lease_us } => {
                    process.engine.renew(&fault_id, lease_us, clock_us, now)
                }
                FaultAction::End { fault_id, reason } => {
                    process.engine.end(&fault_id, &reason, clock_us)
                }
            }
        }
        let events = match process.engine.run_steps(&mut prober.journal, clock_us) {
            Ok(events) => events,
            Err(broken) => return self.violate("R6", broken),
        };
        let started = events.iter().any(|(_, state, _)| *state == FaultState::Active);
        for (id, state, detail) in events {
            self.fault_event(p, &id, state, &detail);
        }
        if started {
            self.after_a_fault_began(p);
        }
    }

    pub(super) fn end_leases(&mut self, p: usize) {
        let (now, drift) = (self.now, 2 * self.plan.max_drift_ppm);
        let prober = &mut self.probers[p];
        let clock_us = prober.lease_clock_us(now);
        let Some(process) = &mut prober.process else { return };
        let events = match process.engine.run_steps(&mut prober.journal, clock_us) {
            Ok(events) => events,
            Err(broken) => return self.violate("R6", broken),
        };
        if let Some(broken) = process.engine.outlived(now, drift) {
            return self.violate("R5", broken);
        }
        for (id, state, why) in events {
            self.counts.add("game-day fault ended by its lease");
            self.fault_event(p, &id, state, &why);
        }
    }
}
