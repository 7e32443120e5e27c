//! Draws the status page and its Atom feed. Both are the same for every reader, so that a cache
//! can serve them: they have no script, and use the time zone of the configuration.

use jiff::Timestamp;
use maud::{Markup, html};
use probity_proto::text::printable_lines;

use super::model::{Day, News, PublicStatus, Service, ServiceState};
use super::news_text::with_links;
use crate::downtime::Downtime;
use crate::shell::{Tone, skeleton};
use crate::times::{Now, Zone, date, moment};
use crate::words::{names, percent, text};

/// The maximum number of entries in the section "Earlier" of the status page.
const EARLIER_MAX: usize = 20;

/// Builds the status page. `style` is the address of the style sheet.
pub fn status_page(status: &PublicStatus, zone: &Zone, style: &str) -> String {
    let now = Now { at: status.as_of, zone };
    let (tone, sentence) = answer(status);
    let current: Vec<_> = status.news.iter().filter(|news| news.is_current).collect();
    let head = html! {
        link rel="stylesheet" href=(style);
        link rel="alternate" type="application/atom+xml" href="feed.atom" title="News";
        meta http-equiv="refresh" content="60";
    };
    let home = if status.home_url.is_empty() { "." } else { &status.home_url };
    let body = html! {
        body.(tone.class()).public.old[!status.is_live] {
            @if !status.color.is_empty() {
                svg height="10" aria-hidden="true" {
                    rect width="100%" height="10" fill=(text(&status.color)) {}
                }
            }
            header {
                nav {
                    a.brand href=(home) target="_top" {
                        @if !status.logo.is_empty() {
                            img src=(status.logo) alt="" referrerpolicy="no-referrer";
                        }
                        (text(&status.title))
                    }
                    span.live { (now.format(now.at, "%R %Z, %-d %B")) }
                }
                @if !status.is_live {
                    p.stale {
                        b { "This page has not been updated since " (moment(now.at, now)) "." }
                    }
                }
                h1 { (sentence) }
                @if current.iter().any(|news| news.until.is_none()) {
                    p.more { "We are working on it." }
                }
            }
            main {
                @if !current.is_empty() {
                    section.first aria-label="News" {
                        ol.news {
                            @for news in current {
                                li {
                                    (moment(news.at, now))
                                    (entry(&headline(status, news), &news.text))
                                }
                            }
                        }
                    }
                }
                (sections(&status.services))
                (planned(status, now))
                (earlier(status, now))
            }
            footer {
                span { "Times in " (zone.name()) ". This page renews itself every minute." }
                a href="feed.atom" { "Feed" }
                a href="status.json" { "JSON" }
            }
        }
    };
    let title = format!("{} – {} status", sentence.trim_end_matches('.'), text(&status.title));
    skeleton(&title, tone, &head, &body)
}

fn answer(status: &PublicStatus) -> (Tone, String) {
    let worst = status.services.iter().map(|service| service.state).max().unwrap_or_default();
    let services: Vec<_> = status.services.iter().filter(|s| s.state == worst).collect();
    let who = names(services.iter().map(|service| service.name.as_str()));
    let verb = if services.len() == 1 { "is" } else { "are" };
    match worst {
        ServiceState::Down => match services[..] {
            [one] if !one.when_down.is_empty() => (Tone::Alarm, text(&one.when_down)),
            _ => (Tone::Alarm, format!("{who} {verb} not working at the moment.")),
        },
        ServiceState::Partly => (Tone::Finding, format!("{who} {verb} only partly working.")),
        ServiceState::Unknown => {
            (Tone::Finding, format!("We cannot tell whether {who} {verb} working."))
        }
        ServiceState::Maintenance => (Tone::Fine, format!("We are doing planned work on {who}.")),
        ServiceState::Working => match status.news.iter().find(|news| news.is_current) {
            Some(news) if news.until.is_some() => (Tone::Finding, text(&headline(status, news))),
            Some(news) => {
                (Tone::Finding, format!("There is a problem with {}.", text(&news.service)))
            }
            None => (Tone::Fine, "Everything is working.".to_owned()),
        },
    }
}

/// The headline of a news item. Without an incident, only this names the item's service.
fn headline(status: &PublicStatus, news: &News) -> String {
    if news.until.is_none() || news.service == status.title {
        return news.headline.clone();
    }
    format!("{}: {}", news.service, news.headline)
}

/// The services below their headings. A section stands where its first service is listed.
fn sections(services: &[Service]) -> Markup {
    let mut seen = std::collections::BTreeSet::new();
    let headings = services.iter().map(|one| &one.section).filter(|name| seen.insert(*name));
    html! {
        @for heading in headings {
            section {
                h2 { @if heading.is_empty() { "Services" } @else { (text(heading)) } }
                ul.comps {
                    @for one in services { @if one.section == *heading { (service(one)) } }
                }
            }
        }
    }
}

fn entry(headline: &str, more: &str) -> Markup {
    html! { div { b { (text(headline)) } " " (with_links(more)) } }
}

/// The text of a past update may be in the present tense, so it is shown as a quotation.
fn past_entry(news: &News, now: Now<'_>) -> Markup {
    html! {
        div {
            @if news.until.is_none() { "This is over. " }
            "At " (now.format(news.at, "%R")) " we wrote: "
            q { (text(&news.headline)) @if !news.text.is_empty() { " " (with_links(&news.text)) } }
        }
    }
}

fn downtime(day: &Day) -> Option<Downtime> {
    let seconds = day.down_seconds? as f64;
    Some(Downtime { seconds, is_estimate: day.is_estimate, ..Downtime::default() })
}

