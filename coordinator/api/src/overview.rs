//! Reads the probes for the first page of the dashboard. That page lists the probes in the worst
//! state by name, and sums up the others in groups.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use probity_coordinator_node::{Live, ProposeError};
use probity_core::{State, alerting, checks, pair_prefix, verdict};
use probity_pages::surroundings::Event;
use probity_pages::{Group, Grouping, Search, TRENDS_MAX, Trend};
use probity_proto::v1::*;
use probity_proto::{ResourceKind, zone};

use crate::convert::timestamp;
use crate::incremental::{StateReader, fold_kind};
use crate::scope::Scope;
use crate::surroundings::windows;
use crate::totals::doubted_checks;
use crate::zones::names;

/// Maximum number of troubled probes that are listed by name.
const TROUBLED_MAX: usize = 20;
/// Maximum number of healthy probes that a group lists by name.
const NAMES_MAX: usize = 24;
/// The dashboard reads the votes of at most this many checks per probe. Votes show in which zones
/// the probe runs. They also reveal broken paths, where a target is up but some probers cannot
/// reach it.
///
/// For a probe with more checks, the zones come from the first checks, and broken paths are not
/// reported.
const VOTED_MAX: usize = 50;
/// The dashboard groups probes, for example by team. It shows at most this many groups by name, and
/// merges the rest into one unnamed group.
const GROUPS_MAX: usize = 200;

/// The dashboard's overview of the probes that match a search.
#[derive(Debug, Default)]
pub struct Wall {
    /// The number of probes.
    pub total: usize,
    /// How many of them are down.
    pub down: usize,
    /// The first `TROUBLED_MAX` probes that are not up, or that some probers cannot reach. Probes
    /// that are down come first, with the newest outage at the top.
    pub troubled: Vec<Troubled>,
    /// The number of troubled probes that are not listed.
    pub troubled_more: usize,
    /// The groups of probes, by name.
    pub groups: BTreeMap<String, Group>,
    /// The probes that get a 24-hour history chart on the dashboard. Every probe in `troubled` gets
    /// one. Healthy probes get one too, unless there are more than `TRENDS_MAX` of them.
    pub trends: Vec<Trend>,
    /// The maintenance windows to draw.
    pub windows: Vec<Event>,
    /// When the oldest of the probes was created.
    pub watched_since: Option<Timestamp>,
}

/// A probe that is not up, or that some probers cannot reach. The order of the fields defines the
/// sort order.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Troubled {
    is_down: Reverse<bool>,
    since_us: Reverse<i64>,
    /// The namespace of the probe.
    pub namespace: String,
    /// The name of the probe.
    pub name: String,
    /// How many targets it has.
    pub checks: usize,
    /// Whether it is down, and neither it nor one of its SLOs has an alert.
    pub is_unnotified: bool,
}

/// The working data for building the dashboard's overview: the user's filters, and the results from
/// the probes read so far.
struct Reading {
    scope: Scope,
    words: Vec<String>,
    by: Grouping,
    /// The checks whose health is in doubt: at least one prober votes "down".
    doubted: BTreeSet<String>,
    wall: Wall,
}

/// Builds the dashboard's overview, called the wall, from the probes that match `search`. Probes
/// outside `scope` are left out.
///
/// A probe must match every search word. A word matches if it appears in the probe's name,
/// namespace or labels. A word like `zone=eu` also matches if the probe runs in the zone `eu`.
pub(crate) async fn wall(
    node: &impl StateReader,
    scope: &Scope,
    search: &Search,
) -> Result<Wall, ProposeError> {
    let words = search.words.split_whitespace().map(str::to_lowercase).collect();
    let (by, doubted) = (search.by, doubted_checks(node).await?);
    let reading = Reading { scope: scope.clone(), words, by, doubted, wall: Wall::default() };
    let Reading { mut wall, .. } =
        fold_kind(node, ResourceKind::Probe, reading, Reading::see).await?;
    wall.troubled.sort();
    wall.troubled_more = wall.troubled.len().saturating_sub(TROUBLED_MAX);
    wall.troubled.truncate(TROUBLED_MAX);
    if wall.trends.len() > TRENDS_MAX {
        wall.trends.clear();
    }
    wall.trends.extend(wall.troubled.iter().map(|probe| trend(&probe.namespace, &probe.name, &[])));
    let scope = scope.clone();
    let read = move |state: &State, _: &Live<'_>| windows(state, |of, _| scope.may_read(of));
    wall.windows = node.read_state("wall", read).await?;
    Ok(wall)
}

