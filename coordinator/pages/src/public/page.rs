//! Draws the status page. It is the same for every reader, so that a cache can serve it: it has no
//! script, and uses the time zone of the configuration.

use jiff::Timestamp;
use maud::{Html, html};

use super::incidents::{Incident, incidents};
use super::model::{Day, News, PublicStatus, Service, ServiceState};
use super::news_text::with_links;
use crate::health::downtime::Downtime;
use crate::ui::shell::{NO_PAGE, Tone, skeleton};
use crate::ui::times::{Now, Zone, date, moment};
use crate::ui::words::{names, percent, text};

/// The maximum number of entries in a list of incidents.
const ENTRIES_MAX: usize = 20;

/// Builds the status page. `style` is the address of the style sheet.
pub fn status_page(status: &PublicStatus, zone: &Zone, style: &str) -> String {
    let now = Now { at: status.as_of, zone };
    let (tone, sentence) = answer(status);
    let head = html! {
        link rel="stylesheet" href=(style);
        link rel="alternate" type="application/atom+xml" href="feed.atom" title="Status updates";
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
                @if status.news.iter().any(|news| news.is_current && news.until.is_none()) {
                    p.more { "We are working on it." }
                }
            }
            main { (content(status, now)) }
            footer {
                span { "Times in " (zone.name()) ". This page refreshes every minute." }
                a href="feed.atom" { "Feed" }
                a href="status.json" { "JSON" }
            }
        }
    };
    let title = format!("{} – {} status", sentence.trim_end_matches('.'), text(&status.title));
    skeleton(&title, tone, &head, &body)
}

/// The page for any other address of the public port.
pub fn unknown_public_address(style: &str) -> String {
    let body = html! {
        body.ok.public {
            header { h1 { (NO_PAGE) } }
            main { p { a.btn href="/" { "Show the status" } } }
        }
    };
    skeleton("Not found", Tone::Fine, &html! { link rel="stylesheet" href=(style); }, &body)
}

/// The part of the page below its headline.
pub(super) fn content(status: &PublicStatus, now: Now<'_>) -> Html {
    let current: Vec<_> = status.news.iter().filter(|news| news.is_current).collect();
    html! {
        @if !current.is_empty() {
            section.first aria-label="Status updates" {
                ol.news {
                    @for news in current {
                        li { (moment(news.at, now)) (entry(&headline(status, news), &news.text)) }
                    }
                }
            }
        }
        (sections(&status.services))
        (ongoing_incidents(status, now))
        (planned(status, now))
        (past_incidents(status, now))
    }
}

pub(super) fn answer(status: &PublicStatus) -> (Tone, String) {
    let worst = status.services.iter().map(|service| service.state).max().unwrap_or_default();
    let services: Vec<_> = status.services.iter().filter(|s| s.state == worst).collect();
    let who = names(services.iter().map(|service| service.name.as_str()));
    let verb = if services.len() == 1 { "is" } else { "are" };
    match worst {
        ServiceState::Down => match services[..] {
            [one] if !one.when_down.is_empty() => (Tone::Alarm, text(&one.when_down)),
            _ => (Tone::Alarm, format!("{who} {verb} down.")),
        },
        ServiceState::Partly => (Tone::Finding, format!("{who} {verb} degraded.")),
        ServiceState::Unknown => (Tone::Finding, format!("There is no data for {who}.")),
        ServiceState::Maintenance => (Tone::Fine, format!("{who} {verb} under maintenance.")),
        ServiceState::Working => match status.news.iter().find(|news| news.is_current) {
            Some(news) if news.until.is_some() => (Tone::Finding, text(&headline(status, news))),
            Some(news) => {
                (Tone::Finding, format!("There is a problem with {}.", text(&news.service)))
            }
            None => answer_without_problem(status),
        },
    }
}

fn answer_without_problem(status: &PublicStatus) -> (Tone, String) {
    let lacking = status.services.iter().filter(|service| service.regions_without_data.is_some());
    let lacking = Vec::from_iter(lacking.map(|service| service.name.as_str()));
    if lacking.is_empty() {
        return (Tone::Fine, "All services are operational.".to_owned());
    }
    let who = names(lacking.iter().copied());
    (Tone::Finding, format!("There is no data for {who} from some regions."))
}