fn service(service: &Service) -> Markup {
    let regions = match service.regions.as_slice() {
        [] => "Not working in some regions".to_owned(),
        named => format!("Not working in {}", names(named.iter().map(String::as_str))),
    };
    let (colour, shape) = match service.state {
        ServiceState::Working => ("", "up"),
        ServiceState::Maintenance => ("", "past"),
        ServiceState::Unknown => ("dim", "unk"),
        ServiceState::Partly => ("warn-t", "path"),
        ServiceState::Down => ("bad-t", "down"),
    };
    let is_regional = service.state == ServiceState::Partly
        && (service.is_regional || !service.regions.is_empty());
    let words = if is_regional { &regions } else { service.state.words() };
    let total = match service.days.iter().filter_map(downtime).reduce(Downtime::plus) {
        None => "no data yet".to_owned(),
        Some(down) if down.seconds > 0.0 => format!("did not work for {}", down.words()),
        Some(_) => "no outage".to_owned(),
    };
    let count = service.days.len();
    html! {
        li {
            div { b { (text(&service.name)) } span class=(colour) { i.s.(shape) {} (words) } }
            (days(&service.days, &format!("{} in {count} days: {total}", text(&service.name))))
            p {
                span { (count) " days ago" }
                span {
                    @if let Some(uptime) = service.uptime { (percent(uptime)) " uptime, " }
                    (total)
                }
                span { "today" }
            }
        }
    }
}

/// Draws one bar for each day. If the service had downtime on a day, the lower part of that day's
/// bar is red. More downtime makes the red part taller. With an hour of downtime or more, the whole
/// bar is red.
fn days(days: &[Day], label: &str) -> Markup {
    let bars = |height: fn(Option<u64>) -> u64| -> String {
        let heights = days.iter().map(|day| height(day.down_seconds)).enumerate();
        let drawn = heights.filter(|(_, height)| *height > 0);
        drawn.map(|(x, height)| format!("M{x}.08 32v-{height}h.84V32z")).collect()
    };
    let outage = |down: Option<u64>| match down {
        None | Some(0) => 0,
        Some(seconds) => 8 + seconds.min(3_600) * 24 / 3_600,
    };
    html! {
        svg viewBox={ "0 0 " (days.len()) " 32" } preserveAspectRatio="none" height="32" role="img"
            aria-label=(label) {
            path.unmeasured d=(bars(|down| if down.is_none() { 2 } else { 0 })) {}
            path.worked d=(bars(|down| if down.is_some() { 32 } else { 0 })) {}
            path.failed d=(bars(outage)) {}
        }
    }
}

fn planned(status: &PublicStatus, now: Now<'_>) -> Markup {
    html! {
        @if !status.planned.is_empty() {
            section {
                h2 { "Planned" }
                ol.news {
                    @for work in &status.planned {
                        @let then = Now { at: work.start, ..now };
                        li {
                            (date(work.start, now))
                            b {
                                (moment(work.start, then)) " to " (moment(work.end, then))
                                ": work on " (names(work.services.iter().map(String::as_str))) "."
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Renders the section "Earlier" of the status page, newest entry first. The section lists the
/// updates that people published about past incidents.
///
/// If a service had downtime on a day, its length stands above the updates of that day.
/// The days of an outage that is not over are left out.
fn earlier(status: &PublicStatus, now: Now<'_>) -> Markup {
    let mut all = Vec::new();
    let is_on = |day: &Day, at: Timestamp| now.local(at).date() == now.local(day.start).date();
    for service in &status.services {
        for day in &service.days {
            let Some(down) = downtime(day).filter(|down| down.seconds > 0.0) else { continue };
            let goes_on =
                service.troubled_since.is_some_and(|at| at <= day.start || is_on(day, at));
            if goes_on {
                continue;
            }
            let headline = format!("{} did not work for {}.", service.name, down.words());
            let why = if day.had_game_day { "This includes a test that we ran." } else { "" };
            let told = status.news.iter().filter(|n| n.service == service.name && is_on(day, n.at));
            all.push((told.map(|news| news.at).max().unwrap_or(day.start), entry(&headline, why)));
        }
    }
    let over = status.news.iter().filter(|news| !news.is_current);
    all.extend(over.map(|news| (news.at, past_entry(news, now))));
    all.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    html! {
        @if !all.is_empty() {
            section {
                h2 { "Earlier" }
                ol.news {
                    @for (at, what) in all.iter().take(EARLIER_MAX) {
                        li { (date(*at, now)) (what) }
                    }
                }
            }
        }
    }
}

/// Builds the Atom feed (RFC 4287) of the news.
pub fn status_feed(status: &PublicStatus) -> String {
    let name: String = status.title.bytes().map(|byte| format!("{byte:02x}")).collect();
    let feed = html! {
        feed xmlns="http://www.w3.org/2005/Atom" {
            id { "urn:probity:" (name) }
            title { (text(&status.title)) " status" }
            author { name { (text(&status.title)) } }
            updated { (status.news.first().map_or(status.as_of, |news| news.at)) }
            @for news in &status.news {
                entry {
                    id { "urn:probity:" (name) ":" (news.at.as_microsecond()) }
                    title { (text(&news.service)) ": " (text(&news.headline)) }
                    updated { (news.at) }
                    content { (news.text.lines().map(text).collect::<Vec<_>>().join("\n")) }
                }
            }
        }
    };
    printable_lines(&feed.into_string())
}
