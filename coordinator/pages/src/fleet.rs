//! The page of the fleet: can Probity itself be trusted? It shows the probers by zone, and the
//! members of the cluster.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maud::{Markup, html};
use serde::Deserialize;

use crate::lists::table::{Columns, contains_words, filter};
use crate::marks::{Mark, mark};
use crate::shell::{Head, Section, Site, Tone, document};
use crate::times::{Now, ago};
use crate::view::{List, Object};
use crate::words::{between, count, names, text, thousands};

/// With more probers than this, the zones are collapsed at first.
const UNFOLDED_MAX: usize = 20;
/// With more probers than this, each zone links to its probers instead of listing them, which keeps
/// the page small. This is also the maximum number of zones on the page.
const LISTED_MAX: usize = 200;
const PROBERS: Columns =
    Columns("of-probers", &["Prober", "Health", "Version", "Checks", "Lag", "May inject"]);
const MEMBERS: Columns =
    Columns("of-probers", &["Coordinator", "Health", "Version", "Role", "Lag", "Address"]);

/// What the page of the fleet shows.
#[derive(Debug, Clone, Default)]
pub struct Fleet {
    /// The words of the filter. A prober is shown if it matches all of them.
    pub words: String,
    /// All probers.
    pub probers: List<Prober>,
    /// For each prober, the planned time of the newest run that it has reported.
    pub newest_runs: BTreeMap<String, Timestamp>,
    /// All coordinators.
    pub members: List<Coordinator>,
}

/// A prober in the read API.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Prober {
    alive: bool,
    since: Timestamp,
    sick: bool,
    sick_reason: String,
    zone: String,
    version: String,
    checks: u64,
    capabilities: Vec<Capability>,
    spooled_rows: u64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Capability {
    name: String,
    available: bool,
}

/// A cluster member in the read API. Only the leader knows whether the other members answer, and
/// how far they lag behind.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Coordinator {
    address: String,
    version: String,
    role: String,
    condition: String,
    lag_entries: Option<u64>,
    reachable: Option<bool>,
}

impl Prober {
    fn is_healthy(&self) -> bool {
        self.alive && !self.sick
    }

    /// The kinds of faults that the prober's host allows, such as `proxy.reset`.
    fn faults(&self) -> impl Iterator<Item = &str> {
        let available = self.capabilities.iter().filter(|capability| capability.available);
        available.filter_map(|capability| capability.name.strip_prefix("fault/"))
    }
}

impl Coordinator {
    fn problem(&self) -> Option<&str> {
        if self.reachable == Some(false) {
            return Some("does not answer");
        }
        Some(self.condition.as_str()).filter(|condition| !condition.is_empty())
    }
}

/// Builds the page of the fleet.
pub fn fleet(site: &Site, fleet: &Fleet) -> String {
    let matches = |Object { metadata, status }: &&Object<Prober>| {
        let texts = [metadata.name.as_str(), &status.zone, &status.version];
        contains_words(&texts.into_iter().chain(status.faults()).collect::<Vec<_>>(), &fleet.words)
    };
    let found: Vec<_> = fleet.probers.items.iter().filter(matches).collect();
    let troubled: Vec<_> = found.iter().copied().filter(|p| !p.status.is_healthy()).collect();
    let mut zones: BTreeMap<&str, Vec<&Object<Prober>>> = BTreeMap::new();
    for prober in &found {
        zones.entry(&prober.status.zone).or_default().push(prober);
    }
    let row = |prober: &&Object<Prober>| prober_row(prober, fleet, site.now());
    let mut members = fleet.members.items.clone();
    members.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
    let main = html! {
        (filter("probers", &fleet.words, found.len()))
        (PROBERS.section("Not healthy", &troubled, row))
        @if !zones.is_empty() {
            section {
                h2 { "Probers by zone" }
                @for (zone, probers) in zones.iter().take(LISTED_MAX) {
                    details.zone open[found.len() <= UNFOLDED_MAX || zones.len() == 1] {
                        (zone_summary(zone, probers))
                        @if found.len() <= LISTED_MAX || zones.len() == 1 || zone.is_empty() {
                            (PROBERS.table(probers, row))
                        } @else {
                            form.pager { button.btn name="q" value=(zone) { "Show its probers" } }
                        }
                    }
                }
            }
        }
        (MEMBERS.section("Members of the cluster", &members, member_row))
        @if fleet.members.items.iter().all(|member| member.status.lag_entries.is_none()) {
            p.note { "Only the page of the leader shows the health and the lag of the members." }
        }
    };
    document(site, &head(fleet), &main)
}

