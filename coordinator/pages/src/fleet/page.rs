//! The page of the fleet: can Probity itself be trusted? It shows the probers by zone, and the
//! members of the cluster.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maud::{Html, html};
use probity_api::{List, Member, MemberRole, Object, Prober};

use super::own_health::blindness;
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::{Head, Section, Site, Tone, document};
use crate::ui::table::{Columns, contains_words, filter};
use crate::ui::times::{Now, ago};
use crate::ui::words::{between, count, names, optional, text, thousands};

/// With more probers than this, the zones are collapsed at first.
const UNFOLDED_MAX: usize = 20;
/// With more probers than this, each zone links to its probers instead of listing them, which keeps
/// the page small. This is also the maximum number of zones on the page.
const LISTED_MAX: usize = 200;
const PROBERS: Columns =
    Columns("of-probers", &["Prober", "Status", "Version", "Checks", "Lag", "Allowed faults"]);
const MEMBERS: Columns =
    Columns("of-probers", &["Coordinator", "Status", "Version", "Role", "Lag", "Address"]);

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
    pub members: List<Member>,
}

fn is_healthy(prober: &Prober) -> bool {
    prober.alive && !prober.sick
}

fn zone(prober: &Prober) -> &str {
    prober.voting_zone().unwrap_or_default()
}

/// The kinds of faults that the prober's host allows, such as `proxy.reset`.
fn faults(prober: &Prober) -> impl Iterator<Item = &str> {
    let available = prober.capabilities.iter().filter(|capability| capability.available);
    available.filter_map(|capability| capability.name.strip_prefix("fault/"))
}

fn problem(member: &Member) -> Option<&str> {
    if member.reachable == Some(false) {
        return Some("unreachable");
    }
    member.condition.as_deref()
}