/// The headline of a news item. Without an incident, only this names the item's service.
fn headline(status: &PublicStatus, news: &News) -> String {
    if news.until.is_none() || news.service == status.title {
        return news.headline.clone();
    }
    format!("{}: {}", news.service, news.headline)
}

/// The services below their headings. A section stands where its first service is listed.
fn sections(services: &[Service]) -> Html {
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

fn entry(headline: &str, more: &str) -> Html {
    html! { div { b { (text(headline)) } " " (with_links(more)) } }
}

/// The text of a past update may be in the present tense, so it is shown as a quotation.
fn past_entry(news: &News, now: Now<'_>) -> Html {
    html! {
        div {
            @if news.until.is_none() { "Resolved. " }
            "At " (now.format(news.at, "%R")) " we wrote: "
            q { (text(&news.headline)) @if !news.text.is_empty() { " " (with_links(&news.text)) } }
        }
    }
}

fn downtime(day: &Day) -> Option<Downtime> {
    let seconds = day.down_seconds? as f64;
    Some(Downtime { seconds, is_estimate: day.is_estimate, ..Downtime::default() })
}

fn service(service: &Service) -> Html {
    let list = |regions: &[String]| match regions {
        [] => "some regions".to_owned(),
        named => names(named.iter().map(String::as_str)),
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
    let mut words = match is_regional {
        true => format!("Down in {}", list(&service.regions)),
        false => service.state.words().to_owned(),
    };
    if let Some(regions) = &service.regions_without_data {
        words += &format!("; no data from {}", list(regions));
    }
    let total = match service.days.iter().filter_map(downtime).reduce(Downtime::plus) {
        None => "no data yet".to_owned(),
        Some(down) if down.seconds > 0.0 => format!("down for {}", down.words()),
        // A single bad run costs uptime, but is not an outage.
        Some(_) if service.uptime.is_some_and(|share| share < 1.0) => "no outage".to_owned(),
        Some(_) => "no downtime".to_owned(),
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
fn days(days: &[Day], label: &str) -> Html {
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

fn planned(status: &PublicStatus, now: Now<'_>) -> Html {
    html! {
        @if !status.planned.is_empty() {
            section {
                h2 { "Scheduled maintenance" }
                ol.news {
                    @for work in &status.planned {
                        @let then = Now { at: work.start, ..now };
                        li {
                            (date(work.start, now))
                            b {
                                (moment(work.start, then)) " to " (moment(work.end, then))
                                ": maintenance of "
                                (names(work.services.iter().map(String::as_str))) "."
                            }
                        }
                    }
                }
            }
        }
    }
}

fn outage_entry(incident: &Incident<'_>, now: Now<'_>) -> Html {
    entry(&incident.headline(), &incident.details(now.zone))
}

/// Lists the outages that still last.
fn ongoing_incidents(status: &PublicStatus, now: Now<'_>) -> Html {
    let ongoing = incidents(status).filter(|incident| incident.outage.is_ongoing);
    let all = ongoing.map(|incident| (incident.outage.start, outage_entry(&incident, now)));
    dated_list("Ongoing incidents", all.collect(), now)
}

/// Lists the outages that are over, and the updates that are no longer current.
fn past_incidents(status: &PublicStatus, now: Now<'_>) -> Html {
    let past = incidents(status).filter(|incident| !incident.outage.is_ongoing);
    let outages = past.map(|incident| (incident.outage.end, outage_entry(&incident, now)));
    let over = status.news.iter().filter(|news| !news.is_current);
    let all = outages.chain(over.map(|news| (news.at, past_entry(news, now))));
    dated_list("Past incidents", all.collect(), now)
}

/// A section with the latest entries, newest first.
fn dated_list(heading: &str, mut all: Vec<(Timestamp, Html)>, now: Now<'_>) -> Html {
    all.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    html! {
        @if !all.is_empty() {
            section {
                h2 { (heading) }
                ol.news {
                    @for (at, what) in all.iter().take(ENTRIES_MAX) {
                        li { (date(*at, now)) (what) }
                    }
                }
            }
        }
    }
}
