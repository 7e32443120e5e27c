//! The overview, which is the first page. It has a banner, and the table of all probes.

use maud::{Html, html};
use probity_api::{AlertState, HealthReason, HealthState, Metadata, Object, Probe, Problem};

use super::coverage::coverage;
use super::groups::{FEW_PROBES, groups};
use super::open_incidents::{actions, open_incidents};
use super::probe_table::probe_table;
use super::recent::what_changed;
use super::triage::{Condition, Findings, Firing, Overview, is_open};
use crate::alerting::missing_receivers;
use crate::fleet::own_health::{BLIND, NOT_LIVE, blindness, silent_coordinators};
use crate::health::alert_handling::{down_word, is_job, outage};
use crate::health::status_badge::recovery;
use crate::ui::fields::result_area;
use crate::ui::marks::with_commands;
use crate::ui::search::Grouping;
use crate::ui::shell::{Head, Section, Site, Tone, document};
use crate::ui::times::{Now, moment};
use crate::ui::words::{count, names, names_of, text, thousands};

/// Builds the overview, which is the home page of the dashboard.
pub fn overview(site: &Site, view: &Overview) -> String {
    let (now, found) = (site.now(), Findings::of(view));
    let mut remarks = remarks(site, view);
    remarks.extend(site.status.differing_files.iter().map(String::as_str));
    let unrouted = missing_receivers::notice(site, &mut remarks);
    let is_new = is_new(view);
    let main = html! {
        (result_area("result"))
        (unrouted)
        (crate::gameday::demo::game_day_panel(site, &view.game_days))
        @if is_new { (first_steps(site)) } @else { (probe_table(site, &view.table, &view.search)) }
        (open_incidents(now, &found))
        @if !remarks.is_empty() {
            section {
                h2 { "Warnings" }
                ul.ev { @for remark in remarks { li { (with_commands(remark)) } } }
            }
        }
        @if view.total > FEW_PROBES || view.search.by != Grouping::Namespace {
            (groups(site, &view.groups, &view.search))
        }
        @if !is_new { div.half { (what_changed(now, view)) (coverage(site, view)) } }
    };
    document(site, &head(site, view, &found), &main)
}

/// Whether nothing is monitored yet.
fn is_new(view: &Overview) -> bool {
    view.total == 0 && view.search.words.is_empty() && view.slos.items.is_empty()
}

fn first_steps(site: &Site) -> Html {
    html! {
        section #first-steps .first {
            p { "A probe checks a website, an API or a server, and alerts you when it fails." }
            @if !site.may.edit.is_empty() {
                p.act {
                    a.btn.main href="/probes/new" { "Add probe" }
                    a.btn href="/probes/new-job" { "Add cron job" }
                }
            }
            p.note { "In a terminal: " code { "probity add https://shop.example.com" } }
        }
    }
}

pub(crate) fn head(site: &Site, view: &Overview, found: &Findings<'_>) -> Head {
    let now = site.now();
    let (mut blind, mut silent) = (blindness(&site.status), silent_coordinators(&site.status));
    // Only an outage that the remaining probers see comes before blindness.
    let is_seen = |f: &Firing<'_>| f.is_down() && f.probe.is_some_and(|p| !is_job(&p.status));
    let blind_first = blind.take_if(|_| !found.urgent.iter().any(is_seen));
    let (named, rest) = match blind_first {
        Some(_) => found.urgent.iter().partition(|firing| firing.is_blindness()),
        None => split(view, found),
    };
    let (tone, title, sentence) = match (blind_first, &named[..]) {
        (Some(sentence), _) => {
            let tones = found.urgent.iter().map(|firing| firing.handling().tone());
            (tones.fold(Tone::Finding, Tone::max), BLIND.to_owned(), sentence)
        }
        (None, []) => match silent.take_if(|_| view.table.count(&HealthState::Down) == 0) {
            Some(sentence) => (Tone::Finding, "a coordinator is silent".to_owned(), sentence),
            None if !site.is_live => (Tone::Finding, "not live".to_owned(), NOT_LIVE.to_owned()),
            None => quiet(now, view, found),
        },
        (None, [one]) => {
            let sentence = one.sentence(now) + &other_failures(view, one);
            (one.handling().tone(), one.title(), sentence)
        }
        (None, [first, ..]) => {
            let title = format!("{} are failing", failing_subjects(view, &named));
            (first.handling().tone(), title.clone(), format!("{title}."))
        }
    };
    let mut head = Head::new(Section::Overview, tone, &title, sentence);
    head.search = view.search.clone();
    head.more = html! {
        (handling(now, &named))
        @for sentence in blind.iter().chain(&silent) { (sentence) " " }
        (besides(&rest))
        (more(site, view, found))
    };
    if let Some(first) = named.first() {
        head.actions = actions(&site.may, first, found.urgent.len() > 1);
    }
    head
}

