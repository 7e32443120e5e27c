//! `/api/v1/zones`: the table of checks and zones.
//!
//! One pass over the checks ranks and counts them. Only the rows of the requested page are then
//! built, so the size of an answer does not depend on the number of probes.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{Answer, HealthState, ZoneColumn, ZoneRow, ZoneTable};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::checks::zones::view::{self, Condition, ZoneView};
use probity_core::{State, alerting, checks, history, resource_key};
use probity_pages::contains_words;
use probity_proto::ResourceKind;
use probity_proto::v1::CheckRecord;
use probity_resources::proposal::Vantage;

use super::mesh_table;
use crate::fleet::as_of::as_of;
use crate::fleet::zones::cells::{cell, is_gap};
use crate::health::{Assessor, describe, doubted_checks};
use crate::read::convert::verdict;
use crate::read::incremental::{StateReader, fold};
use crate::read::owner_texts;
use crate::read::owner_texts::searched_text;
use crate::read::scope::Scope;

/// With 16 zones, one read of the state builds 1,600 cells.
const ROWS_PER_PAGE: usize = 100;
/// Each mesh has up to 240 links, and takes a read of its own.
const MESHES_MAX: usize = 10;

/// The part of the table that a reader asks for.
#[derive(Debug, Default)]
pub struct TableQuery {
    /// `None`: all namespaces that the reader may see.
    pub namespace: Option<String>,
    /// Words that the name of a check or the labels of its probe must contain.
    pub words: String,
    /// The number of the page, from 1. A number beyond the end means the last page.
    pub page: usize,
}

/// The order of the rows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Down,
    FailsInZone,
    /// A zone was failing when its results stopped.
    WasFailing,
    Incomplete,
    Degraded,
    NotCounted,
    Up,
    /// It is paused, or only lacks a role.
    Idle,
}

struct Reading {
    assessor: Assessor,
    scope: Scope,
    query: TableQuery,
    fleet_zones: usize,
    confined: usize,
    columns: BTreeMap<String, ZoneColumn>,
    found: Vec<(Rank, String)>,
    /// The namespaces and names of the meshes with a matching link.
    meshes: BTreeSet<(String, String)>,
}

pub(crate) async fn read(
    node: &impl StateReader,
    scope: &Scope,
    query: TableQuery,
) -> Result<Answer<ZoneTable>, ProposeError> {
    let scope = scope.clone();
    let assessor = Assessor::with(doubted_checks(node).await?);
    let begin = |state: &State, live: &Live<'_>| {
        (Reading::begin(state, assessor, scope, query), as_of(state, live))
    };
    let (reading, as_of) = node.read_state("api::zones", begin).await?;
    let Reading { query, confined, columns, mut found, meshes: names, .. } =
        fold(node, |state| &state.checks, reading, Reading::see).await?;
    found.sort_by_key(|(rank, _)| *rank);
    let up_to = |worst: Rank| found.partition_point(|(rank, _)| *rank <= worst);
    let failing = up_to(Rank::FailsInZone);
    let incomplete = up_to(Rank::Incomplete) - failing;
    let total = found.len();
    let pages = total.div_ceil(ROWS_PER_PAGE).max(1);
    let page = query.page.clamp(1, pages);
    let shown: Vec<_> = found.drain((page - 1) * ROWS_PER_PAGE..).take(ROWS_PER_PAGE).collect();
    let build = move |state: &State, _: &Live<'_>| {
        let mut assessor = Assessor::default();
        let checks = shown.iter().filter_map(|(_, name)| state.checks.get(name));
        checks.map(|check| row(&mut assessor, state, check)).collect()
    };
    let rows = node.read_state("api::zones", build).await?;
    let mut meshes = Vec::new();
    for (namespace, probe) in names.into_iter().take(MESHES_MAX) {
        let build = move |state: &State, _: &Live<'_>| mesh_table::build(state, namespace, probe);
        meshes.push(node.read_state("api::zones", build).await?);
    }
    let mut zones: Vec<_> = columns.into_iter().map(|(name, c)| ZoneColumn { name, ..c }).collect();
    zones.sort_by_key(|zone| (zone.failing == 0, zone.lacking == 0));
    let body = ZoneTable { total, failing, incomplete, confined, page, pages, zones, rows, meshes };
    Ok(Answer { as_of, body })
}

