//! Reads the history of probes, for `/api/v1/history` and for the web pages.
//!
//! The history is stored in time buckets. The replica's thread only looks up where the requested
//! buckets are, and another thread reads their files.

mod outages;
mod period;
mod sums;
mod uptime;

use std::collections::BTreeMap;

pub use period::Period;
use probity_api::{Answer, History};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::history::{Piece, Selection};
use probity_core::{State, checks, resource_key};
use probity_proto::ResourceKind;
use probity_proto::check::CheckName;
use probity_replica::SegmentFiles;
use sums::Sums;
use uptime::{Timing, Uptime};

use crate::as_of::as_of;
use crate::error::{ViewError, not_found};
use crate::incremental::StateReader;
use crate::zones::names::pools_by_label;

/// Maximum number of checks whose history is read for a single request. If the request names
/// several probes, each probe gets an equal share of this limit.
pub(crate) const CHECKS_MAX: usize = 500;

/// A probe, or one of its targets.
#[derive(Debug, Clone, Default)]
pub struct HistoryOf {
    /// The namespace of the probe.
    pub namespace: String,
    /// The name of the probe.
    pub probe: String,
    /// The key of the target. `None`: all current targets.
    pub target: Option<String>,
}

impl HistoryOf {
    /// Returns the names of the probe's checks, at most `limit` of them, and the number of checks
    /// that were left out. If `self.target` is set, returns only the check for that target.
    fn checks(&self, state: &State, limit: usize) -> (Vec<String>, usize) {
        let (namespace, probe) = (self.namespace.as_str(), self.probe.as_str());
        if let Some(target) = &self.target {
            return (vec![CheckName { namespace, probe, target }.to_string()], 0);
        }
        let mut all = checks::records_of_probe(state, namespace, probe);
        (all.by_ref().take(limit).map(|check| check.check.clone()).collect(), all.count())
    }
}

/// Reads one history for each of `probes`, in their order. The caller must check access rights.
/// The probers of `up` are one zone.
pub(crate) async fn histories(
    node: &impl StateReader,
    probes: Vec<HistoryOf>,
    period: Period,
) -> Result<Vec<History>, ProposeError> {
    let pools = node.read_state("history", |state, _| pools_by_label(state)).await?;
    read(node, probes, period, pools).await
}

/// What has been read of one probe.
struct Reading {
    sums: Sums,
    uptime: Uptime,
    targets_left_out: usize,
}

/// `pools` renames stored zones, and merges those that get the same name.
async fn read(
    node: &impl StateReader,
    probes: Vec<HistoryOf>,
    period: Period,
    pools: BTreeMap<String, String>,
) -> Result<Vec<History>, ProposeError> {
    let select = move |state: &State, live: &Live<'_>| {
        let limit = (CHECKS_MAX / probes.len().max(1)).max(1);
        let steps = period.steps(live.now_us);
        let mut owners = BTreeMap::<String, Vec<usize>>::new();
        let mut readings = Vec::new();
        for (place, probe) in probes.iter().enumerate() {
            let (checks, targets_left_out) = probe.checks(state, limit);
            let uptime = Uptime::new(steps, Timing::of(state, checks.first()), checks.len());
            checks.into_iter().for_each(|check| owners.entry(check).or_default().push(place));
            readings.push(Reading { sums: Sums::default(), uptime, targets_left_out });
        }
        let checks = owners.keys().cloned().collect();
        (Selection::by_date(state, steps.tier, checks, steps.time_us()), steps, owners, readings)
    };
    let (selection, steps, owners, mut readings) = node.read_state("history", select).await?;
    let files = node.history_files();
    node.run_blocking(move || {
        let load = |hash| files.as_ref()?.read(hash);
        let missing_files = selection.read_pieces(load, |check, piece| {
            let target = CheckName::parse(check).map_or("", |name| name.target);
            for place in owners.get(check).into_iter().flatten() {
                let Reading { sums, uptime, .. } = &mut readings[*place];
                uptime.add(target, piece, &pools);
                if let Piece::Runs(zone, cells) = piece {
                    sums.add(steps, pools.get(zone).map_or(zone, String::as_str), cells);
                }
            }
        });
        let finish = |Reading { sums, uptime, targets_left_out }| {
            let mut history =
                History { targets_left_out, missing_files, ..sums.into_history(steps) };
            uptime.fill(&mut history);
            history
        };
        readings.into_iter().map(finish).collect()
    })
    .await
}

/// Answers `/api/v1/history/NAMESPACE/PROBE`.
pub(crate) async fn answer(
    node: &impl StateReader,
    of: HistoryOf,
    period: Period,
) -> Result<Result<Answer<History>, ViewError>, ProposeError> {
    let key = resource_key(ResourceKind::Probe.name(), &of.namespace, &of.probe);
    let find =
        move |state: &State, live: &Live<'_>| state.resources.get(&key).map(|_| as_of(state, live));
    let Some(as_of) = node.read_state("history", find).await? else {
        let HistoryOf { namespace, probe, .. } = of;
        return Ok(Err(not_found(format!("no probe {probe:?} in namespace {namespace:?}"))));
    };
    let by_label = read(node, vec![of.clone()], period, BTreeMap::new());
    let mut body = by_label.await?.pop().unwrap_or_default();
    let pools = node.read_state("history", |state, _| pools_by_label(state)).await?;
    if !pools.is_empty() {
        let pooled = read(node, vec![of], period, pools).await?.pop().unwrap_or_default();
        // A new step may have begun between the two reads.
        if pooled.from == body.from {
            body.pools = pooled.zones;
        }
    }
    Ok(Ok(Answer { as_of, body }))
}
