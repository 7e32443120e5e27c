//! The overview, which is the first page. It shows whether anything needs a person.

use maud::{Markup, html};
use probity_api::{Metadata, Problem, Status, Verdict};

use crate::attention::{Handling, outage, pause};
use crate::findings::{Findings, Firing, Overview};
use crate::healthy::{TRENDS_MAX, healthy};
use crate::marks::with_commands;
use crate::recent::{last_hours, what_changed};
use crate::shell::{Head, Section, Site, Tone, document};
use crate::times::{Now, moment};
use crate::trends::{FEW_PROBES, coverage};
use crate::troubled::{actions, needs_you, not_paging};
use crate::words::{capitalized, count, names, names_of, text, thousands};

/// Builds the overview, which is the home page of the dashboard.
pub fn overview(site: &Site, view: &Overview) -> String {
    let (now, found) = (site.now(), Findings::of(view));
    let remarks = remarks(site, view);
    let is_few = view.total <= FEW_PROBES && !view.trends.is_empty();
    let main = html! {
        (last_hours(now, view))
        (needs_you(now, &found))
        (not_paging(site, view, &found))
        @if !remarks.is_empty() {
            section {
                h2 { "To be repaired" }
                ul.ev { @for remark in remarks { li { (with_commands(remark)) } } }
            }
        }
        div.few[is_few].cols[!is_few && view.up() <= TRENDS_MAX] {
            @if view.up() == 0 { div {} } @else {
                (healthy(view.up(), &view.groups, &view.trends, &view.search))
            }
            @if is_few && view.up() == view.total { (coverage(&view.trends, &view.game_days, now)) }
            (what_changed(now, view))
        }
    };
    document(site, &head(site, view, &found), &main)
}

pub(crate) fn head(site: &Site, view: &Overview, found: &Findings<'_>) -> Head {
    let now = site.now();
    let (tone, title, sentence) = match &found.urgent[..] {
        [] => calm(now, view, found),
        [first, rest @ ..] => {
            let (title, sentence) = if rest.len() == found.beside_the_outage().len() {
                (format!("{} is failing", first.subject()), first.sentence(now))
            } else {
                let title = format!("{} are failing", subjects(&found.urgent));
                (title.clone(), format!("{}.", capitalized(&title)))
            };
            (Handling::of(&first.alert.status).tone(), title, sentence)
        }
    };
    let mut head = Head::new(Section::Overview, tone, &title, sentence);
    head.search = view.search.clone();
    head.more = more(now, view, found);
    if let Some(first) = found.urgent.first() {
        head.actions = actions(&site.may, first, found.urgent.len() > 1);
    }
    head
}