type Incidents<'a> = Vec<&'a Firing<'a>>;

/// Splits the urgent incidents into those that the headline names, and the rest. The headline names
/// the most pressing one. If that is failing, it names all that are failing. An incident that has
/// recovered gives way to a probe that is down.
fn split<'a>(view: &Overview, found: &'a Findings<'_>) -> (Incidents<'a>, Incidents<'a>) {
    let is_any_down = view.table.count(&HealthState::Down) > 0;
    let Some(first) = found.urgent.first() else { return Default::default() };
    found.urgent.iter().partition(|firing| match first.condition() {
        Condition::Failing => firing.condition() == Condition::Failing,
        Condition::Recovered if is_any_down => false,
        Condition::Other | Condition::Unknown | Condition::Recovered => {
            std::ptr::eq(*firing, first)
        }
    })
}

fn subjects(incidents: &[&Firing<'_>]) -> String {
    let subjects: Vec<String> = incidents.iter().map(|firing| firing.shown_name()).collect();
    names(subjects.iter().map(String::as_str))
}

/// Names the subjects of failing incidents. Their number is that of the rows that are Down or
/// Degraded, and of the incidents without a probe: an incident can have several probes, or none.
fn failing_subjects(view: &Overview, incidents: &[&Firing<'_>]) -> String {
    let mut first: Vec<String> = incidents.iter().map(|firing| firing.shown_name()).collect();
    first.dedup();
    let count = view.failing() + incidents.iter().filter(|firing| firing.lacks_probe()).count();
    names_of(&Vec::from_iter(first.iter().map(String::as_str)), count.max(first.len()))
}

/// Counts the failing rows that a headline about one incident does not name.
fn other_failures(view: &Overview, named: &Firing<'_>) -> String {
    let is_counted = named
        .probe
        .map_or(!named.lacks_probe() && named.condition() == Condition::Failing, |probe| {
            probe.status.health.state <= HealthState::Degraded
        });
    more_failing(view.failing().saturating_sub(usize::from(is_counted)))
}

fn more_failing(count: usize) -> String {
    match count {
        0 => String::new(),
        1 => " 1 other probe is failing.".to_owned(),
        more => format!(" {} other probes are failing.", thousands(more as u64)),
    }
}

/// Says who takes care of the incidents in the headline.
fn handling(now: Now<'_>, named: &[&Firing<'_>]) -> Html {
    let taken = named.iter().filter(|firing| firing.alert.status.acknowledged.is_some()).count();
    html! {
        @match named {
            [] => {}
            [one] => {
                @if one.condition() == Condition::Recovered {
                    "Its alert resolves if the runs stay good. "
                } @else {
                    (one.handling().first_delivery(now)) (one.handling().sentence(now)) " "
                }
                @match &one.also_failing()[..] {
                    [] => {}
                    also => { "Failing in the same incident: " (names(also.iter().copied())) ". " }
                }
            }
            all => {
                (thousands(taken as u64)) " of these " (count(all.len() as u64, "incident"))
                @if taken == 1 { " is" } @else { " are" } " acknowledged. "
            }
        }
    }
}

/// Names the urgent incidents that are not in the headline. Blindness has a sentence of its own.
fn besides(rest: &[&Firing<'_>]) -> Html {
    let (recovered, open): (Vec<&Firing<'_>>, Vec<_>) = rest
        .iter()
        .filter(|firing| !firing.is_blindness())
        .partition(|firing| firing.condition() == Condition::Recovered);
    html! {
        @match &open[..] {
            [] => {}
            [one] => { "An alert also fires for " (one.shown_name()) ". " }
            several => { "Alerts also fire for " (subjects(several)) ". " }
        }
        @if !recovered.is_empty() {
            (subjects(&recovered))
            @if recovered.len() == 1 { " is" } @else { " are" } " recovering. "
        }
    }
}

/// The tone, the title and the headline of the overview.
type Banner = (Tone, String, String);

/// The banner while there are no urgent alerts. It names the probes with the worst status.
fn quiet(now: Now<'_>, view: &Overview, found: &Findings<'_>) -> Banner {
    let words = text(&view.search.words);
    let tickets: Vec<_> = found.other_tickets().collect();
    let say = |tone, title: &str, sentence: String| (tone, title.to_owned(), sentence);
    let worst = HealthState::ALL.into_iter().find(|state| view.table.count(state) > 0);
    let worst = worst.unwrap_or(HealthState::Up);
    match &tickets[..] {
        [] if view.total == 0 && words.is_empty() => without_probes(view),
        [] if view.total == 0 => {
            say(Tone::Fine, "nothing found", format!("No probe matches “{words}”."))
        }
        _ if worst <= HealthState::Degraded => describe_worst(now, view, &worst),
        [ticket] => say(Tone::Finding, "a finding", ticket.sentence(now)),
        [_, _, ..] => {
            let title = format!("{} findings", tickets.len());
            say(Tone::Finding, &title, format!("{title} can wait until tomorrow."))
        }
        [] => describe_worst(now, view, &worst),
    }
}

/// The banner about the probes with the status `worst`.
fn describe_worst(now: Now<'_>, view: &Overview, worst: &HealthState) -> Banner {
    let (probes, count) = (view.with_state(worst), view.table.count(worst));
    let who = names_of(&shown_names(&probes), count);
    let verb = if count == 1 { "is" } else { "are" };
    let only = probes.first().filter(|_| count == 1);
    let health = only.map(|probe| probe.status.health.clone()).unwrap_or_default();
    let title = format!("{who} {verb} {worst}");
    match worst {
        HealthState::Down => {
            let others = more_failing(view.failing() - count);
            match only {
                Some(probe) => {
                    let title = format!("{who} is {}", down_word(&probe.status));
                    (Tone::Finding, title, outage(probe, now) + &others)
                }
                None => (Tone::Finding, title.clone(), format!("{title}.{others}")),
            }
        }
        HealthState::Degraded if only.is_some() => {
            let sentence = format!("{title}: {}.", text(&health.degradation()));
            let is_path = health.reason == Some(HealthReason::BrokenPath);
            (Tone::Finding, if is_path { "a path is broken".to_owned() } else { title }, sentence)
        }
        HealthState::Degraded => (Tone::Finding, title.clone(), format!("{title}.")),
        HealthState::NoData | HealthState::Other(_) => {
            let sentence = format!("It is not known whether {who} {verb} up.");
            (Tone::Finding, format!("{who} unknown"), sentence)
        }
        HealthState::Maintenance => {
            (Tone::Fine, "maintenance".to_owned(), format!("{who} {verb} in maintenance."))
        }
        HealthState::Recovering if only.is_some() => {
            let sentence = format!("{title}: {}.", recovery(&health, now));
            (Tone::Fine, title, sentence)
        }
        HealthState::Recovering => (Tone::Fine, title.clone(), format!("{title}.")),
        HealthState::Pending => (Tone::Fine, "pending".to_owned(), format!("{title}.")),
        HealthState::Up | HealthState::Paused => {
            (Tone::Fine, "all up".to_owned(), all_up(view, &text(&view.search.words)))
        }
    }
}

fn shown_names<'a>(probes: &[&'a Object<Probe>]) -> Vec<&'a str> {
    probes.iter().map(|probe| probe.metadata.shown_name()).collect()
}

