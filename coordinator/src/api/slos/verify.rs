//! Compares the ledger of an objective, hour by hour, with a record that was made independently.
//!
//! For a probe that record is its history, which other code counts from the same reports. Both are
//! copied in one step, so even the present hour must agree.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{Difference, SloUnit, Tally, Verification, VerificationResult};
use probity_core::history::{Selection, Tier};
use probity_core::{State, checks, path_key, resource_key, slo};
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};
use probity_replica::SegmentFiles;

use super::status;
use crate::api::convert::timestamp;
use crate::api::incremental::StateReader;
use crate::node::{Live, ProposeError};

const HOUR_US: i64 = Tier::HOURS.width_us;
/// The history of a probe with more checks than this is not read.
const CHECKS_MAX: usize = 500;
/// How many differing buckets an answer lists.
const DIFFERENCES_MAX: usize = 20;

/// The good and bad counts of each hour since 1970.
type Hours = BTreeMap<i64, (u64, u64)>;

/// What the state gives to a comparison.
enum Plan {
    /// The outcome is known without reading more.
    Done(Verification),
    History(Box<OfProbe>),
}

struct OfProbe {
    found: Verification,
    stored: Hours,
    selection: Selection,
    /// Before this time, the SLO may have counted other runs than those of the history.
    same_since_us: i64,
    limits_duration: bool,
}

/// Verifies one objective. Returns `None` for a composite, which has no counts.
pub(super) async fn objective(
    node: &impl StateReader,
    namespace: &str,
    name: &str,
) -> Result<Option<Verification>, ProposeError> {
    let (namespace, name) = (namespace.to_owned(), name.to_owned());
    let look = move |state: &State, _: &Live<'_>| plan(state, &namespace, &name);
    Ok(match node.read_state("api::slos::verify", look).await? {
        None => None,
        Some(Plan::Done(found)) => Some(found),
        Some(Plan::History(of)) => {
            let files = node.history_files();
            let load = move |hash| files.as_ref()?.read(hash);
            Some(node.run_blocking(move || with_history(*of, load)).await?)
        }
    })
}

fn plan(state: &State, namespace: &str, name: &str) -> Option<Plan> {
    let (resource, spec) = slo::find(state, namespace, name).filter(|(_, s)| s.parts.is_empty())?;
    let ledger = state.ledgers.get(&path_key([namespace, name]))?;
    let mut found = Verification {
        result: VerificationResult::Unknown,
        against: format!("the history of probe {}", spec.probe),
        unit: status::unit(spec),
        ..Verification::default()
    };
    let checks = checks_of(state, namespace, &spec.probe);
    let obstacle = match found.unit {
        SloUnit::Runs if checks.len() <= CHECKS_MAX => None,
        SloUnit::Runs => Some(format!("the probe has had more than {CHECKS_MAX} targets")),
        _ => Some("the history does not keep the runs of each time slice".to_owned()),
    };
    if let Some(obstacle) = obstacle {
        found.not_compared.push(obstacle);
        return Some(Plan::Done(found));
    }
    let start_us = slo::explain(state, namespace, name)?.start_us.max(ledger.created_at_us);
    let kept_us = state.now() - Tier::HOURS.kept_us + HOUR_US;
    if start_us < kept_us {
        found.not_compared.push("the history keeps only the newest 90 days".to_owned());
    }
    let from_us = start_us.max(kept_us) / HOUR_US * HOUR_US;
    let key = resource_key(ResourceKind::Probe.name(), namespace, &spec.probe);
    let probe_us = state.resources.get(&key).map_or(0, |probe| probe.created_at_us);
    let is_untouched = [probe_us, resource.updated_at_us] == [ledger.created_at_us; 2];
    Some(Plan::History(Box::new(OfProbe {
        found,
        stored: hours_of(ledger, from_us),
        selection: Selection::of(state, Tier::HOURS, checks, from_us..i64::MAX),
        same_since_us: if is_untouched { 0 } else { resource.updated_at_us.max(probe_us) },
        limits_duration: spec.max_duration_us > 0,
    })))
}

