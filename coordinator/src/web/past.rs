//! Reads historical data for the web pages: histories, events and budgets.
//!
//! These functions do not check the viewer's roles, but the read API does. So a handler first
//! fetches its subject, such as a probe, through the read API. Only then does it call these
//! functions.

use std::collections::BTreeMap;

use jiff::Timestamp;
use probity_api::{History, Probe};
use probity_coordinator_api::histories;
use probity_coordinator_api::history::{HistoryOf, Period};
use probity_coordinator_api::{self as api, Scope, spending, surroundings};
use probity_coordinator_node::{Node, dates};
use probity_core::history::Tier;
use probity_pages::surroundings::{Spending, Surroundings};
use probity_pages::{ProbeRow, RANGES, TargetUptime, shown_targets};
use probity_proto::check::CheckName;
use probity_proto::v1::EpisodeRecord;
use serde::Deserialize;
use tokio::time::Instant;

use super::reader::Reader;
use super::viewers::{ProbeKeys, Problem, Uptimes};

/// The overview waits for its uptimes if the cluster has at most this many checks.
const UPTIMES_AT_ONCE_MAX: usize = 16;
pub(super) const HOUR_S: i64 = 3_600;
/// The shortest step of a history.
pub(super) const BUCKET_S: i64 = Tier::MINUTES.width_us / 1_000_000;
/// Each live update redraws a chart of up to this length.
pub(super) const LIVE_RANGE_MAX_S: i64 = 4 * HOUR_S;
/// The shortest range of a chart.
const RANGE_MIN_S: i64 = RANGES[0].2 * 60;

/// The range of a chart as query parameters: a name such as `24h`, or two Unix times in seconds.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct RangeQuery {
    range: String,
    from: Option<u32>,
    to: Option<u32>,
    /// The key of the only target to show.
    pub(super) target: Option<String>,
}

impl RangeQuery {
    /// The range that the viewer has selected in a chart.
    pub(super) fn zoom(&self) -> Option<(Timestamp, Timestamp)> {
        let time = |second: u32| Timestamp::from_second(second.into()).ok();
        Some((time(self.from?)?, time(self.to?)?)).filter(|(from, to)| from < to)
    }

    /// Returns the requested time span of a chart, both as a name such as `24h` and as a `Period`.
    /// The name is empty if the request gives `from` and `to`.
    ///
    /// The default is 30 minutes, or else the shortest range with 30 runs.
    pub(super) fn period(&self, interval_s: i64, age_s: i64) -> (&'static str, Period) {
        if let Some((from, to)) = self.zoom() {
            return ("", period_between(from.as_second() - BUCKET_S, to.as_second()));
        }
        let wanted_s = 30 * interval_s.max(60);
        let chosen = RANGES.into_iter().find(|(word, ..)| *word == self.range);
        let usual = RANGES.into_iter().find(|(.., minutes)| minutes * 60 >= wanted_s);
        let (word, _, minutes) = chosen.or(usual).unwrap_or(RANGES[RANGES.len() - 1]);
        // A range that is far longer than the probe's life would have needlessly long steps.
        let mut length_s = (minutes * 60).min(2 * (age_s.max(0) + BUCKET_S));
        if length_s < LIVE_RANGE_MAX_S {
            // The last step can be nearly empty.
            length_s += BUCKET_S;
        }
        (word, Period { step_us: None, ..Period::newest(length_s, 0) })
    }
}

pub(super) fn period_between(from_s: i64, to_s: i64) -> Period {
    let length_us = (to_s - from_s).max(RANGE_MIN_S) * 1_000_000;
    Period { length_us, until_us: Some(to_s * 1_000_000 + dates::ahead_us()), step_us: None }
}

impl Reader {
    pub(super) async fn history(
        &self,
        namespace: &str,
        probe: &str,
        period: Period,
    ) -> Result<History, Problem> {
        let of =
            HistoryOf { namespace: namespace.to_owned(), probe: probe.to_owned(), target: None };
        self.history_of(of, period).await
    }

    pub(super) async fn history_of(
        &self,
        of: HistoryOf,
        period: Period,
    ) -> Result<History, Problem> {
        let _slot = api::slot(&self.scope).await?;
        let mut history =
            histories(&self.shared.node, vec![of], period).await?.pop().unwrap_or_default();
        if self.site.is_one_host {
            history.zones = vec![history.total.clone()];
        }
        Ok(history)
    }