fn head(fleet: &Fleet) -> Head {
    let probers = &fleet.probers.items;
    let troubled: Vec<_> = probers.iter().filter(|prober| !prober.status.is_healthy()).collect();
    let who = names(troubled.iter().map(|prober| prober.metadata.name.as_str()));
    let mut members = fleet.members.items.iter();
    let member = members.find_map(|m| Some((text(&m.metadata.name), text(m.status.problem()?))));
    let all = count(probers.len() as u64, "prober");
    let (tone, sentence) = match (member, &troubled[..]) {
        (Some((name, problem)), _) => (Tone::Finding, format!("Coordinator {name}: {problem}.")),
        _ if probers.is_empty() => (Tone::Finding, "No prober has joined yet.".to_owned()),
        (None, []) if probers.len() == 1 => (Tone::Fine, "The only prober is healthy.".to_owned()),
        (None, []) => (Tone::Fine, format!("All {all} are healthy.")),
        (None, [one]) if one.status.alive => (Tone::Finding, format!("Prober {who} is sick.")),
        (None, [_]) => (Tone::Finding, format!("Prober {who} is silent.")),
        (None, _) => (Tone::Finding, format!("Probers {who} are not healthy.")),
    };
    let mut head = Head::new(Section::Fleet, tone, "fleet", sentence);
    let injecting = probers.iter().filter(|prober| prober.status.faults().next().is_some());
    let leader = fleet.members.items.iter().find(|member| member.status.role == "leader");
    head.more = html! {
        (injecting.count()) " of " (all) " may inject faults. "
        @match leader {
            Some(leader) => { "Coordinator " (text(&leader.metadata.name)) " leads." }
            None => "No coordinator leads.",
        }
    };
    head
}

fn zone_summary(zone: &str, probers: &[&Object<Prober>]) -> Markup {
    let healthy = probers.iter().filter(|prober| prober.status.is_healthy()).count();
    html! {
        summary data-row {
            b { @if zone.is_empty() { "no zone" } @else { (text(zone)) } } " "
            span.dim {
                (healthy) " of " (probers.len()) " healthy, "
                (count(probers.iter().map(|prober| prober.status.checks).sum(), "check"))
            }
        }
    }
}

fn prober_row(prober: &Object<Prober>, fleet: &Fleet, now: Now<'_>) -> Markup {
    let Object { metadata, status } = prober;
    let (state, health) = match (status.alive, status.sick) {
        (false, _) => (Mark::Unknown, format!("silent for {}", between(status.since, now))),
        (true, true) => (Mark::Soon, format!("sick: {}", text(&status.sick_reason))),
        (true, false) => (Mark::Up, "healthy".to_owned()),
    };
    let mut families: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for kind in status.faults() {
        let (family, name) = kind.split_once('.').unwrap_or((kind, ""));
        families.entry(family).or_default().push(name);
    }
    html! {
        tr {
            td { (mark(state)) (text(&metadata.name)) }
            td.warn-t[!status.is_healthy()] { (health) }
            td data-l="version" { (text(&status.version)) }
            td data-l="checks" { (thousands(status.checks)) }
            td {
                @if let Some(at) = fleet.newest_runs.get(&metadata.name) {
                    "newest run " (ago(now.at.min(*at), now))
                }
                @if status.spooled_rows > 0 {
                    " " small { (count(status.spooled_rows, "row")) " unsent" }
                }
            }
            td.wide data-l="may inject" {
                @if families.is_empty() { span.dim { "nothing" } }
                @for (family, kinds) in &families {
                    div { (text(family)) " " small { (text(&kinds.join(", "))) } }
                }
            }
        }
    }
}

fn member_row(member: &Object<Coordinator>) -> Markup {
    let Object { metadata, status } = member;
    let (state, health) = match status.problem() {
        Some(problem) => (Mark::Soon, problem),
        None if status.reachable.is_some() || status.role == "leader" => (Mark::Up, "healthy"),
        None => (Mark::Unknown, "not known here"),
    };
    html! {
        tr {
            td { (mark(state)) (text(&metadata.name)) }
            td.warn-t[state == Mark::Soon] { (text(health)) }
            td data-l="version" { (text(&status.version)) }
            td { (text(&status.role)) }
            td { @if let Some(lag) = status.lag_entries { (count(lag, "command")) " behind" } }
            td { (text(&status.address)) }
        }
    }
}