/// The tone, title and headline without probes and alerts. An SLO on metrics needs no probe.
fn without_probes(view: &Overview) -> Banner {
    let all = || view.slos.items.iter().flat_map(Object::with_objectives);
    let unknown = all().filter(|slo| slo.status.budget.unknown || slo.status.stale.is_some());
    let unknown = names(unknown.map(|slo| slo.metadata.name.as_str()));
    let (tone, title, sentence) = if all().next().is_none() {
        (Tone::Fine, "no probes", "There are no probes yet.".to_owned())
    } else if unknown.is_empty() {
        (Tone::Fine, "no alerts", "No alert of an SLO fires.".to_owned())
    } else {
        (Tone::Finding, "no data", format!("No alert fires, but data is missing for {unknown}."))
    };
    (tone, title.to_owned(), sentence)
}

fn all_up(view: &Overview, words: &str) -> String {
    let healthy = view.table.count(&HealthState::Up);
    let row = view.table.rows.iter().find(|row| row.state == HealthState::Up);
    let first = view.groups.values().find_map(|group| group.first.first());
    let name = row.map(|row| row.metadata.shown_name()).or(first.map(|(_, name)| name.as_str()));
    let noun = if healthy < view.total { "active probe" } else { "probe" };
    match (healthy, name) {
        (0, _) => "Every probe is paused.".to_owned(),
        (1, Some(name)) => format!("{} is up.", text(name)),
        (all, _) if words.is_empty() => format!("All {} are up.", count(all as u64, noun)),
        (all, _) => format!("All {} that match “{words}” are up.", count(all as u64, noun)),
    }
}

