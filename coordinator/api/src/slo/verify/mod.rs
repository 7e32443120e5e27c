//! Compares the ledger of an objective, hour by hour, with a record that was made independently.
//!
//! For a probe that record is its history, which other code counts from the same reports. Both are
//! copied in one step, so even the present hour must agree. For metrics it is the source.

mod hours;
pub(crate) mod source;

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{SloUnit, Verification, VerificationResult};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::history::{Selection, Tier};
use probity_core::{State, checks, path_key, resource_key, slo};
use probity_proto::times::HOUR_US;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};
use probity_replica::SegmentFiles;
use tokio::time::Instant;

use super::status;
use crate::read::incremental::StateReader;
use hours::{Hours, add, hours_of};
use source::{MetricSources, OfSource};

/// The history of a probe with more checks than this is not read.
const CHECKS_MAX: usize = 500;

/// What the state gives to a comparison.
enum Plan {
    /// The outcome is known without reading more.
    Done(Verification),
    History(Box<OfProbe>),
    Source(Box<OfSource>),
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
    sources: Option<&dyn MetricSources>,
    objective: [String; 2],
    deadline: Instant,
) -> Result<Option<Verification>, ProposeError> {
    let [namespace, name] = objective.clone();
    let look = move |state: &State, _: &Live<'_>| plan(state, &namespace, &name);
    Ok(match node.read_state("api::slos::verify", look).await? {
        None => None,
        Some(Plan::Done(found)) => Some(found),
        Some(Plan::Source(of)) => Some(source::compare(*of, sources, objective, deadline).await),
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
    let start_us = slo::explain(state, namespace, name)?.start_us;
    if let Some(feed) = ledger.feed.clone().filter(|_| spec.probe.is_empty()) {
        found.against = "its source".to_owned();
        let unit_us = (slo::slice_us(spec).unwrap_or(0) as i64).max(HOUR_US);
        let stored = hours_of(ledger, start_us);
        return Some(Plan::Source(Box::new(OfSource { found, stored, feed, start_us, unit_us })));
    }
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
    let start_us = start_us.max(ledger.created_at_us);
    let oldest_us = state.now() - Tier::HOURS.span_us_max + HOUR_US;
    if start_us < oldest_us {
        found.not_compared.push("the hours before the latest 90 days".to_owned());
    }
    // The correction of a wrong step moves the ledger's earlier hours, but not the history.
    let era = state.meta().clock_eras.last().filter(|era| era.after_us != 0);
    let moved_us = era.map_or(0, |era| era.after_us + era.ahead_us + HOUR_US);
    if start_us < moved_us {
        found.not_compared.push("the hours before a corrected step of the clocks".to_owned());
    }
    let from_us = start_us.max(oldest_us).max(moved_us) / HOUR_US * HOUR_US;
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