    /// Reads the uptime of each target in the table of a probe's page, by the name of its check.
    pub(super) async fn target_uptimes(
        &self,
        probe: &Probe,
    ) -> Result<BTreeMap<String, TargetUptime>, Problem> {
        if probe.check_count < 2 {
            return Ok(BTreeMap::new());
        }
        let shown = shown_targets(probe);
        let names: Vec<_> =
            shown.iter().filter_map(|check| CheckName::parse(&check.check)).collect();
        let of = |name: &CheckName<'_>| HistoryOf {
            namespace: name.namespace.to_owned(),
            probe: name.probe.to_owned(),
            target: Some(name.target.to_owned()),
        };
        let all: Vec<_> = names.iter().map(of).collect();
        let _slot = api::slot(&self.scope).await?;
        let read = |steps, step_s| {
            histories(&self.shared.node, all.clone(), Period::newest(steps * step_s, step_s))
        };
        let days = read(24, HOUR_S).await?;
        let months = read(30, 24 * HOUR_S).await?;
        let uptimes = days.iter().zip(&months).map(|(day, month)| TargetUptime {
            day: day.total.uptime(24),
            month: month.total.uptime(30),
        });
        Ok(names.iter().map(ToString::to_string).zip(uptimes).collect())
    }

    pub(super) async fn surroundings(
        &self,
        namespace: &str,
        probe: &str,
    ) -> Result<Surroundings, Problem> {
        let (namespace, probe, node) = (namespace.to_owned(), probe.to_owned(), &self.shared.node);
        let found = api::probe_events(node, self.scope.clone(), namespace, probe);
        let trace_url = self.shared.operator.config.links.trace_url.clone();
        Ok(Surroundings { trace_url, ..found.await? })
    }

    /// Like `surroundings`, for an objective. Its events know what they cost that objective.
    pub(super) async fn around_slo(
        &self,
        namespace: &str,
        slo: &str,
    ) -> Result<Surroundings, Problem> {
        let (namespace, slo, node) = (namespace.to_owned(), slo.to_owned(), &self.shared.node);
        let found = api::slo_events(node, &self.scope, namespace, slo);
        let trace_url = self.shared.operator.config.links.trace_url.clone();
        Ok(Surroundings { trace_url, ..found.await? })
    }

    pub(super) async fn spending(&self, namespace: &str, slo: &str) -> Result<Spending, Problem> {
        let (namespace, slo, node) = (namespace.to_owned(), slo.to_owned(), &self.shared.node);
        let found = node.query(move |state, _| spending::of_slo(state, &namespace, &slo));
        Ok(found.await?.unwrap_or_default())
    }

    /// Reads the instructions for the alerts of one probe. Each text appears once.
    pub(super) async fn steps(
        &self,
        episodes: &[EpisodeRecord],
        probe: &str,
    ) -> Result<Vec<String>, Problem> {
        let (episodes, probe, node) = (episodes.to_vec(), probe.to_owned(), &self.shared.node);
        let found = node.query(move |state, _| {
            let all = episodes.iter().flat_map(|e| surroundings::documents(state, e, &probe));
            all.collect::<Vec<_>>()
        });
        let mut steps = Vec::new();
        for text in found.await?.iter().filter_map(|document| surroundings::steps_in(document)) {
            if !steps.contains(&text) {
                steps.push(text);
            }
        }
        Ok(steps)
    }

    /// Adds the uptime of 30 days to the rows of the overview. In a larger cluster, that means
    /// reading many files, so it runs in the background and arrives with a live update.
    pub(super) async fn add_uptimes(&self, rows: &mut [ProbeRow]) -> Result<(), Problem> {
        let key = |row: &ProbeRow| (row.metadata.namespace.clone(), row.metadata.name.clone());
        let probes: ProbeKeys = rows.iter().map(key).collect();
        let checks = self.shared.node.query(|state, _| state.checks.len()).await?;
        let read = read_uptimes(self.shared.node.clone(), self.scope.clone(), probes.clone());
        let uptimes = if checks <= UPTIMES_AT_ONCE_MAX {
            read.await.unwrap_or_default()
        } else {
            self.shared.viewers.uptimes.newest(probes, Instant::now(), read)
        };
        for row in rows {
            row.uptime = uptimes.get(&key(row)).copied();
        }
        Ok(())
    }
}

/// Leaves out a probe if only some of its targets fit into the read.
async fn read_uptimes(node: Node, scope: Scope, probes: ProbeKeys) -> Option<Uptimes> {
    let mut wanted = Vec::new();
    for (namespace, probe) in &probes {
        wanted.push(HistoryOf { namespace: namespace.clone(), probe: probe.clone(), target: None });
    }
    let _slot = api::slot(&scope).await.ok()?;
    let months = histories(&node, wanted, Period::newest(30 * 24 * HOUR_S, HOUR_S)).await.ok()?;
    let whole = probes.into_iter().zip(months).filter(|(_, month)| month.targets_left_out == 0);
    Some(whole.filter_map(|(key, month)| Some((key, month.total.uptime(30 * 24)?))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_range_has_room_for_30_runs() {
        let ranges = [1, 60, 300, 3_600, 9_000_000].map(|s| RangeQuery::default().period(s, 0).0);
        assert_eq!(ranges, ["30m", "30m", "3h", "7d", "90d"]);
    }
}
