//! The hours of a ledger, and the result of comparing them one by one.

use std::collections::BTreeMap;

use probity_api::{Difference, Tally, Verification, VerificationResult};
use probity_coordinator_node::dates;
use probity_proto::times::HOUR_US;
use probity_proto::v1::{CountUnit, LedgerRecord};

use crate::slo::status;

/// How many differing hours an answer lists.
const DIFFERENCES_MAX: usize = 20;

/// The good and bad counts of each hour since 1970.
pub(super) type Hours = BTreeMap<i64, (u64, u64)>;

/// The hours from `from_us` on that have counts.
pub(super) fn hours_of(ledger: &LedgerRecord, from_us: i64) -> Hours {
    let hourly = ledger.series.iter().filter(|series| series.width_us == HOUR_US as u64);
    let hours =
        hourly.flat_map(probity_core::slo::packing::all).map(|b| (b.index as i64, (b.good, b.bad)));
    hours.filter(|(hour, (good, bad))| *hour >= from_us / HOUR_US && good + bad > 0).collect()
}

/// Adds one compared hour: its stored counts, and then those of the other record.
pub(super) fn add(
    found: &mut Verification,
    unit: CountUnit,
    hour: i64,
    both: [(u64, u64); 2],
    is_equal: bool,
) {
    let [stored, recomputed] = both.map(|(good, bad)| Tally {
        good: status::amount(unit, good),
        bad: status::amount(unit, bad),
    });
    for (sum, part) in [(&mut found.stored, stored), (&mut found.recomputed, recomputed)] {
        *sum = Tally { good: sum.good + part.good, bad: sum.bad + part.bad };
    }
    found.compared += 1;
    if !is_equal {
        found.different += 1;
        found.differences.push(Difference {
            start: dates::of_ledger(hour * HOUR_US),
            stored,
            recomputed,
        });
        found.differences.drain(..found.differences.len().saturating_sub(DIFFERENCES_MAX));
    }
    found.result = match found.different {
        0 => VerificationResult::Equal,
        _ => VerificationResult::Different,
    };
}
