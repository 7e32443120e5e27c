//! The layout that the dashboard's pages share: the navigation, a banner with the headline, and a
//! footer. The footer shows how reliable the data is.

use maud::{DOCTYPE, Html, html};
use probity_api::{AsOf, Member, Metadata, Status};
use probity_proto::text::printable_lines;

use super::controls::Permissions;
use super::search::Search;
use super::times::{Now, Zone, clock};
use super::words::{capitalized, count, duration, text};

/// The headline for an address that no route has.
pub(crate) const NO_PAGE: &str = "No page has this address.";

/// The data that all pages share: the cluster's status and the viewer's settings.
#[derive(Debug, Clone, Default)]
pub struct Site {
    /// The state of the cluster.
    pub status: Status,
    /// The moment that `status` describes.
    pub as_of: AsOf,
    /// Whether the data is known to be up to date, because a quorum of coordinators confirmed it.
    /// If false, the data may be stale.
    pub is_live: bool,
    /// The addresses of the style sheet and the script.
    pub assets: [String; 2],
    /// The time zone of the viewer.
    pub zone: Zone,
    /// What the viewer may change.
    pub may: Permissions,
    /// Whether all parts run on one host, so that zones and the fleet mean nothing.
    pub is_one_host: bool,
    /// Whether this coordinator serves a public status page.
    pub has_status_page: bool,
    /// Whether this is `up --demo`.
    pub is_demo: bool,
}

impl Site {
    /// On one host, the fleet is worth a look only if something is wrong with it.
    fn shows_fleet(&self) -> bool {
        let Status { probers, runs, .. } = &self.status;
        !self.is_one_host
            || probers.alive < probers.total
            || probers.sick > 0
            || runs.unexplained != 0
    }

    /// Returns the moment that the page treats as "now", together with the viewer's time zone. This
    /// moment is the timestamp of the cluster's status.
    pub(crate) fn now(&self) -> Now<'_> {
        Now { at: self.as_of.time, zone: &self.zone }
    }
}

/// How much attention a page needs, from least to most. The tone sets the colour of the top of the
/// page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Tone {
    /// Nothing to do.
    #[default]
    Fine,
    /// Something to look at, without hurry.
    Finding,
    /// An urgent alert that a person is handling.
    Taken,
    /// A person is needed at once.
    Alarm,
}

impl Tone {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Tone::Fine => "ok",
            Tone::Finding => "warn",
            Tone::Taken => "taken",
            Tone::Alarm => "bad",
        }
    }

    /// The colour and the drawing of the tab's icon.
    fn icon(self) -> (&'static str, &'static str) {
        match self {
            Tone::Fine => ("2c7d70", "M3.5 8.5l3 3 6-7"),
            Tone::Finding => ("c97c00", "M8 3.5v6m0 2v1.5"),
            Tone::Taken | Tone::Alarm => ("a81c0c", "M4 4l8 8m0-8l-8 8"),
        }
    }
}

/// The pages in the navigation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Section {
    Overview,
    Slos,
    Incidents,
    Alerting,
    StatusPages,
    GameDays,
    Drills,
    Fleet,
}

const SECTIONS: [(Section, &str, &str); 8] = [
    (Section::Overview, "/", "Overview"),
    (Section::Slos, "/slos", "SLOs"),
    (Section::Incidents, "/incidents", "Incidents"),
    (Section::Alerting, "/alerting", "Alerting"),
    (Section::StatusPages, "/status-pages", "Status pages"),
    (Section::GameDays, "/gamedays", "Game days"),
    (Section::Drills, "/drills", "Drills"),
    (Section::Fleet, "/fleet", "Fleet"),
];

pub(crate) fn probe_path(namespace: &str, name: &str) -> String {
    format!("/probes/{namespace}/{name}")
}

/// The page of a probe, for only one of its targets.
pub(crate) fn target_path(namespace: &str, probe: &str, key: &str) -> String {
    let key = percent_encoding::utf8_percent_encode(key, super::search::ENCODED);
    format!("{}?target={key}", probe_path(namespace, probe))
}

pub(crate) fn slo_path(slo: &Metadata) -> String {
    format!("/slos/{}/{}", slo.namespace, slo.name)
}

pub(crate) fn status_page_path(page: &Metadata) -> String {
    format!("/status-pages/{}/{}", page.namespace, page.name)
}

pub(crate) fn game_day_path(day: &Metadata) -> String {
    format!("/gamedays/{}/{}", day.namespace, day.name)
}

/// Returns the URL path of the page of an alert's incident, if the alert has an episode.
pub(crate) fn incident_path(alert: &probity_api::Alert) -> Option<String> {
    let (namespace, _) = alert.episode.as_ref()?.split_once('/')?;
    Some(format!("/incidents/{namespace}/{}", alert.incident?))
}

/// The top of a page: one sentence that answers the page's main question, and its details.
pub(crate) struct Head {
    pub(crate) section: Section,
    pub(crate) tone: Tone,
    /// The title of the browser tab.
    pub(crate) title: String,
    pub(crate) sentence: String,
    /// Stands beside a heading that is a name.
    pub(crate) status: Html,
    pub(crate) more: Html,
    pub(crate) actions: Html,
    /// What the search field contains.
    pub(crate) search: Search,
    /// Whether live updates are turned off for this page.
    pub(crate) is_still: bool,
}

impl Head {
    pub(crate) fn new(section: Section, tone: Tone, title: &str, sentence: String) -> Head {
        Head {
            section,
            tone,
            title: text(title),
            sentence,
            status: html! {},
            more: html! {},
            actions: html! {},
            search: Search::default(),
            is_still: false,
        }
    }
}

