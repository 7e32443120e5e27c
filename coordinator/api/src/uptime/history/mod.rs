//! Reads the history of probes, for `/api/v1/history` and for the web pages.
//!
//! The history is stored in time buckets. The replica's thread only looks up where the requested
//! buckets are, and another thread reads their files.

mod outages;
mod period;
mod sums;
mod targets;
mod uptime;

use std::collections::{BTreeMap, BTreeSet};

pub use period::Period;
use period::Steps;
use probity_api::{Answer, History};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::history::{Selection, Times};
use probity_core::{State, checks, resource_key};
use probity_proto::ResourceKind;
use probity_proto::check::CheckName;
use probity_proto::v1::CheckRecord;
use probity_replica::SegmentFiles;
use sums::Sums;
use targets::Targets;
use uptime::{Timing, Uptime};

use crate::fleet::as_of::as_of;
use crate::fleet::zones::names::pools_by_label;
use crate::read::error::{ViewError, not_found};
use crate::read::hidden_keys::with_real_key;
use crate::read::incremental::StateReader;

/// Maximum number of checks whose history is read for a single request. If the request names
/// several probes, each probe gets an equal share of this limit, and as many removed targets.
pub(crate) const CHECKS_MAX: usize = 500;
/// Maximum number of removed targets that are counted as left out.
const LEFT_OUT_MAX: usize = 10_000;

/// A probe, or one of its targets.
#[derive(Debug, Clone, Default)]
pub struct HistoryOf {
    /// The namespace of the probe.
    pub namespace: String,
    /// The name of the probe.
    pub probe: String,
    /// The key of the target. `None`: all targets, including removed ones.
    pub target: Option<String>,
}

impl HistoryOf {
    /// The name of the check of its target, or else the start that the names of its checks share.
    fn name(&self) -> String {
        let target = self.target.as_deref().unwrap_or_default();
        CheckName { namespace: &self.namespace, probe: &self.probe, target }.to_string()
    }

    /// Returns at most `limit` of its current checks, and the number of those that were left out.
    fn checks<'a>(&self, state: &'a State, limit: usize) -> (Vec<&'a CheckRecord>, usize) {
        if self.target.is_some() {
            return (Vec::from_iter(state.checks.get(&self.name())), 0);
        }
        let mut all = checks::records_of_probe(state, &self.namespace, &self.probe);
        (all.by_ref().take(limit).collect(), all.count())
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
    of: HistoryOf,
    sums: Sums,
    uptime: Uptime,
    /// How many removed targets still fit. A probe whose current targets do not all fit has none.
    room: usize,
    targets_left_out: usize,
    /// The removed targets that did not fit.
    removed_left_out: BTreeSet<String>,
}

impl Reading {
    fn begin(state: &State, of: HistoryOf, steps: Steps, limit: usize) -> Reading {
        let (checks, targets_left_out) = of.checks(state, limit);
        let current = checks.iter().map(|c| (c.target_key.clone(), c.created_at_us / 1_000));
        let oldest = checks.iter().copied().min_by_key(|check| check.created_at_us);
        Reading {
            of,
            sums: Sums::default(),
            uptime: Uptime::new(steps, Timing::of(state, oldest), Targets::new(current)),
            room: if targets_left_out == 0 { limit } else { 0 },
            targets_left_out,
            removed_left_out: BTreeSet::new(),
        }
    }

    /// Whether the history of a target of the probe is read.
    fn admits(&mut self, key: &str) -> bool {
        if self.uptime.targets.has(key) {
            return true;
        }
        if self.of.target.as_ref().is_some_and(|wanted| wanted != key) || self.targets_left_out > 0
        {
            return false;
        }
        if self.room == 0 {
            if self.removed_left_out.len() < LEFT_OUT_MAX {
                self.removed_left_out.insert(key.to_owned());
            }
            return false;
        }
        self.room -= 1;
        self.uptime.targets.add(key, &Times::default());
        true
    }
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
        let current = probes.iter().flat_map(|of| of.checks(state, limit).0);
        let mut checks = BTreeSet::from_iter(current.map(|check| check.check.clone()));
        checks.extend(probes.iter().filter(|of| of.target.is_some()).map(HistoryOf::name));
        let mut selection = Selection::by_date(state, steps.tier, checks, steps.time_us());
        let mut readings = Vec::new();
        for of in probes {
            let reading = Reading::begin(state, of, steps, limit);
            if reading.of.target.is_none() && reading.room > 0 {
                selection.add_removed_targets(state, &reading.of.name(), limit);
            }
            readings.push(reading);
        }
        (selection, steps, readings)
    };
    let (selection, steps, mut readings) = node.read_state("history", select).await?;
    let files = node.history_files();
    node.run_blocking(move || {
        let load = |hash| files.as_ref()?.read(hash);
        let missing_files = selection.read_pieces(load, |check, piece| {
            let Some(CheckName { namespace, probe, target }) = CheckName::parse(check) else {
                return;
            };
            let is_own = |r: &&mut Reading| r.of.probe == probe && r.of.namespace == namespace;
            for reading in readings.iter_mut().filter(is_own) {
                if !reading.admits(target) {
                    continue;
                }
                reading.uptime.add(target, piece, &pools);
                reading.sums.add(steps, piece, &pools);
            }
        });
        let finish = |reading: Reading| {
            let targets_left_out = reading.targets_left_out + reading.removed_left_out.len();
            let mut history =
                History { targets_left_out, missing_files, ..reading.sums.into_history(steps) };
            reading.uptime.fill(&mut history);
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
    let asked = of.clone();
    let find = move |state: &State, live: &Live<'_>| {
        let owner = [asked.namespace.as_str(), asked.probe.as_str()];
        let target = asked.target.as_ref().map(|shown| with_real_key(state, &owner, shown));
        state.resources.get(&key).map(|_| (as_of(state, live), target))
    };
    let Some((as_of, target)) = node.read_state("history", find).await? else {
        let HistoryOf { namespace, probe, .. } = of;
        return Ok(Err(not_found(format!("no probe {probe:?} in namespace {namespace:?}"))));
    };
    let of = HistoryOf { target, ..of };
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