fn trend(namespace: &str, name: &str, groups: &[&str]) -> Trend {
    let groups = groups.iter().map(|group| ((*group).to_owned(), Default::default())).collect();
    Trend { namespace: namespace.to_owned(), name: name.to_owned(), groups, ..Trend::default() }
}

/// Returns the text that a search is matched against: the probe's namespace, name and labels.
pub(crate) fn searched_text(probe: &Resource) -> String {
    let mut text = String::with_capacity(128);
    text.extend([&probe.namespace, "/", &probe.name]);
    for (name, value) in &probe.labels {
        text.extend([" ", name, "=", value]);
    }
    text
}

/// The probers that run a probe. They can repeat.
fn probers<'a>(state: &'a State, probe: &Resource) -> Vec<&'a ProberRecord> {
    let checks = checks::records_of_probe(state, &probe.namespace, &probe.name).take(VOTED_MAX);
    let voters = checks.flat_map(|check| state.voters.prefix(&pair_prefix(&check.check)));
    let counting = voters.filter(|voter| voter.last_reason() != Reason::NeverWorked);
    counting.filter_map(|voter| state.probers.get(&voter.prober)).collect()
}

/// Whether the check's target is up, but some probers cannot reach it.
fn has_broken_path(state: &State, check: &str) -> bool {
    let is_broken = |finding| matches!(finding, verdict::Finding::PathBroken { .. });
    verdict::findings(state, check).into_iter().any(is_broken)
}

impl Reading {
    fn see(&mut self, state: &State, _: &Live<'_>, probe: &Resource) {
        if !self.scope.may_read(&probe.namespace) || !self.matches(state, probe) {
            return;
        }
        self.wall.total += 1;
        let created = timestamp(probe.created_at_us);
        self.wall.watched_since = Some(self.wall.watched_since.map_or(created, |t| t.min(created)));
        let (mut checks, mut is_up, mut down_since) = (0, false, None);
        let mut is_cut_off = false;
        for check in checks::records_of_probe(state, &probe.namespace, &probe.name) {
            checks += 1;
            match check.verdict() {
                Verdict::Up => {
                    is_up = true;
                    is_cut_off |= checks <= VOTED_MAX
                        && self.doubted.contains(&check.check)
                        && has_broken_path(state, &check.check);
                }
                Verdict::Down if alerting::is_standby(state, check) => {}
                Verdict::Down => {
                    let since = check.verdict_since_us;
                    down_since = Some(down_since.map_or(since, |first: i64| first.min(since)));
                }
                Verdict::Unknown => {}
            }
        }
        let is_fine = is_up && down_since.is_none() && (!is_cut_off || checks > VOTED_MAX);
        let groups = self.groups_of(state, probe);
        for name in &groups {
            let all = &mut self.wall.groups;
            let new_name = if all.len() < GROUPS_MAX { name } else { "" };
            let group = match all.get_mut(*name) {
                Some(group) => group,
                None => all.entry(new_name.to_owned()).or_default(),
            };
            group.count += usize::from(is_fine);
            group.down += usize::from(down_since.is_some());
            group.doubtful += usize::from(!is_fine && down_since.is_none());
            if is_fine && group.first.len() < NAMES_MAX {
                group.first.push((probe.namespace.clone(), probe.name.clone()));
            }
        }
        if !is_fine {
            self.wall.down += usize::from(down_since.is_some());
            self.wall.troubled.push(Troubled {
                is_down: Reverse(down_since.is_some()),
                since_us: Reverse(down_since.unwrap_or_default()),
                namespace: probe.namespace.clone(),
                name: probe.name.clone(),
                checks,
                is_unnotified: down_since.is_some()
                    && alerting::is_unnotified(state, &probe.namespace, &probe.name),
            });
        } else if self.wall.trends.len() <= TRENDS_MAX {
            self.wall.trends.push(trend(&probe.namespace, &probe.name, &groups));
        }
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
        let text = searched_text(probe).to_lowercase();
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