/// Builds the document.
pub(crate) fn document(site: &Site, head: &Head, main: &Html) -> String {
    let [style, script] = &site.assets;
    let links = html! { link rel="stylesheet" href=(style); script src=(script) defer {} };
    let body = html! {
        body.(head.tone.class()).old[!site.is_live] data-live[!head.is_still] {
            a.skip href="#main" { "Skip to the content" }
            (header(site, head))
            main #main { (main) }
            (footer(site, head))
            (patterns())
            (keys())
        }
    };
    skeleton(&format!("{} – Probity", head.title), head.tone, &links, &body)
}

/// The HTML that all documents share, even those without navigation. `links` go into `<head>`.
pub(crate) fn skeleton(title: &str, tone: Tone, links: &Html, body: &Html) -> String {
    let (colour, mark) = tone.icon();
    let icon = format!(
        "data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E\
         %3Crect \
         width='16' height='16' rx='3' fill='%23{colour}'/%3E%3Cpath d='{mark}' stroke='%23fff' \
         stroke-width='2.4' fill='none'/%3E%3C/svg%3E"
    );
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                link rel="icon" href=(icon);
                (links)
            }
            (body)
        }
    };
    // Control characters in displayed texts are already escaped. This also covers URLs and form
    // fields.
    printable_lines(&page.into_string())
}

pub(crate) fn brand() -> Html {
    html! {
        a.brand href="/" {
            svg viewBox="0 0 22 16" aria-hidden="true" { path d="M0 14h8V3h5v11h9" {} }
            "probity"
        }
    }
}

fn header(site: &Site, head: &Head) -> Html {
    let now = site.now();
    let time = clock(now.at, now);
    let sections = SECTIONS
        .into_iter()
        .filter(|(section, ..)| *section != Section::Fleet || site.shows_fleet());
    html! {
        header.site {
            nav aria-label="Pages" {
                (brand())
                button.menu popovertarget="menu" { "Menu" }
                div #menu popover {
                    @for (section, path, name) in sections {
                        a href=(path) aria-current=[(section == head.section).then_some("page")] {
                            (name)
                        }
                    }
                    form role="search" action="/" {
                        input #q name="q" type="search" aria-label="Search probes"
                            placeholder="Search probes   /" value=(head.search.words);
                        input name="by" type="hidden" value=(head.search.by.word());
                    }
                }
                span.live { (now.format(now.at, "%T %Z")) }
            }
            p.stale #stale role="status" {
                b { "Not live since " (time) "." } " This is what was true then."
            }
            div.banner {
                div.headline { h1 { (head.sentence) } (head.status) }
                p.more { (head.more) }
                div.actions { (head.actions) }
            }
        }
    }
}

/// Shows how reliable the data is: its age, and the health of coordinators and probers.
fn footer(site: &Site, head: &Head) -> Html {
    let Site { status, as_of, .. } = site;
    let reached = status.members.iter().filter(|m: &&Member| m.reachable == Some(true)).count();
    let coordinators = count(status.members.len() as u64, "coordinator");
    let probers = &status.probers;
    let healthy = probers.alive.saturating_sub(probers.sick);
    html! {
        footer {
            @if !head.is_still {
                span.age {
                    "Live"
                    @if head.section == Section::Fleet { ", " (duration(as_of.age_seconds)) " old" }
                }
            }
            @if site.shows_fleet() {
                @if status.members.iter().all(|m| m.reachable.is_some()) {
                    span { (reached) " of " (coordinators) }
                } @else {
                    span { (coordinators) ", health not known here" }
                }
                span { (healthy) " of " (count(probers.total, "prober")) " healthy" }
            }
            @if let Some(halt) = &status.halt {
                span { b { "Faults are halted: " (text(&halt.reason)) } }
            }
            @if site.may.needs_admin_link {
                span {
                    "Read-only. To make changes, "
                    @if let Some(group) = site.may.trusted_group {
                        "join the group " code { (group) } " on the server."
                    } @else {
                        "open the admin link that " code { "probity up" } " prints."
                    }
                }
            }
            button.link popovertarget="keys" { "Shortcuts" }
            a href="/login" { "Your login" }
        }
    }
}

/// The SVG fill patterns that the drawings share.
fn patterns() -> Html {
    html! {
        svg.defs width="0" height="0" aria-hidden="true" {
            pattern #hatch width="6" height="6" patternUnits="userSpaceOnUse"
                patternTransform="rotate(45)" { path.hatch d="M0 0v6" {} }
        }
    }
}

fn keys() -> Html {
    html! {
        div #keys popover {
            h2 { "Shortcuts" }
            p { kbd { "/" } " search" }
            p { kbd { "j" } " " kbd { "k" } " next and previous row" }
            p { kbd { "Enter" } " open the row" }
            p { kbd { "?" } " this help" }
        }
    }
}

/// A page that shows only an error message.
pub fn message(site: &Site, problem: &str) -> String {
    let sentence = format!("{}.", capitalized(&text(problem)));
    let mut head = Head::new(Section::Overview, Tone::Fine, problem, sentence);
    head.actions = html! { p.act { a.btn href="/" { "Overview" } } };
    document(site, &head, &html! {})
}

/// The page for an address that no route has.
pub fn unknown_address(site: &Site) -> String {
    let mut head = Head::new(Section::Overview, Tone::Fine, "not found", NO_PAGE.to_owned());
    head.is_still = true;
    head.actions = html! { p.act { a.btn href="/" { "Overview" } } };
    document(site, &head, &html! {})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_without_updates_does_not_claim_to_be_live() {
        let mut head = Head::new(Section::Overview, Tone::Fine, "", String::new());
        assert!(footer(&Site::default(), &head).into_string().contains("Live"));

        head.is_still = true;
        assert!(!footer(&Site::default(), &head).into_string().contains("Live"));
    }
}