/// The last sentences below the headline: what else is wrong, and how much is fine.
fn more(site: &Site, view: &Overview, found: &Findings<'_>) -> Html {
    let (now, healthy) = (site.now(), view.table.count(&HealthState::Up));
    let others = found.probes.len() + found.probes_more + found.other_tickets().count();
    let paused = shown_names(&view.with_state(&HealthState::Paused));
    let total = count(view.total as u64, "probe");
    html! {
        @if site.status.checks.blind > 0 {
            @if let Some(at) = site.status.checks.blind_since {
                "Checks have had no data since " (moment(at, now)) ". "
            }
        } @else if found.urgent.iter().any(|firing| firing.condition() != Condition::Recovered) {
            @if others > 0 {
                (count(others as u64, "other problem"))
                @if others == 1 { " is" } @else { " are" } " not paging. "
            }
        } @else if found.urgent.is_empty() && view.table.count(&HealthState::Down) > 0 {
            "Nobody was paged. "
        } @else if found.urgent.is_empty() && let Some(newest) = view.incidents.items.first() {
            "The latest incident opened at " (moment(newest.status.opened_at, now)) ". "
        }
        @if healthy < view.total {
            (thousands(healthy as u64)) " of " (total)
            @if healthy == 1 { " is " } @else { " are " }
            @if site.status.checks.blind > 0 { "known to be " } "up. "
        }
        @if healthy > 0 && !paused.is_empty() {
            "Paused: " (names_of(&paused, view.table.count(&HealthState::Paused))) ". "
        }
        @if found.elsewhere > 0 {
            a href="/" { (count(found.elsewhere as u64, "urgent alert")) } " outside this search."
        }
        @if view.total == 0 && !view.slos.items.is_empty() {
            a href="/slos" { "See the budgets" } "."
        }
    }
}

/// Problems of the cluster that no other part of the page shows, such as a receiver without its
/// secret.
pub(crate) fn remarks<'a>(site: &'a Site, view: &Overview) -> Vec<&'a str> {
    let names = |name: &Option<String>, of: &Metadata| {
        name.as_ref().and_then(|name| name.split_once('/')) == Some((&of.namespace, &of.name))
    };
    let is_shown = |problem: &Problem| {
        view.affected.iter().any(|probe| names(&problem.probe, &probe.metadata))
            || view.alerts.items.iter().any(|alert| {
                names(&problem.alert, &alert.metadata)
                    && (is_open(&alert.status) || alert.status.state != AlertState::Firing)
            })
    };
    let hidden = site.status.problems.iter().filter(|problem| !is_shown(problem));
    hidden.map(|problem| problem.message.as_str()).collect()
}