impl Reading {
    fn begin(state: &State, assessor: Assessor, scope: Scope, query: TableQuery) -> Reading {
        let fleet = view::of_fleet(state);
        let columns = fleet.iter().map(|zone| (zone.to_string(), ZoneColumn::default())).collect();
        let fleet_zones = fleet.len();
        Reading {
            assessor,
            scope,
            query,
            fleet_zones,
            confined: 0,
            columns,
            found: Vec::new(),
            meshes: BTreeSet::new(),
        }
    }

    fn matches(&self, state: &State, check: &CheckRecord) -> bool {
        let TableQuery { namespace, words, .. } = &self.query;
        let labels = || {
            let key = resource_key(ResourceKind::Probe.name(), &check.namespace, &check.probe);
            state.resources.get(&key).map(searched_text).unwrap_or_default()
        };
        self.scope.may_read(&check.namespace)
            && namespace.as_ref().is_none_or(|wanted| *wanted == check.namespace)
            && checks::push_spec(check).is_none()
            && (words.is_empty() || contains_words(&[&check.check, &labels()], words))
    }

    fn see(&mut self, state: &State, _: &Live<'_>, check: &CheckRecord) {
        if !self.matches(state, check) {
            return;
        }
        if checks::links::of(check).is_some() {
            self.meshes.insert((check.namespace.clone(), check.probe.clone()));
            return;
        }
        let zones = history::current_zones(state, check);
        let rank = rank(state, check, &self.assessor.observe(state, check), &zones);
        for zone in &zones {
            let column = self.columns.entry(zone.zone.to_owned()).or_default();
            if zone.counts && rank != Rank::Idle {
                column.failing += usize::from(zone.condition == Condition::Down);
                column.lacking += usize::from(is_gap(zone));
            }
        }
        self.confined += usize::from(self.fleet_zones > 1 && is_confined(check));
        self.found.push((rank, check.check.clone()));
    }
}

fn is_confined(check: &CheckRecord) -> bool {
    let placement = check.placement.as_ref();
    placement.is_some_and(|p| p.count == 1 && p.zones.is_empty() && p.selector.is_none())
        && check.spec.as_ref().is_some_and(|spec| Vantage::of(spec) == Vantage::AllZones)
}

fn rank(state: &State, check: &CheckRecord, status: &HealthState, zones: &[ZoneView<'_>]) -> Rank {
    let own = match status {
        HealthState::Down if alerting::is_standby(state, check) => return Rank::Idle,
        HealthState::Paused => return Rank::Idle,
        HealthState::Down => Rank::Down,
        HealthState::NoData | HealthState::Pending | HealthState::Other(_) => Rank::Incomplete,
        HealthState::Degraded | HealthState::Maintenance => Rank::Degraded,
        HealthState::Recovering | HealthState::Up => Rank::Up,
    };
    let of_zone = |zone: &ZoneView<'_>| match (zone.counts, is_gap(zone)) {
        (true, _) if zone.condition == Condition::Down => Rank::FailsInZone,
        (true, _) if zone.failing_since_us.is_some() => Rank::WasFailing,
        (true, true) => Rank::Incomplete,
        (false, true) => Rank::NotCounted,
        (_, false) => Rank::Up,
    };
    zones.iter().map(of_zone).fold(own, Rank::min)
}

fn row(assessor: &mut Assessor, state: &State, check: &CheckRecord) -> ZoneRow {
    let status = describe(assessor, state, check).state;
    ZoneRow {
        namespace: check.namespace.clone(),
        probe: check.probe.clone(),
        name: check.check.split_once('/').unwrap_or_default().1.to_owned(),
        display_name: display_name(state, check),
        verdict: verdict(check.verdict()),
        paused: status == HealthState::Paused,
        state: status,
        cells: history::current_zones(state, check).iter().map(cell).collect(),
    }
}

fn display_name(state: &State, check: &CheckRecord) -> Option<String> {
    let key = resource_key(ResourceKind::Probe.name(), &check.namespace, &check.probe);
    let written = owner_texts::display_name(state.resources.get(&key)?)?;
    let name = written.as_str().filter(|name| !name.trim().is_empty())?;
    let slash = if check.target_key.is_empty() { "" } else { "/" };
    Some(format!("{name}{slash}{}", check.target_key))
}
