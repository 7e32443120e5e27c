//! The fault engine of a simulated prober, which needs no kernel. It drives the production
//! [`Lifecycle`], and keeps a journal that survives the process. It checks the rules R4 to R6
//! against the simulation's true time.

use std::collections::{BTreeMap, BTreeSet};

use probity_core::gameday::LEASE_US;
use probity_proto::v1::FaultState;
use probity_scenario::{Lease, Lifecycle, Step};

/// How much longer than its lease a fault may last.
const GRACE_US: u64 = 1_000_000;

#[derive(Debug)]
struct Active {
    /// When the fault's lease was last renewed. This is the simulation's exact time, not a reading
    /// of the host's clock.
    renewed_at: u64,
    ends_by: u64,
}

/// Starts and ends the faults of one simulated prober process. It only tracks the faults, and
/// changes nothing on the real host.
#[derive(Debug)]
pub(crate) struct Engine {
    rules: Lifecycle,
    active: BTreeMap<String, Active>,
}

impl Default for Engine {
    fn default() -> Engine {
        Engine { rules: Lifecycle::new(usize::MAX), active: BTreeMap::new() }
    }
}

/// The id of a fault, its new state, and the reason.
pub(crate) type Change = (String, FaultState, String);

/// A host's record of its faults. It survives restarts of the process.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    /// Faults that were started and not undone.
    pub(crate) open: BTreeSet<String>,
    /// All faults that ever started on this host. None may start twice.
    started: BTreeSet<String>,
}

/// The order to start a fault.
#[derive(Debug)]
pub(crate) struct Order {
    pub(crate) id: String,
    pub(crate) lease_us: u64,
    pub(crate) not_after_us: u64,
}

impl Engine {
    /// Whether a fault disturbs the probes of this host.
    pub(crate) fn disturbs(&self) -> bool {
        !self.active.is_empty()
    }

    /// Starts a fault. Returns an error if a fault with this id has started before, which R4
    /// forbids.
    ///
    /// `clock_us` is the current time on the host's clock, and the lease is measured from it. `now`
    /// is the simulation's exact time, which is used to verify that the fault ends on time.
    pub(crate) fn start(
        &mut self,
        order: Order,
        journal: &mut Journal,
        clock_us: u64,
        now: u64,
    ) -> Result<(), String> {
        if !journal.started.insert(order.id.clone()) {
            return Err(format!("fault {} started a second time", order.id));
        }
        let lease = Lease::new(clock_us, order.lease_us, order.not_after_us);
        self.rules.admit(&order.id, Vec::new(), lease)?;
        self.active.insert(
            order.id,
            Active { renewed_at: now, ends_by: now.saturating_add(order.not_after_us) },
        );
        Ok(())
    }

    pub(crate) fn renew(&mut self, id: &str, lease_us: u64, clock_us: u64, now: u64) {
        if let Some(active) = self.active.get_mut(id) {
            self.rules.renew(id, lease_us, clock_us);
            active.renewed_at = now;
        }
    }

    pub(crate) fn end(&mut self, id: &str, reason: &str, clock_us: u64) {
        self.rules.end(id, reason, clock_us);
    }

    /// Carries out the steps that are due. An error means that rule R6 is broken.
    pub(crate) fn run_steps(
        &mut self,
        journal: &mut Journal,
        clock_us: u64,
    ) -> Result<Vec<Change>, String> {
        let mut changes = Vec::new();
        while let Some((id, step)) = self.rules.take_step(clock_us) {
            let reason = self.rules.end_reason(&id, clock_us).unwrap_or("active").to_owned();
            match step {
                Step::Record => {
                    journal.open.insert(id.clone());
                }
                Step::Apply if !journal.open.contains(&id) => {
                    return Err(format!("fault {id} is applied before it is recorded"));
                }
                Step::Apply => {
                    changes.push((id.clone(), FaultState::Active, reason.clone()));
                    changes.push((id.clone(), FaultState::Seen, reason));
                }
                Step::Undo => {
                    self.active.remove(&id);
                    changes.push((id.clone(), FaultState::Undone, reason));
                }
                Step::Forget if self.active.contains_key(&id) => {
                    return Err(format!("fault {id} is forgotten before it is undone"));
                }
                Step::Forget => {
                    journal.open.remove(&id);
                }
            }
            self.rules.finish_step(&id, Ok(()), clock_us);
        }
        Ok(changes)
    }

    /// R5: finds a fault that should have ended. Clocks may differ by `drift_ppm`.
    pub(crate) fn outlived(&self, now: u64, drift_ppm: u64) -> Option<String> {
        let slack = |us: u64| us / 1_000_000 * drift_ppm + GRACE_US;
        self.active.iter().find_map(|(id, a)| {
            let unrenewed = now.saturating_sub(a.renewed_at);
            let lease = LEASE_US as u64;
            let beyond = now.saturating_sub(a.ends_by);
            if unrenewed > lease + slack(lease) {
                Some(format!(
                    "fault {id} is still active {} ms after its last renewal, but its lease is {} \
                     ms",
                    unrenewed / 1_000,
                    lease / 1_000
                ))
            } else if beyond > slack(600_000_000) {
                Some(format!(
                    "fault {id} is still active {} ms after its planned end",
                    beyond / 1_000
                ))
            } else {
                None
            }
        })
    }
}