/// Builds the page of the fleet.
pub fn fleet(site: &Site, fleet: &Fleet) -> String {
    let matches = |Object { metadata, status, .. }: &&Object<Prober>| {
        let texts = [metadata.name.as_str(), zone(status), &status.version];
        contains_words(&texts.into_iter().chain(faults(status)).collect::<Vec<_>>(), &fleet.words)
    };
    let found: Vec<_> = fleet.probers.items.iter().filter(matches).collect();
    let unhealthy: Vec<_> = found.iter().copied().filter(|p| !is_healthy(&p.status)).collect();
    let mut zones: BTreeMap<&str, Vec<&Object<Prober>>> = BTreeMap::new();
    for prober in &found {
        zones.entry(zone(&prober.status)).or_default().push(prober);
    }
    let row = |prober: &&Object<Prober>| prober_row(prober, fleet, site.now());
    let mut members = fleet.members.items.clone();
    members.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
    let main = html! {
        (filter("probers", &fleet.words, found.len()))
        (PROBERS.section("Unhealthy probers", &unhealthy, row))
        @if !zones.is_empty() {
            section {
                h2 { "Probers by zone" }
                p.note { a href="/zones" { "Checks by zone" } " shows what each zone sees." }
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
        (MEMBERS.section("Coordinators", &members, member_row))
        @if fleet.members.items.iter().all(|member| member.status.lag_entries.is_none()) {
            p.note { "Only the page of the leader shows the lag of the members." }
        }
        section {
            h2 { "Run accounting" }
            dl.steps {
                div { dt { "Planned runs" } dd { (thousands(site.status.runs.planned)) } }
                div { dt { "Unexplained runs" } dd { (site.status.runs.unexplained) } }
            }
        }
    };
    document(site, &head(site, fleet), &main)
}

fn head(site: &Site, fleet: &Fleet) -> Head {
    let probers = &fleet.probers.items;
    let unhealthy: Vec<_> = probers.iter().filter(|prober| !is_healthy(&prober.status)).collect();
    let who = names(unhealthy.iter().map(|prober| prober.metadata.name.as_str()));
    let mut members = fleet.members.items.iter();
    let member = members.find_map(|m| Some((text(&m.metadata.name), text(problem(&m.status)?))));
    let all = count(probers.len() as u64, "prober");
    let (tone, sentence) = match (member, &unhealthy[..]) {
        (Some((name, problem)), _) => (Tone::Finding, format!("Coordinator {name}: {problem}.")),
        _ if probers.is_empty() => (Tone::Finding, "No prober has joined yet.".to_owned()),
        (None, []) if probers.len() == 1 => (Tone::Fine, "The only prober is healthy.".to_owned()),
        (None, []) => (Tone::Fine, format!("All {all} are healthy.")),
        (None, [one]) if one.status.alive => (Tone::Finding, format!("Prober {who} is unhealthy.")),
        (None, [_]) => (Tone::Finding, format!("Prober {who} is silent.")),
        (None, _) => (Tone::Finding, format!("Probers {who} are unhealthy.")),
    };
    let (tone, sentence, second) = match blindness(&site.status) {
        Some(blind) => (Tone::Finding, blind, Some(sentence)),
        None => (tone, sentence, None),
    };
    let mut head = Head::new(Section::Fleet, tone, "fleet", sentence);
    let injecting = probers.iter().filter(|prober| faults(&prober.status).next().is_some());
    let leader = fleet.members.items.iter().find(|member| member.status.role == MemberRole::Leader);
    head.more = html! {
        @if let Some(second) = second { (second) " " }
        (injecting.count()) " of " (all) " may inject faults. "
        @match leader {
            Some(leader) => { "Coordinator " (text(&leader.metadata.name)) " leads." }
            None => "No coordinator leads.",
        }
    };
    if site.may.invite {
        head.actions = html! { p.act { a.btn href="/fleet/invite" { "Invite a prober" } } };
    }
    head
}

fn zone_summary(zone: &str, probers: &[&Object<Prober>]) -> Html {
    let healthy = probers.iter().filter(|prober| is_healthy(&prober.status)).count();
    html! {
        summary data-row {
            b { @if zone.is_empty() { "no zone" } @else { (text(zone)) } } " "
            span.dim {
                (healthy) " of " (probers.len()) " healthy, "
                (count(probers.iter().map(|prober| prober.status.checks as u64).sum(), "check"))
            }
        }
    }
}

fn prober_row(prober: &Object<Prober>, fleet: &Fleet, now: Now<'_>) -> Html {
    let Object { metadata, status, .. } = prober;
    let (state, health) = match (status.alive, status.sick) {
        (false, _) => (
            Mark::Unknown,
            format!("silent for {}", between(status.since.unwrap_or_default(), now)),
        ),
        (true, true) => (Mark::Soon, format!("unhealthy: {}", optional(&status.sick_reason))),
        (true, false) => (Mark::Up, "healthy".to_owned()),
    };
    let mut families: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for kind in faults(status) {
        let (family, name) = kind.split_once('.').unwrap_or((kind, ""));
        families.entry(family).or_default().push(name);
    }
    html! {
        tr {
            td { (mark(state)) (text(&metadata.name)) }
            td.warn-t[!is_healthy(status)] { (health) }
            td data-l="version" { (text(&status.version)) }
            td data-l="checks" { (thousands(status.checks as u64)) }
            td {
                @if let Some(at) = fleet.newest_runs.get(&metadata.name) {
                    "latest run " (ago(now.at.min(*at), now))
                }
                @if let Some(rows @ 1..) = status.spooled_rows {
                    " " small { (count(rows, "row")) " unsent" }
                }
            }
            td.wide data-l="allowed faults" {
                @if families.is_empty() { span.dim { "nothing" } }
                @for (family, kinds) in &families {
                    div { (text(family)) " " small { (text(&kinds.join(", "))) } }
                }
            }
        }
    }
}

fn member_row(member: &Object<Member>) -> Html {
    let Object { metadata, status, .. } = member;
    let (state, health) = match problem(status) {
        Some(problem) => (Mark::Soon, problem),
        None if status.reachable.is_some() || status.role == MemberRole::Leader => {
            (Mark::Up, "healthy")
        }
        None => (Mark::Unknown, "no data"),
    };
    html! {
        tr {
            td { (mark(state)) (text(&metadata.name)) }
            td.warn-t[state == Mark::Soon] { (text(health)) }
            td data-l="version" {
                (text(&status.version)) " " small { "command version " (status.command_version) }
            }
            td { (text(status.role.as_str())) }
            td { @if let Some(lag) = status.lag_entries { (count(lag, "command")) " behind" } }
            td { (text(&status.address)) }
        }
    }
}