/// The checks of a probe, with those of removed targets. Returns at most one more than the limit.
fn checks_of(state: &State, namespace: &str, probe: &str) -> BTreeSet<String> {
    let unnamed = state.retired_checks.get(&path_key([namespace, probe]));
    let retired =
        unnamed.into_iter().chain(state.retired_checks.prefix(&key::prefix(&[namespace, probe])));
    let current = checks::records_of_probe(state, namespace, probe).map(|check| &check.check);
    current.chain(retired.map(|check| &check.check)).take(CHECKS_MAX + 1).cloned().collect()
}

fn hours_of(ledger: &LedgerRecord, from_us: i64) -> Hours {
    let hourly = ledger.series.iter().filter(|series| series.width_us == HOUR_US as u64);
    let hours =
        hourly.flat_map(|series| &series.buckets).map(|b| (b.index as i64, (b.good, b.bad)));
    hours.filter(|(hour, (good, bad))| *hour >= from_us / HOUR_US && good + bad > 0).collect()
}

fn with_history(of: OfProbe, load: impl FnMut(u64) -> Option<Vec<u8>>) -> Verification {
    let OfProbe { mut found, stored, selection, same_since_us, limits_duration } = of;
    // A later cell can take back the runs of a sick prober, so single cells can be negative.
    let mut history: BTreeMap<i64, (i64, i64)> = BTreeMap::new();
    let missing_files = selection.read(load, |_, _, cells| {
        for cell in cells {
            let (good, bad) = history.entry(cell.index).or_default();
            *good += cell.counts.good;
            *bad += cell.counts.bad + cell.counts.excused;
        }
    });
    if missing_files > 0 {
        let why = format!("{missing_files} files of the history are missing on this coordinator");
        found.not_compared.push(why);
        return found;
    }
    let first_kept = history.keys().next().copied().unwrap_or(i64::MAX);
    let (mut before_history, mut before_change) = (0, 0);
    for hour in stored.keys().chain(history.keys()).collect::<BTreeSet<_>>() {
        let (good, bad) = stored.get(hour).copied().unwrap_or_default();
        let (other_good, other_bad) = history.get(hour).copied().unwrap_or_default();
        let mut other = (other_good.max(0) as u64, other_bad.max(0) as u64);
        if limits_duration {
            // The history does not know which good runs were too slow for the SLO.
            let slow = bad.saturating_sub(other.1).min(other.0);
            other = (other.0 - slow, other.1 + slow);
        }
        let is_equal = (good, bad) == other;
        if *hour < first_kept {
            before_history += 1;
        } else if !is_equal && hour * HOUR_US < same_since_us {
            before_change += 1;
        } else {
            add(&mut found, CountUnit::Runs, *hour, [(good, bad), other], is_equal);
        }
    }
    for (hours, why) in [
        (before_history, "before the history begins"),
        (before_change, "with other counts, from before the SLO was created or last changed"),
    ] {
        found.not_compared.extend((hours > 0).then(|| format!("{hours} h {why}")));
    }
    if limits_duration {
        let why = "which runs were too slow: the history knows only the number of runs, and \
                   which failed";
        found.not_compared.push(why.to_owned());
    }
    if stored.is_empty() && history.is_empty() {
        found.not_compared.push("no run has been counted yet".to_owned());
    }
    found
}

/// Adds one compared hour: its stored counts, and then those of the other record.
fn add(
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
        found.differences.push(Difference { start: timestamp(hour * HOUR_US), stored, recomputed });
        found.differences.drain(..found.differences.len().saturating_sub(DIFFERENCES_MAX));
    }
    found.result = match found.different {
        0 => VerificationResult::Equal,
        _ => VerificationResult::Different,
    };
}
