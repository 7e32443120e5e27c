//! Computes the expected numbers of planned, good, bad and missed slots. It follows the same rules
//! as the core, but shares no code with the core.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::reason::Class;
use probity_proto::slots::Schedule;
use probity_proto::v1::*;

use crate::common::*;

/// The expected counts of outcomes, computed separately from the core.
#[derive(Default)]
pub(crate) struct Ledger {
    /// (spool id, last sequence number, retired spool ids) of each prober.
    pub(crate) spools: BTreeMap<String, (String, u64, BTreeSet<String>)>,
    /// How far each assignment has been counted: the number of the next slot to count, by
    /// assignment id.
    pub(crate) known: BTreeMap<u64, u64>,
    pub(crate) good: u64,
    pub(crate) bad: u64,
    pub(crate) missed: BTreeMap<u32, u64>,
    pub(crate) extra: u64,
    /// The number of slots that the reported rows skipped. For example, if an assignment's row ends
    /// with slot 4 and its next row starts with slot 7, two slots were skipped.
    pub(crate) gaps: u64,
}

impl Ledger {
    /// Accepts `row` if it is next in its prober's sequence, and remembers the new position.
    /// Returns whether the row was accepted. A new spool restarts the sequence at 1.
    pub(crate) fn is_next_row(&mut self, row: &ReportRow) -> bool {
        let (spool, last, retired) = self.spools.entry(row.prober.clone()).or_default();
        let fresh = *spool != row.spool_id && row.sequence == 1 && !retired.contains(&row.spool_id);
        if fresh {
            retired.insert(std::mem::replace(spool, row.spool_id.clone()));
            *last = 1;
            return true;
        }
        let next = *spool == row.spool_id && row.sequence == *last + 1;
        *last += u64::from(next);
        next
    }

    /// Adds a row's outcomes to the expected counts. `present` is the row's assignment, looked up
    /// in the state before the row is applied. It is `None` if the assignment has ended and left
    /// the state.
    pub(crate) fn count_row(&mut self, row: &ReportRow, present: Option<&AssignmentRecord>) {
        if !self.is_next_row(row) {
            return;
        }
        let outcomes =
            row.outcomes.iter().flat_map(|o| std::iter::repeat_n(o.reason(), o.count as usize));
        let Some(a) = present else {
            self.extra += outcomes.filter(|r| r.class() != Class::Missed).count() as u64;
            return;
        };
        let end = if a.until_us == 0 { u64::MAX } else { due_before(a, a.until_us).max(a.first_n) };
        let known = self.known.entry(a.id).or_insert(a.first_n);
        self.gaps += row.first_n.min(end).saturating_sub(*known);
        *known = (*known).max(row.first_n.min(end));
        for (n, reason) in (row.first_n..).zip(outcomes) {
            let outside = n < a.first_n || n >= end;
            match reason.class() {
                _ if !outside && n < *known => continue,
                Class::Missed if outside => {}
                _ if outside => self.extra += 1,
                Class::Good => self.good += 1,
                Class::Bad => self.bad += 1,
                Class::Missed => *self.missed.entry(reason as u32).or_default() += 1,
            }
            if !outside {
                *known = n + 1;
            }
        }
    }
}

/// The number of slots due before `t`, over all assignments that ever existed.
pub(crate) fn planned(world: &World, t: i64) -> u64 {
    world
        .history
        .values()
        .map(|a| {
            // A slot that is due exactly at `t` counts as soon as it is reported.
            let t = if a.next_n > due_before(a, t) { t + 1 } else { t };
            due_before(a, if a.until_us == 0 { t } else { a.until_us.min(t) })
                .saturating_sub(a.first_n)
        })
        .sum()
}

fn due_before(a: &AssignmentRecord, t: i64) -> u64 {
    Schedule { interval_us: a.interval_us, phase_us: a.phase_us }.first_at_or_after(t)
}
