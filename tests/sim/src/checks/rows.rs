//! Checks R1, R2 and R9 by comparing the runs and rows of the probers with the account of the
//! cluster.
//!
//! A prober never executes a planned run twice without a restart. An event in the simulation must
//! explain each missed run, and a jump of a clock may skip only the runs in the time that it jumps
//! over.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use probity_core::{State, account};
use probity_proto::reason::{Class, from_number};
use probity_proto::v1::*;

/// An assignment, and some of its slots.
type Slots = (u64, Range<u64>);

/// The runs and rows of all probers, and their acknowledgements.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    /// Every run, by assignment and slot.
    ran: BTreeSet<(u64, u64)>,
    /// The runs of a slot that had been run before, by a prober whose clock was wrong.
    repeats: u64,
    ran_in_life: BTreeSet<(usize, u64, u64, u64)>,
    /// The runs that each sent row reports. The key identifies the row as (spool id, sequence
    /// number). Each run is a pair of (assignment, slot number).
    sent: BTreeMap<(String, u64), Vec<(u64, u64)>>,
    /// The slots that each sent row reports as missed.
    missed: BTreeMap<(String, u64), Vec<Slots>>,
    /// The highest acknowledged sequence number of each spool.
    acked: BTreeMap<String, u64>,
}

impl Rows {
    /// Records that prober `p` starts slot `n` of an assignment. Returns an error message if the
    /// same process has already run that slot. `life` identifies the process, so a repeat after a
    /// restart is not reported.
    pub(crate) fn started(
        &mut self,
        (p, life): (usize, u64),
        assignment: u64,
        n: u64,
    ) -> Option<String> {
        let fresh = self.ran_in_life.insert((p, life, assignment, n));
        (!fresh).then(|| format!("prober {p} ran slot {n} of assignment {assignment} twice"))
    }

    pub(crate) fn ran(&mut self, assignment: u64, n: u64) {
        if !self.ran.insert((assignment, n)) {
            self.repeats += 1;
        }
    }

    /// A prober has left slots that were in the future. It runs them again when their time comes.
    pub(crate) fn went_back(&mut self, p: usize) {
        self.ran_in_life.retain(|(prober, ..)| *prober != p);
    }

    pub(crate) fn sent(&mut self, rows: &[ReportRow]) {
        for row in rows {
            let mut n = row.first_n;
            let (mut runs, mut missed) = (Vec::new(), Vec::new());
            for run in &row.outcomes {
                let slots = n..n + u64::from(run.count);
                if from_number(run.reason).class() == Class::Missed {
                    missed.push((row.assignment, slots));
                } else {
                    runs.extend(slots.map(|n| (row.assignment, n)));
                }
                n += u64::from(run.count);
            }
            self.sent.insert((row.spool_id.clone(), row.sequence), runs);
            self.missed.insert((row.spool_id.clone(), row.sequence), missed);
        }
    }

    pub(crate) fn acked(&mut self, ack: &RowsAck) {
        let known = self.acked.entry(ack.spool_id.clone()).or_default();
        *known = (*known).max(ack.sequence);
    }

    /// R2: no run is counted twice, and no run is invented.
    pub(crate) fn counted_once(&self, state: &State) -> Option<String> {
        let counted = counted(state);
        // A repeat is a real run. It can count as unplanned, but never for its slot.
        let unplanned = account::total(state, state.now()).extra;
        let ran = self.ran.len() as u64 + self.repeats.min(unplanned);
        (counted > ran).then(|| format!("{counted} runs are counted, but only {ran} were made"))
    }

    /// Returns the runs in acknowledged rows. A prober that starts with a wrong clock after a crash
    /// can run a slot that an earlier row has reported as missed, even from a spool that it has
    /// lost. That slot is counted already.
    fn acked_runs(&self) -> BTreeSet<(u64, u64)> {
        let mut acked = BTreeSet::new();
        let mut missed: BTreeMap<u64, Vec<&Range<u64>>> = BTreeMap::new();
        // The ids of a prober's spools end in a rising number.
        let mut oldest_first: Vec<_> = self.acked.iter().collect();
        oldest_first.sort_by_key(|(spool, _)| spool.len());
        for (spool, sequence) in oldest_first {
            let rows = (spool.clone(), 0)..=(spool.clone(), *sequence);
            for (key, runs) in self.sent.range(rows) {
                let is_first_report = |(assignment, n): &&(u64, u64)| {
                    missed.get(assignment).is_none_or(|all| !all.iter().any(|s| s.contains(n)))
                };
                acked.extend(runs.iter().filter(is_first_report));
                for (assignment, slots) in self.missed.get(key).into_iter().flatten() {
                    missed.entry(*assignment).or_default().push(slots);
                }
            }
        }
        acked
    }

