//! Reads all probes once for the overview. The result has the status of each probe, the worst
//! ones for the banner, and the sums of each group.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use probity_api::HealthState;
use probity_coordinator_node::{Live, ProposeError};
use probity_core::{State, checks, pair_prefix};
use probity_pages::{Group, Grouping, Search};
use probity_proto::v1::*;
use probity_proto::{ResourceKind, zone};

use crate::fleet::zones::names;
use crate::health::{self, Assessor, Ranked, doubted_checks};
use crate::read::incremental::{StateReader, fold_kind};
use crate::read::owner_texts::{display_name, searched_text};
use crate::read::scope::Scope;

/// Maximum number of troubled probes that are listed by name.
const AFFECTED_MAX: usize = 20;
/// Maximum number of healthy probes that a group lists by name.
const NAMES_MAX: usize = 24;
/// The zones of a probe come from the votes of at most this many of its checks.
const VOTED_MAX: usize = 50;
/// The dashboard groups probes, for example by team. It shows at most this many groups by name, and
/// merges the rest into one unnamed group.
const GROUPS_MAX: usize = 200;

/// The dashboard's overview of the probes that match a search.
#[derive(Debug, Default)]
pub struct Wall {
    /// The number of probes.
    pub total: usize,
    /// How many of them have a target that is down, even in a maintenance window.
    pub down: usize,
    /// How many of them have each status.
    pub states: BTreeMap<HealthState, usize>,
    /// The first `AFFECTED_MAX` probes that are not up, in the order of the table.
    pub affected: Vec<Affected>,
    /// The number of troubled probes that are not listed.
    pub affected_more: usize,
    /// The groups of probes, by name.
    pub groups: BTreeMap<String, Group>,
    /// The status of each probe, by namespace and name.
    pub ranked: Vec<Ranked>,
}

/// A probe that is not up. The order of the fields defines the sort order.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Affected {
    state: HealthState,
    since_us: Reverse<i64>,
    /// The namespace of the probe.
    pub namespace: String,
    /// The name of the probe.
    pub name: String,
    /// How many targets it has.
    pub checks: usize,
}

/// The working data for building the dashboard's overview: the user's filters, and the results from
/// the probes read so far.
struct Reading {
    scope: Scope,
    words: Vec<String>,
    by: Grouping,
    assessor: Assessor,
    wall: Wall,
}

/// Builds the dashboard's overview, called the wall, from the probes that match `search`. Probes
/// outside `scope` are left out.
///
/// A probe must match every search word. A word matches if it appears in the probe's names,
/// namespace or labels. A word like `zone=eu` also matches if the probe runs in the zone `eu`.
pub(crate) async fn wall(
    node: &impl StateReader,
    scope: &Scope,
    search: &Search,
) -> Result<Wall, ProposeError> {
    let words = search.words.split_whitespace().map(str::to_lowercase).collect();
    let assessor = Assessor::with(doubted_checks(node).await?);
    let wall = Wall::default();
    let reading = Reading { scope: scope.clone(), words, by: search.by, assessor, wall };
    let Reading { mut wall, .. } =
        fold_kind(node, ResourceKind::Probe, reading, Reading::see).await?;
    wall.affected.sort();
    wall.affected_more = wall.affected.len().saturating_sub(AFFECTED_MAX);
    wall.affected.truncate(AFFECTED_MAX);
    Ok(wall)
}

/// The probers that run a probe. They can repeat.
fn probers<'a>(state: &'a State, probe: &Resource) -> Vec<&'a ProberRecord> {
    let checks = checks::records_of_probe(state, &probe.namespace, &probe.name).take(VOTED_MAX);
    let voters = checks.flat_map(|check| state.voters.prefix(&pair_prefix(&check.check)));
    let counting = voters.filter(|voter| voter.last_reason() != Reason::NeverWorked);
    counting.filter_map(|voter| state.probers.get(&voter.prober)).collect()
}

impl Reading {
    fn see(&mut self, state: &State, _: &Live<'_>, probe: &Resource) {
        if !self.scope.may_read(&probe.namespace) || !self.matches(state, probe) {
            return;
        }
        self.wall.total += 1;
        let ranked = health::rank(&mut self.assessor, state, probe);
        *self.wall.states.entry(ranked.state.clone()).or_default() += 1;
        let down_since = ranked.down_since_us;
        let is_fine = ranked.state == HealthState::Up;
        let is_down = ranked.state == HealthState::Down;
        let groups = self.groups_of(state, probe);
        for name in &groups {
            let all = &mut self.wall.groups;
            let new_name = if all.len() < GROUPS_MAX { name } else { "" };
            let group = match all.get_mut(*name) {
                Some(group) => group,
                None => all.entry(new_name.to_owned()).or_default(),
            };
            group.count += usize::from(is_fine);
            group.down += usize::from(is_down);
            group.doubtful += usize::from(!is_fine && !is_down);
            if is_fine && group.first.len() < NAMES_MAX {
                group.first.push((probe.namespace.clone(), probe.name.clone()));
            }
        }
        if !is_fine {
            self.wall.down += usize::from(down_since.is_some());
            self.wall.affected.push(Affected {
                state: ranked.state.clone(),
                since_us: Reverse(down_since.unwrap_or_default()),
                namespace: probe.namespace.clone(),
                name: probe.name.clone(),
                checks: ranked.targets,
            });
        }
        self.wall.ranked.push(ranked);
    }

    fn groups_of<'a>(&self, state: &'a State, probe: &'a Resource) -> Vec<&'a str> {
        let label = |name: &str| probe.labels.get(name).map(String::as_str);
        match self.by {
            Grouping::Namespace => vec![&probe.namespace],
            Grouping::Service => vec![label("service").or_else(|| label("app")).unwrap_or("")],
            Grouping::Team => vec![label("team").unwrap_or("")],
            Grouping::Zone => {
                let zones = probers(state, probe).into_iter().map(zone::of);
                BTreeSet::from_iter(zones).into_iter().collect()
            }
        }
    }

    fn matches(&self, state: &State, probe: &Resource) -> bool {
        if self.words.is_empty() {
            return true;
        }
        let shown = display_name(probe).unwrap_or_default();
        let shown = shown.as_str().unwrap_or_default();
        let text = format!("{} {shown}", searched_text(probe)).to_lowercase();
        self.words.iter().all(|word| {
            text.contains(word)
                || word.strip_prefix("zone=").is_some_and(|name| {
                    let mut zones = probers(state, probe)
                        .into_iter()
                        .flat_map(|p| [zone::of(p), names::label(p)]);
                    zones.any(|zone| zone.eq_ignore_ascii_case(name))
                })
        })
    }
}