fn subjects(alerts: &[Firing<'_>]) -> String {
    let subjects: Vec<String> = alerts.iter().map(Firing::subject).collect();
    names(subjects.iter().map(String::as_str))
}

/// The tone, title and headline of the overview while there are no urgent alerts.
fn calm(now: Now<'_>, view: &Overview, found: &Findings<'_>) -> (Tone, String, String) {
    let words = text(&view.search.words);
    let named = |verdict: Verdict| -> Vec<&str> {
        let of = found.probes.iter().filter(|p| p.status.verdict == verdict);
        of.filter(|p| pause(&p.status).is_none()).map(|p| p.metadata.name.as_str()).collect()
    };
    let (down, unknown) = (named(Verdict::Down), named(Verdict::Unknown));
    let tickets: Vec<_> = found.other_tickets().collect();
    let say = |tone, title: &str, sentence: String| (tone, title.to_owned(), sentence);
    match (&down[..], &tickets[..], &unknown[..]) {
        _ if view.total == 0 && words.is_empty() => {
            say(Tone::Fine, "no probes", "There are no probes yet.".to_owned())
        }
        _ if view.total == 0 => {
            say(Tone::Fine, "nothing found", format!("No probe matches “{words}”."))
        }
        ([name], ..) if view.down == 1 => {
            let probe = found.probes.iter().find(|probe| probe.metadata.name == *name);
            let sentence = probe.map_or_else(String::new, |probe| outage(probe, now));
            say(Tone::Finding, &format!("{name} is down"), sentence)
        }
        ([_, ..], ..) => {
            let title = format!("{} are down", names_of(&down, view.down));
            say(Tone::Finding, &title, format!("{}.", capitalized(&title)))
        }
        (_, [ticket], _) => say(Tone::Finding, "a finding", ticket.sentence(now)),
        (_, [_, _, ..], _) => {
            let title = format!("{} findings", tickets.len());
            say(Tone::Finding, &title, format!("{title} can wait until tomorrow."))
        }
        (_, _, [_, ..]) => {
            // The list has the down probes first, and shows none here. So the probes that did not
            // fit into it are counted as unknown, too.
            let count = unknown.len() + view.troubled_more;
            let who = names_of(&unknown, count);
            let verb = if count == 1 { "is" } else { "are" };
            let title = format!("{who} unknown");
            say(Tone::Finding, &title, format!("It is not known whether {who} {verb} up."))
        }
        _ if !named(Verdict::Up).is_empty() => {
            let sentence = format!("Some zones cannot reach {}.", names(named(Verdict::Up)));
            say(Tone::Finding, "a path is broken", sentence)
        }
        _ => say(Tone::Fine, "all up", all_up(view, &words)),
    }
}

fn all_up(view: &Overview, words: &str) -> String {
    let healthy = view.up();
    let mut first = view.groups.values().flat_map(|group| &group.first);
    match (healthy, first.next()) {
        (0, _) => "Every probe is paused.".to_owned(),
        (1, Some((_, name))) => format!("{} is up.", capitalized(&text(name))),
        (all, _) if words.is_empty() => format!("All {} are up.", count(all as u64, "probe")),
        (all, _) => format!("All {} that match “{words}” are up.", count(all as u64, "probe")),
    }
}

/// The sentences below the headline of the overview.
fn more(now: Now<'_>, view: &Overview, found: &Findings<'_>) -> Markup {
    let healthy = view.up();
    let others = found.probes.len() + view.troubled_more + found.other_tickets().count();
    let total = count(view.total as u64, "probe");
    html! {
        @match found.urgent.first() {
            Some(first) => {
                (Handling::of(&first.alert.status).sentence(now)) " "
                @match found.beside_the_outage() {
                    [] => {}
                    [one] => { "An alert also fires for " (one.subject()) ". " }
                    several => { "Alerts also fire for " (subjects(several)) ". " }
                }
                @if others > 0 {
                    (count(others as u64, "other problem")) " can wait. "
                }
            }
            None if view.down > 0 => "Nobody was paged. ",
            None => {
                @if let Some(newest) = view.episodes.items.first() {
                    "The newest alert fired at " (moment(newest.status.fired_at, now)) ". "
                }
            }
        }
        @if healthy < view.total {
            (thousands(healthy as u64)) " of " (total)
            @if healthy == 1 { " is up. " } @else { " are up. " }
        }
        @if found.elsewhere > 0 {
            a href="/" { (count(found.elsewhere as u64, "urgent alert")) } " outside this search."
        }
        @if view.total == 0 && view.search.words.is_empty() {
            "Apply some: " code { "probity apply -f probes.yaml" } ". "
            code { "probity explain probe" } " shows what they can contain."
        }
    }
}

/// Problems of the cluster that no other part of the page shows, such as a receiver without its
/// secret.
pub(crate) fn remarks<'a>(site: &'a Site, view: &Overview) -> Vec<&'a str> {
    let Status { problems, degraded, .. } = &site.status;
    if problems.is_empty() {
        // `probity top` can read from an older coordinator, which sends only the sentences.
        return degraded.iter().map(String::as_str).collect();
    }
    let names = |name: &Option<String>, of: &Metadata| {
        name.as_ref().and_then(|name| name.split_once('/')) == Some((&of.namespace, &of.name))
    };
    let is_shown = |problem: &Problem| {
        view.troubled.iter().any(|probe| names(&problem.probe, &probe.metadata))
            || view.alerts.items.iter().any(|alert| names(&problem.alert, &alert.metadata))
    };
    problems.iter().filter(|problem| !is_shown(problem)).map(|p| p.message.as_str()).collect()
}