    /// Checks that the cluster has counted every run that it acknowledged to a prober (R2). Returns
    /// a description of the loss if `state` lacks acknowledged rows or runs.
    pub(crate) fn lost(&self, state: &State) -> Option<String> {
        for (spool, sequence) in &self.acked {
            let prober = state
                .probers
                .iter()
                .find(|p| p.spool_id == *spool || p.retired_spools.contains(spool));
            let owner = spool.rsplit_once('-').map_or("", |(name, _)| name);
            match prober {
                _ if *sequence == 0 => {}
                // The retired spools of a removed prober are not remembered.
                None if was_removed(state, owner) => {}
                Some(p) if p.spool_id != *spool || p.last_sequence >= *sequence => {}
                Some(p) => {
                    return Some(format!(
                        "spool {spool} was acknowledged up to {sequence}, but the state has it \
                         only up to {}",
                        p.last_sequence
                    ));
                }
                None => {
                    return Some(format!(
                        "spool {spool} was acknowledged up to {sequence}, but the state does not \
                         know it"
                    ));
                }
            }
        }
        let (counted, acked) = (counted(state), self.acked_runs().len() as u64);
        // Invalid rows are rejected and counted in `refused_rows`.
        (counted < acked && state.meta().refused_rows == 0)
            .then(|| format!("{acked} runs were acknowledged, but only {counted} are counted"))
    }
}

/// Returns how many runs the cluster has counted. Besides good and bad runs, this includes the runs
/// of sick probers, and the failures in zones that do not count yet. It also includes unplanned
/// runs, such as a run after its assignment has ended.
fn counted(state: &State) -> u64 {
    let total = account::total(state, state.now());
    let missed = |reason: Reason| total.missed.get(&(reason as u32)).copied().unwrap_or(0);
    let set_aside = missed(Reason::ProberSick) + missed(Reason::NeverWorked);
    // No prober makes the runs of a job.
    let job = account::of_check(state, super::trials::JOB, state.now());
    total.good + total.bad + total.extra + set_aside - (job.good + job.bad)
}

/// Whether an operator removed the prober at some time.
fn was_removed(state: &State, prober: &str) -> bool {
    state
        .audit
        .iter()
        .any(|a| a.action == "remove" && a.subject.strip_prefix("Prober/") == Some(prober))
}

/// Events in this simulation that explain missed slots.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Excuses {
    pub(crate) probers_stopped: bool,
    pub(crate) clocks_set: bool,
    pub(crate) spools_lost: bool,
    /// An upper bound on the slots that probers skipped because their estimate of cluster time
    /// jumped ahead.
    pub(crate) skipped_max: u64,
    /// The reported bad runs before the first good run of their assignment.
    pub(crate) early_failures: u64,
}

/// Checks that every missed slot has a known cause, such as a stopped prober (R9). `excuses` says
/// which causes occurred in this simulation. Returns an error message if more slots were missed
/// than these causes explain.
pub(crate) fn unexplained_misses(state: &State, excuses: Excuses) -> Option<String> {
    let Excuses { probers_stopped, clocks_set, spools_lost, skipped_max, early_failures } = excuses;
    let removed = state.probers.iter().any(|p| was_removed(state, &p.name));
    let total = account::total(state, state.now());
    let at_most = |reason: Reason| match reason {
        // Faults of game days make a prober look sick, because only its own checks fail.
        Reason::AssignedLate | Reason::ProberSick => u64::MAX,
        Reason::ProberOff if probers_stopped || clocks_set => u64::MAX,
        Reason::SpoolReplaced if spools_lost => u64::MAX,
        Reason::SpoolDropped if clocks_set || spools_lost => u64::MAX,
        Reason::ProberLost if removed => u64::MAX,
        Reason::Overloaded => skipped_max,
        Reason::NeverWorked => early_failures,
        _ => 0,
    };
    let found = total.missed.iter().find(|(reason, n)| **n > at_most(from_number(**reason as i32)));
    found.map(|(reason, n)| {
        let reason = from_number(*reason as i32);
        format!(
            "{n} slots are missed({}), but events in this simulation explain only {}",
            reason.label(),
            at_most(reason)
        )
    })
}

/// R10: the ledger of an SLO must agree with the account of its probe. Missing runs are neither
/// good nor bad. A ledger leaves out those of a zone in which the probe has only failed so far.
pub(crate) fn ledger_differs(state: &State, probe: &str) -> Option<String> {
    let ledger = state.ledgers.get(&format!("default/{probe}"))?;
    // If the probe is older than its SLO, the account also has runs from before the ledger existed.
    let mut created = state.checks.iter().filter(|c| c.probe == probe).map(|c| c.created_at_us);
    let mut retired_created =
        state.retired_checks.iter().filter(|c| c.probe == probe).map(|c| c.created_at_us);
    if created.any(|at| at < ledger.created_at_us)
        || retired_created.any(|at| at < ledger.created_at_us)
    {
        return None;
    }
    let account = account::of_probe(state, "default", probe, state.now());
    let hourly = ledger.series.iter().max_by_key(|s| s.width_us)?;
    let (mut good, mut bad, mut missed) = (0, 0, 0);
    for bucket in &hourly.buckets {
        good += bucket.good;
        bad += bucket.bad;
        missed += bucket.missed;
    }
    if account.missed.contains_key(&(Reason::NeverWorked as u32)) {
        missed = account.missed_total().max(missed);
    }
    let (ledger, account) =
        ((good, bad, missed), (account.good, account.bad, account.missed_total()));
    (ledger != account).then(|| {
        format!(
            "the ledger of {probe} has {ledger:?} as (good, bad, \
        missed), but the account has {account:?}"
        )
    })
}
